package sqs_test

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const maxMessageSize = 1 << 20

type messageAttrs = map[string]types.MessageAttributeValue

func typed(dataType, value string) types.MessageAttributeValue {
	if strings.HasPrefix(dataType, "Binary") {
		return types.MessageAttributeValue{DataType: &dataType, BinaryValue: []byte(value)}
	}
	return types.MessageAttributeValue{DataType: &dataType, StringValue: &value}
}

func md5Of(text string) string { return fmt.Sprintf("%x", md5.Sum([]byte(text))) }

// md5OfAttributes is the checksum that the SDKs for Java and .NET verify. The one for Go verifies only bodies.
func md5OfAttributes(attributes messageAttrs) *string {
	if len(attributes) == 0 {
		return nil
	}
	field := func(text string) string { return string(binary.BigEndian.AppendUint32(nil, uint32(len(text)))) + text }
	var all string
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		a := attributes[name]
		if all += field(name) + field(*a.DataType); a.BinaryValue == nil {
			all += "\x01" + field(*a.StringValue)
		} else {
			all += "\x02" + field(string(a.BinaryValue))
		}
	}
	return new(md5Of(all))
}

// roundTrip sends a body to a queue without visible messages, and checks what it receives.
func (c rawClient) roundTrip(t *testing.T, q queue, body string) {
	t.Helper()
	var sent struct{ MD5OfMessageBody string }
	c.call(t, "SendMessage", q.with(params{"MessageBody": body})).into(t, &sent)
	var got struct {
		Messages []struct{ Body, MD5OfBody string } `xml:"Message"`
	}
	c.call(t, "ReceiveMessage", q.with(nil)).into(t, &got)
	require.Len(t, got.Messages, 1)
	m := got.Messages[0]
	for _, sum := range []string{sent.MD5OfMessageBody, m.MD5OfBody, md5Of(m.Body)} {
		assert.Equal(t, md5Of(body), sum, "sent %.80q, received %.80q", body, m.Body)
	}
}

func TestBodiesArriveByteForByte(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q := c.standard(t, nil)
		for _, body := range []string{
			" ", "\t a\r\nb\rc\n", `</Body><![CDATA[&amp; &#xD; "']]>`, "a+b=c&d%20;", `\ \u0000 \n`,
			"\u007f\u0085\u2028\ud7ff\ue000\ufeff\ufffd\U00010000\U0010ffff",
			`null`, `1.0`, `"quoted"`, `{}`, `[]`, `{"b":1,"a":1e999,"b":2.50}`, `{ "a": [1, 2] }`, " {\"a\":1}\n", "{\r\n\"a\":1}", `{"a":1}{"b":2}`,
			`{"a":"\u0000\ud800\/<é>"}`, `{"open":`, `{"body":"x","attributes":{}}`, `{"encrypted":"YQ==","iv":"YQ==","authTag":"YQ=="}`,
			strings.Repeat("[", 20000) + strings.Repeat("]", 20000),
		} {
			c.roundTrip(t, q, body)
		}
		for _, body := range []string{"\x00", "a\x08", "\x0b", "\x0c", "\x0e", "\x1f", "\ufffe", "\uffff"} {
			c.expect(t, "InvalidMessageContents", "SendMessage", q.with(params{"MessageBody": body}))
		}
		c.expect(t, missingParameter, "SendMessage", q.with(params{"MessageBody": ""}))
	})
}

