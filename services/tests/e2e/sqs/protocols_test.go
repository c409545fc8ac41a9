package sqs_test

import (
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// actionCall is a request with exactly the required members.
type actionCall struct {
	action string
	p      params
	// roles are those that may make it, besides admin.
	roles string
}

// everyAction returns a request for each action, in an order in which those for q succeed. No move task does.
func everyAction(q queue, handle string) []actionCall {
	const all, send, read, write = "read-write read-only write-only", "read-write write-only", "read-write read-only", "read-write"
	batch := func(entry params) params {
		return q.with(params{"Entries": []params{merged(entry, params{"Id": "a"})}})
	}
	message, receipt, change := params{"MessageBody": "x"}, params{"ReceiptHandle": handle}, params{"ReceiptHandle": handle, "VisibilityTimeout": 600}
	return []actionCall{
		{"CreateQueue", params{"QueueName": q.name}, write},
		{"GetQueueUrl", params{"QueueName": q.name}, all},
		{"ListQueues", params{}, all},
		{"ListDeadLetterSourceQueues", q.with(nil), all},
		{"GetQueueAttributes", q.with(nil), all},
		{"SetQueueAttributes", q.with(params{"Attributes": attrs{"DelaySeconds": "0"}}), write},
		{"TagQueue", q.with(params{"Tags": attrs{"a": "b"}}), write},
		{"UntagQueue", q.with(params{"TagKeys": []string{"a"}}), write},
		{"ListQueueTags", q.with(nil), read},
		{"AddPermission", q.with(params{"Label": "a", "AWSAccountIds": []string{account}, "Actions": []string{"SendMessage"}}), write},
		{"RemovePermission", q.with(params{"Label": "a"}), write},
		{"SendMessage", q.with(message), send},
		{"SendMessageBatch", batch(message), send},
		{"ReceiveMessage", q.with(nil), write},
		{"ChangeMessageVisibility", q.with(change), write},
		{"ChangeMessageVisibilityBatch", batch(change), write},
		{"DeleteMessage", q.with(receipt), write},
		{"DeleteMessageBatch", batch(receipt), write},
		{"StartMessageMoveTask", params{"SourceArn": arnOf(uniqueName())}, write},
		{"CancelMessageMoveTask", params{"TaskHandle": "unknown"}, write},
		{"ListMessageMoveTasks", params{"SourceArn": arnOf(uniqueName())}, read},
		{"PurgeQueue", q.with(nil), ""},
		{"DeleteQueue", q.with(nil), ""},
	}
}

func (c actionCall) usualCode() string {
	if strings.Contains(c.action, "MoveTask") {
		return "ResourceNotFoundException"
	}
	return accepted
}

func TestEveryActionNeedsItsMembersAndItsQueue(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q := c.standard(t, nil)
		calls := everyAction(q, *q.oneInFlight(t).ReceiptHandle)
		for _, call := range calls {
			for member := range call.p {
				code, incomplete := missingParameter, maps.Clone(call.p)
				if delete(incomplete, member); member == "Entries" {
					code = codePrefix + "EmptyBatchRequest"
				}
				c.expect(t, code, call.action, incomplete)
			}
			c.expect(t, call.usualCode(), call.action, call.p)
		}
		for _, call := range calls {
			if call.p["QueueUrl"] != nil || call.action == "GetQueueUrl" {
				c.expect(t, noSuchQueue, call.action, call.p)
			}
		}
		c.expect(t, "InvalidAction", "Publish", params{})
	})
}

func TestJSONLeavesOutEmptyMembers(t *testing.T) {
	t.Parallel()
	c := shared(t).api.raw()
	q := c.standard(t, nil)
	for _, action := range []string{"ReceiveMessage", "ListQueueTags", "GetQueueAttributes", "PurgeQueue"} {
		assert.JSONEq(t, `{}`, string(c.call(t, action, q.with(nil)).Body), action)
	}
	assert.JSONEq(t, `{}`, string(c.call(t, "ListQueues", params{"QueueNamePrefix": uniqueName()}).Body))

	withoutIDs := func(r response) string {
		return regexp.MustCompile(`("MessageId"|"ReceiptHandle"):"[^"]+"`).ReplaceAllString(string(r.Body), `$1:"id"`)
	}
	assert.JSONEq(t, `{"Successful":[{"Id":"a","MessageId":"id","MD5OfMessageBody":"`+md5Of("x")+`"}]}`,
		withoutIDs(c.call(t, "SendMessageBatch", q.with(params{"Entries": []params{{"Id": "a", "MessageBody": "x"}}}))))
	assert.JSONEq(t, `{"Messages":[{"MessageId":"id","ReceiptHandle":"id","Body":"x","MD5OfBody":"`+md5Of("x")+`"}]}`,
		withoutIDs(c.call(t, "ReceiveMessage", q.with(params{"AttributeNames": []string{}, "VisibilityTimeout": nil, "FutureMember": 1}))))
}

