package sqsapi

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

func batchWithIDs(ids ...string) *http.Request {
	entries := convert(ids, func(id string) string { return fmt.Sprintf(`{"Id":%q}`, id) })
	return jsonRequest("DeleteMessageBatch", `{"QueueUrl":"q","Entries":[`+strings.Join(entries, ",")+"]}")
}

func TestBadRequestsDoNotReachTheEngine(t *testing.T) {
	t.Parallel()
	f := setup(t)
	sendJSON := func(body string) *http.Request { return jsonRequest("SendMessage", body) }
	sendForm := func(form string) *http.Request { return formRequest("/q", "Action=SendMessage&"+form) }
	const malformed, invalid, batch = "400 MalformedInput", "400 InvalidParameterValue", "400 AWS.SimpleQueueService."
	for _, tc := range []struct {
		request       *http.Request
		outcome, text string
	}{
		{getRequest("/"), "400 MissingAction", "X-Amz-Target"},
		{getRequest("/?Action=%3Cb%3E"), "400 InvalidAction", "&lt;b&gt;"},
		{getRequest("/?Action=%3C%2FMessage%3E%01"), "400 InvalidAction", "&lt;/Message&gt;"},
		{jsonRequest("PutObject\xff", "{}"), "400 InvalidAction", "PutObject"},
		{httptest.NewRequest(http.MethodHead, "/q?Action=PurgeQueue", nil), batch + "UnsupportedOperation", "POST and GET"},
		{sendJSON(""), "400 MissingParameter", "QueueUrl"},
		{sendJSON(`{"QueueUrl":"http://q"}`), "404 InvalidAddress", "http://q"},
		{sendJSON(`{"QueueUrl":"q`), malformed, "not valid JSON"},
		{sendJSON(`{}{}`), malformed, "not valid JSON"},
		{sendJSON(`{"QueueUrl":"a","QueueUrl":"b"}`), malformed, "duplicate"},
		{sendJSON(`[]`), malformed, "must be a JSON object"},
		{sendJSON(`{"MessageBody":{}}`), malformed, `MessageBody\" must be a string`},
		{sendJSON(`{"DelaySeconds":"1"}`), malformed, "must be an integer"},
		{sendJSON(`{"DelaySeconds":99999999999999999999}`), malformed, "must be an integer"},
		{sendJSON(`{"Entries":{}}`), malformed, "must be an array"},
		{sendJSON(`{"MessageAttributes":[]}`), malformed, "must be an object"},
		{sendJSON(`{"MessageAttributes":{"a":{"BinaryValue":"!"}}}`), malformed, "base64"},
		{sendJSON(`{"Tags":{"k":"\ud800"}}`), invalid, "not valid Unicode"},
		{sendJSON(`{"Tags":{"\ud800":"v"}}`), invalid, "not valid Unicode"},
		{sendForm("MessageGroupId=%ff"), invalid, "not valid Unicode"},
		{sendForm("MessageBody=100%"), "404 MalformedQueryString", "%25"},
		{sendForm("MessageBody=a&MessageBody=b"), invalid, "more than one value"},
		{sendForm("DelaySeconds=1.5"), invalid, "DelaySeconds"},
		{sendForm("DelaySeconds=99999999999999999999"), invalid, "DelaySeconds"},
		{sendForm("MessageAttribute.1.Value.DataType=String"), "400 MissingParameter", "MessageAttribute.1.Name"},
		{sendForm("MessageAttribute.1.Name=a&MessageAttribute.2.Name=a"), invalid, "MessageAttribute.2.Name"},
		{sendForm("MessageAttribute.1.Name=a&MessageAttribute.1.Value.BinaryValue=!"), invalid, "base64"},
		{batchWithIDs(), batch + "EmptyBatchRequest", "at least one"},
		{batchWithIDs("a", "b", "a"), batch + "BatchEntryIdsNotDistinct", "Id a"},
		{batchWithIDs("a", ""), batch + "InvalidBatchEntryId", "entry 2"},
		{batchWithIDs("a.b"), batch + "InvalidBatchEntryId", "a.b"},
		{batchWithIDs("aZ_-", "é"), batch + "InvalidBatchEntryId", "é"},
		{formRequest("/q", "Action=SendMessageBatch&SendMessageBatchRequestEntry.1.Id=a.b"), batch + "InvalidBatchEntryId", "a.b"},
		{jsonRequest("ChangeMessageVisibilityBatch", `{"QueueUrl":"q","Entries":[{"Id":"a"},{"Id":"a"}]}`), batch + "BatchEntryIdsNotDistinct", "Id a"},
	} {
		res := f.do(tc.request)
		require.Equal(t, tc.outcome, res.outcome(), res.body)
		require.Contains(t, res.body, tc.text)
		require.Nil(t, f.engine.called)
	}
}