func TestTheSizeLimitCountsTheBytesOfBodyAndAttributes(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q := c.standard(t, nil)
		// Each of these characters grows in a request, a response or the log.
		largest := strings.Repeat("<\"é", maxMessageSize/4)
		c.roundTrip(t, q, largest)
		c.expect(t, invalidValue, "SendMessage", q.with(params{"MessageBody": largest + "x"}))

		q = c.standard(t, attrs{"MaximumMessageSize": "1024"})
		attribute := params{"name": params{"DataType": "Binary.png", "BinaryValue": make([]byte, 100)}}
		body := strings.Repeat("x", 1024-len("name")-len("Binary.png")-100)
		c.expect(t, accepted, "SendMessage", q.with(params{"MessageBody": body, "MessageAttributes": attribute, "MessageSystemAttributes": params{
			"AWSTraceHeader": params{"DataType": "String", "StringValue": traceHeader},
		}}))
		c.expect(t, invalidValue, "SendMessage", q.with(params{"MessageBody": body + "x", "MessageAttributes": attribute}))
	})
}

func TestOneReceiveReturnsTenOfTheLargestMessages(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	var want, got []string
	for _, digit := range numbered("", 10) {
		want = append(want, *q.sendWith(t, sqs.SendMessageInput{MessageBody: new(strings.Repeat(digit, maxMessageSize))}).MD5OfMessageBody)
	}
	for _, m := range q.receive(t, 10) {
		got = append(got, md5Of(*m.Body))
	}
	require.ElementsMatch(t, want, got)
}

func TestMessageAttributesArriveWithTheirChecksum(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	known := messageAttrs{"a": typed("String", "x"), "b": typed("Binary", "\x01\x02")}
	require.Equal(t, "3e9b4c785db2deb306cf4009ae214dab", *md5OfAttributes(known))
	cases := []messageAttrs{
		known,
		{"a": typed("Number", "-1.5"), "A": typed("String.custom", " <é>\r\n\t\"\\"), "_": typed("Binary.gif", "\x00\xff"), "a.b-c": typed("Number.int", "7")},
		{"traceparent": typed("String", "not a trace"), strings.Repeat("n", 256): typed("String."+strings.Repeat("t", 249), "x")},
		{"quotes": typed("String", strings.Repeat(`"`, 5000))},
		{"small": typed("String", "x"), "large": typed("Binary", strings.Repeat("\xfe", maxMessageSize-100))},
	}
	// Around 8 KiB, attributes no longer fit into the headers of a native message.
	for size := 8100; size <= 8200; size += 20 {
		cases = append(cases, messageAttrs{"a": typed("String", strings.Repeat("x", size))})
	}
	for i, attributes := range cases {
		for _, body := range []string{"text", `{"a": 1}`} {
			sent := q.sendWith(t, sqs.SendMessageInput{MessageBody: &body, MessageAttributes: attributes})
			m := q.await(t, 1)[0]
			assert.Equal(t, body, *m.Body)
			for _, sum := range []*string{sent.MD5OfMessageAttributes, m.MD5OfMessageAttributes, md5OfAttributes(m.MessageAttributes)} {
				assert.Equal(t, md5OfAttributes(attributes), sum, "case %d", i)
			}
		}
	}
}

func TestInvalidMessageAttributesAreRejected(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q, valid := c.standard(t, nil), params{"DataType": "String", "StringValue": "x"}
		expect := func(code string, attributes params) {
			c.expect(t, code, "SendMessage", q.with(params{"MessageBody": "x", "MessageAttributes": attributes}))
		}
		for _, name := range []string{"", ".a", "a.", "a..b", "a b", "é", "AWS.a", "aWs.Queen", "amazon.a", strings.Repeat("n", 257)} {
			expect(invalidValue, params{name: valid})
		}
		for _, value := range []params{
			{"StringValue": "x"}, {"DataType": "String"}, {"DataType": "String", "StringValue": ""}, {"DataType": "String", "StringValue": "\x01"},
			{"DataType": "string", "StringValue": "x"}, {"DataType": "Strings", "StringValue": "x"}, {"DataType": "Number", "StringValue": "ten"},
			{"DataType": "Binary", "StringValue": "x"}, {"DataType": "String", "BinaryValue": []byte("x")},
			{"DataType": "String." + strings.Repeat("t", 250), "StringValue": "x"},
		} {
			expect(invalidValue, params{"a": value})
		}
		c.expect(t, invalidValue, "SendMessage", q.with(params{"MessageBody": "x", "MessageSystemAttributes": params{"SenderId": valid}}))
		ten := params{}
		for _, name := range numbered("AWS", 10) {
			ten[name] = valid
		}
		expect(invalidValue, merged(ten, params{"11th": valid}))
		require.Zero(t, q.counts(t))
		expect(accepted, ten)
		require.Len(t, q.await(t, 1)[0].MessageAttributes, 10)
	})
}

