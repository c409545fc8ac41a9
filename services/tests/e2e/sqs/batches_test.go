package sqs_test

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
)

func TestABatchHasAtMostOneMiB(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q, half := c.standard(t, nil), strings.Repeat("x", maxMessageSize/2)
		for more, code := range map[string]string{"": accepted, "x": codePrefix + "BatchRequestTooLong"} {
			c.expect(t, code, "SendMessageBatch", q.with(params{"Entries": []params{{"Id": "a", "MessageBody": half}, {"Id": "b", "MessageBody": half + more}}}))
		}
		require.Equal(t, counts{visible: 2}, q.counts(t))
	})
}

// codesByID returns the code of each failed entry.
func codesByID(t *testing.T, failed []types.BatchResultErrorEntry) map[string]string {
	t.Helper()
	codes := map[string]string{}
	for _, entry := range failed {
		require.True(t, entry.SenderFault)
		require.NotEmpty(t, entry.Message)
		codes[*entry.Id] = *entry.Code
	}
	return codes
}

func TestABadMessageFailsOnlyItsEntry(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, attrs{"MaximumMessageSize": "1024"})
	attributes := messageAttrs{"a": typed("String", "x")}
	out, err := q.api.SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: &q.url, Entries: []types.SendMessageBatchRequestEntry{
		{Id: new("control"), MessageBody: new("\x01")},
		{Id: new("first"), MessageBody: new("first"), MessageAttributes: attributes},
		{Id: new("large"), MessageBody: new(strings.Repeat("x", 1025))},
		{Id: new("delayed"), MessageBody: new("delayed"), DelaySeconds: 900},
		{Id: new("late"), MessageBody: new("x"), DelaySeconds: 901},
		{Id: new("last"), MessageBody: new("last")},
	}})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"control": "InvalidMessageContents", "large": invalidValue, "late": invalidValue}, codesByID(t, out.Failed))
	require.Len(t, out.Successful, 3)
	require.Equal(t, md5OfAttributes(attributes), out.Successful[0].MD5OfMessageAttributes)

	ids := map[string]string{}
	for _, m := range q.receive(t, 10) {
		ids[*m.Body] = *m.MessageId
	}
	require.Equal(t, map[string]string{"first": *out.Successful[0].MessageId, "last": *out.Successful[2].MessageId}, ids)
	require.Equal(t, counts{inFlight: 2, delayed: 1}, q.counts(t))
}

func TestABadHandleFailsOnlyItsEntry(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	q.send(t, "a", "b", "c", "d")
	m := q.await(t, 4)
	deleted, err := q.api.DeleteMessageBatch(t.Context(), &sqs.DeleteMessageBatchInput{QueueUrl: &q.url, Entries: []types.DeleteMessageBatchRequestEntry{
		{Id: new("malformed"), ReceiptHandle: new("x")}, {Id: new("valid"), ReceiptHandle: m[0].ReceiptHandle},
	}})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"malformed": "ReceiptHandleIsInvalid"}, codesByID(t, deleted.Failed))
	require.Equal(t, []types.DeleteMessageBatchResultEntry{{Id: new("valid")}}, deleted.Successful)

	changed, err := q.api.ChangeMessageVisibilityBatch(t.Context(), &sqs.ChangeMessageVisibilityBatchInput{
		QueueUrl: &q.url, Entries: []types.ChangeMessageVisibilityBatchRequestEntry{
			{Id: new("malformed"), ReceiptHandle: new("x"), VisibilityTimeout: 1},
			{Id: new("deleted"), ReceiptHandle: m[0].ReceiptHandle, VisibilityTimeout: 1},
			{Id: new("released"), ReceiptHandle: m[1].ReceiptHandle, VisibilityTimeout: 0},
			{Id: new("long"), ReceiptHandle: m[2].ReceiptHandle, VisibilityTimeout: 43201},
			{Id: new("extended"), ReceiptHandle: m[3].ReceiptHandle, VisibilityTimeout: 7200},
		},
	})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"malformed": "ReceiptHandleIsInvalid", "deleted": invalidValue, "long": invalidValue}, codesByID(t, changed.Failed))
	require.Equal(t, []types.ChangeMessageVisibilityBatchResultEntry{{Id: new("released")}, {Id: new("extended")}}, changed.Successful)
	require.Equal(t, []string{*m[1].Body}, bodiesOf(q.receive(t, 10)))
	require.Equal(t, counts{inFlight: 3}, q.counts(t))
}