func TestQueryResponsesHaveAmazonsElements(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	q := c.standard(t, nil)
	handle := url.QueryEscape(*q.oneInFlight(t).ReceiptHandle)
	ownURL := "<QueueUrl>" + c.origins[0] + q.path() + "</QueueUrl>"
	for _, step := range []struct{ action, form, result string }{
		{"GetQueueUrl", "QueueName=" + q.name, ownURL},
		{"ListQueues", "QueueNamePrefix=" + q.name, ownURL},
		{"SetQueueAttributes", "Attribute.Name=DelaySeconds&Attribute.Value=7", ""},
		{"GetQueueAttributes", "AttributeName=DelaySeconds", "<Attribute><Name>DelaySeconds</Name><Value>7</Value></Attribute>"},
		{"TagQueue", "Tag.Key=a&Tag.Value=%3Cb%3E%26%0D", ""},
		{"ListQueueTags", "Version=2012-11-05", "<Tag><Key>a</Key><Value>&lt;b&gt;&amp;&#xD;</Value></Tag>"},
		{"DeleteMessageBatch", "DeleteMessageBatchRequestEntry.1.Id=a&DeleteMessageBatchRequestEntry.1.ReceiptHandle=" + handle,
			"<DeleteMessageBatchResultEntry><Id>a</Id></DeleteMessageBatchResultEntry>"},
	} {
		r := c.signed(t, c.form(t, q.path(), "Action="+step.action+"&"+step.form))
		if step.result != "" {
			step.result = "<" + step.action + "Result>" + step.result + "</" + step.action + "Result>"
		}
		assert.Contains(t, string(r.Body), "<"+step.action+`Response xmlns="http://queue.amazonaws.com/doc/2012-11-05/">`+step.result+
			"<ResponseMetadata><RequestId>"+r.Header.Get("X-Amzn-Requestid")+"</RequestId></ResponseMetadata></"+step.action+"Response>")
	}
}

func (q queue) path() string { return "/" + account + "/" + q.name }

func TestAQueueIsNamedByURLNameOrPath(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	q, other := c.standard(t, nil), c.standard(t, nil)
	const send = "Action=SendMessage&MessageBody=a+b%2B%C3%A9~*"
	requests := []*http.Request{
		c.form(t, q.path(), send),
		c.form(t, q.path()+"/", send),
		c.form(t, other.path(), send+"&QueueUrl="+url.QueryEscape(q.url)),
		c.form(t, "/", send+"&QueueUrl=https://sqs.invalid/123456789012/"+q.name),
		c.request(t, http.MethodGet, q.path()+"?"+send, ""),
		c.request(t, http.MethodGet, "/?"+send+"&QueueUrl="+q.name, ""),
	}
	for i, req := range requests {
		require.Equal(t, accepted, c.signed(t, req).code(t), "request %d", i)
		require.Equal(t, []string{"a b+é~*"}, bodiesOf(q.receive(t, 10)), "request %d", i)
	}
	require.Zero(t, other.counts(t))
}

func TestMalformedRequestsAreRejected(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	q := c.standard(t, nil)
	for code, requests := range map[string][]*http.Request{
		"MalformedInput": {
			c.jsonText(t, "ListQueues", `{"MaxResults":`), c.jsonText(t, "ListQueues", `[]`), c.jsonText(t, "CreateQueue", `{"QueueName":{}}`),
		},
		"MalformedQueryString": {c.form(t, "/", "Action=ListQueues&QueueNamePrefix=%zz")},
		"MissingAction":        {c.form(t, "/", "Version=2012-11-05")},
		"InvalidAction":        {c.form(t, "/", "Action=%3C%2FMessage%3E%01")},
		invalidValue: {
			c.form(t, "/", "Action=ListQueues&MaxResults=many"), c.form(t, "/", "Action=ListQueues&MaxResults=99999999999999999999"),
		},
		"InvalidMessageContents": {
			c.form(t, q.path(), "Action=SendMessage&MessageBody=%FF"), c.jsonText(t, "SendMessage", `{"QueueUrl":"`+q.name+`","MessageBody":"\ud800"}`),
		},
	} {
		for i, req := range requests {
			assert.Equal(t, code, c.signed(t, req).code(t), "request %d", i)
		}
	}
	require.Zero(t, q.counts(t))
}

// PostgreSQL cannot store U+0000, so each text must be checked before it gets there.
func TestNoTextCausesAServerError(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	q := c.fifo(t, nil)
	calls := append([]actionCall{
		{action: "ListQueues", p: params{"QueueNamePrefix": "a"}},
		{action: "ListQueues", p: params{"MaxResults": 1, "NextToken": "a"}},
		{action: "ReceiveMessage", p: q.with(params{"ReceiveRequestAttemptId": "a"})},
		{action: "SetQueueAttributes", p: q.with(params{"Attributes": attrs{"KmsMasterKeyId": "a"}})},
	}, everyAction(q, "a")...)
	for _, call := range calls {
		text := toJSON(t, call.p)
		for _, found := range regexp.MustCompile(`"[^"]*"`).FindAllStringIndex(text, -1) {
			body := text[:found[1]-1] + `\u0000` + text[found[1]-1:]
			assert.Less(t, c.signed(t, c.jsonText(t, call.action, body)).Status, http.StatusInternalServerError, "%s %s", call.action, body)
		}
	}
}