func TestLimitsOfARequest(t *testing.T) {
	t.Parallel()
	f := setup(t)
	padded := func(action string, n int) *http.Request {
		body := exampleJSON(action)
		return jsonRequest(action, body+strings.Repeat(" ", n-len(body)))
	}
	for _, tc := range []struct {
		limit   int
		code    string
		request func(n int) *http.Request
	}{
		{10, "TooManyEntriesInBatchRequest", func(n int) *http.Request { return batchWithIDs(strings.Split("abcdefghijk"[:n], "")...) }},
		{80, "InvalidBatchEntryId", func(n int) *http.Request { return batchWithIDs("aZ0_-" + strings.Repeat("a", n-5)) }},
		{12 << 20, "BatchRequestTooLong", func(n int) *http.Request { return padded("SendMessageBatch", n) }},
		{12 << 20, "InvalidParameterValue", func(n int) *http.Request {
			r := padded("SendMessage", n)
			r.ContentLength = -1
			return r
		}},
		{2000, "InvalidParameterValue", func(n int) *http.Request { return formRequest("/", "Action=ListQueues"+strings.Repeat("&a=b", n-1)) }},
		{2000, "InvalidParameterValue", func(n int) *http.Request {
			return jsonRequest("ListQueues", `{"TagKeys":[","`+strings.Repeat(` , ","`, n-1)+"]}")
		}},
	} {
		require.Equal(t, "200", f.do(tc.request(tc.limit)).outcome(), tc.limit)
		require.Contains(t, f.do(tc.request(tc.limit+1)).outcome(), tc.code, tc.limit)
	}
}

func TestTheLargestMessageFitsFullyEscaped(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const size = sqs.MaxMessageBytes / 3 * 3
	f.do(jsonRequest("SendMessage", `{"QueueUrl":"q","MessageAttributes":{"a":{"BinaryValue":"`+strings.Repeat(`\u002B`, size/3*4)+`"}}}`))
	require.Len(t, f.engine.called[2].(sqs.Outgoing).Attributes["a"].BinaryValue, size)
}

func TestInvalidUnicodeInAMessageIsNotReplaced(t *testing.T) {
	t.Parallel()
	f := setup(t)
	for _, text := range []string{`\ud800`, `a\udc00b`, `\ud83d\u0041`, "\xff", "a\xc3", "\xed\xa0\x80"} {
		res := f.do(jsonRequest("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"\ufffd\ud83d\ude00"},`+
			`{"Id":"b","MessageBody":"`+text+`","MessageAttributes":{"a":{"StringValue":"`+text+`"}}}]}`))
		require.Equal(t, "200", res.outcome(), res.body)
		sent := f.engine.called[2].([]sqs.Outgoing)
		require.Equal(t, "\ufffd😀", sent[0].Body)
		require.False(t, utf8.ValidString(sent[1].Body), text)
		require.False(t, utf8.ValidString(sent[1].Attributes["a"].StringValue), text)
	}
}

func FuzzRequestsGetWellFormedResponses(f *testing.F) {
	for action, e := range examples {
		f.Add(action, exampleJSON(action), e.form)
	}
	f.Fuzz(func(t *testing.T, action, body, form string) {
		api := setup(t)
		res := api.do(jsonRequest(action, body))
		require.Less(t, res.status, 500, api.logged)
		require.True(t, json.Valid([]byte(res.body)), res.body)

		res = api.do(formRequest("/q", "Action="+action+"&"+form))
		require.Less(t, res.status, 500, api.logged)
		require.NoError(t, xml.Unmarshal([]byte(res.body), &struct{}{}))
	})
}

func FuzzBodiesSurviveTheQueryProtocol(f *testing.F) {
	for _, body := range []string{" a+b&c=%;\r\n\t", "</Body><![CDATA[&amp;\"'", "\u0085\u2028\ufffd😀", "\xff\x00"} {
		f.Add(body)
	}
	forbidden := func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\r", r) || r == 0xfffe || r == 0xffff }
	f.Fuzz(func(t *testing.T, body string) {
		api := setup(t)
		api.do(formRequest("/q", "Action=SendMessage&MessageBody="+url.QueryEscape(body)))
		require.Equal(t, []any{"Send", "q", sqs.Outgoing{Body: body}}, api.engine.called)
		if !utf8.ValidString(body) || strings.ContainsFunc(body, forbidden) {
			return // the engine rejects it
		}
		api.engine.received = []sqs.Received{{Body: body}}
		var got struct {
			Body string `xml:"ReceiveMessageResult>Message>Body"`
		}
		require.NoError(t, xml.Unmarshal([]byte(api.do(getRequest("/q?Action=ReceiveMessage")).body), &got))
		require.Equal(t, body, got.Body)
	})
}