func TestAReceiveSelectsMessageAttributes(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, attrs{"VisibilityTimeout": "0"})
	all := messageAttrs{"order": typed("String", "1"), "order.id": typed("Number", "2"), "user": typed("Binary", "3")}
	q.sendWith(t, sqs.SendMessageInput{MessageBody: new("x"), MessageAttributes: all})
	const every = "order order.id user"
	for asked, names := range map[string]string{
		"": "", "unknown": "", "Order": "", "AWS.*": "", "All": every, "*": every, ".*": every, "user All": every,
		"order": "order", "or.*": "order order.id", "user user us.* unknown": "user",
	} {
		want := messageAttrs{}
		for name := range strings.FieldsSeq(names) {
			want[name] = all[name]
		}
		got := q.receiveWith(t, sqs.ReceiveMessageInput{MessageAttributeNames: strings.Fields(asked)})
		require.Len(t, got, 1)
		assert.Equal(t, want, merged(messageAttrs{}, got[0].MessageAttributes), asked)
		assert.Equal(t, md5OfAttributes(want), got[0].MD5OfMessageAttributes, asked)
	}
}

const traceHeader = "Root=1-5759e988-bd862e3fe1be46a994272793;Sampled=1"

func TestSystemAttributes(t *testing.T) {
	t.Parallel()
	c, began := shared(t).api, time.Now()
	q := c.standard(t, attrs{"VisibilityTimeout": "0"})
	sent := q.sendWith(t, sqs.SendMessageInput{MessageBody: new("x"), MessageSystemAttributes: map[string]types.MessageSystemAttributeValue{
		"AWSTraceHeader": {DataType: new("String"), StringValue: new(traceHeader)},
	}})
	require.Equal(t, md5OfAttributes(messageAttrs{"AWSTraceHeader": typed("String", traceHeader)}), sent.MD5OfMessageSystemAttributes)
	require.Nil(t, sent.MD5OfMessageAttributes)
	require.Nil(t, sent.SequenceNumber)

	first := q.await(t, 1)[0]
	require.Equal(t, *sent.MessageId, aws.ToString(first.MessageId))
	require.Empty(t, first.MessageAttributes)
	want := attrs{"SenderId": c.key.ID, "ApproximateReceiveCount": "1", "AWSTraceHeader": traceHeader}
	for _, name := range []string{"SentTimestamp", "ApproximateFirstReceiveTimestamp"} {
		want[name] = first.Attributes[name]
		requireTimestamp(t, want[name], time.Millisecond, began)
	}
	require.Equal(t, want, first.Attributes)
	require.Equal(t, merged(want, attrs{"ApproximateReceiveCount": "2"}), q.await(t, 1)[0].Attributes)

	got := q.receiveRaw(t, params{"AttributeNames": []string{"SenderId"}, "MessageSystemAttributeNames": []string{"ApproximateReceiveCount"}})
	require.Equal(t, attrs{"SenderId": c.key.ID, "ApproximateReceiveCount": "3"}, got.Attributes)
}

// receiveRaw receives one message with members that the SDK omits or has deprecated.
func (q queue) receiveRaw(t *testing.T, p params) types.Message {
	t.Helper()
	var got struct{ Messages []types.Message }
	q.api.raw().call(t, "ReceiveMessage", q.with(p)).into(t, &got)
	require.Len(t, got.Messages, 1)
	return got.Messages[0]
}
