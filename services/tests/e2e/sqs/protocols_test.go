package sqs_test

import (
	"maps"
	"net/http"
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

func (q queue) path() string { return "/" + account + "/" + q.name }

func TestInvalidUnicodeInABodyIsRejected(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	q := c.standard(t, nil)
	for _, req := range []*http.Request{
		c.form(t, q.path(), "Action=SendMessage&MessageBody=%FF"), c.jsonText(t, "SendMessage", `{"QueueUrl":"`+q.name+`","MessageBody":"\ud800"}`),
	} {
		assert.Equal(t, "InvalidMessageContents", c.signed(t, req).code(t))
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
