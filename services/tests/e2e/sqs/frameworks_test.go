package sqs_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests make the calls of programs that the suite does not run.

func TestAttributesReadBackAsTerraformSentThem(t *testing.T) {
	t.Parallel()
	c := start(t, options{Encryption: true}).api
	want := merged(redriveTo(c.fifo(t, nil), 4), attrs{
		"FifoQueue": "true", "ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId",
		"DelaySeconds": "90", "MaximumMessageSize": "262144", "MessageRetentionPeriod": "86400", "ReceiveMessageWaitTimeSeconds": "10",
		"KmsMasterKeyId": "alias/aws/sqs", "KmsDataKeyReusePeriodSeconds": "600", "RedriveAllowPolicy": `{"redrivePermission": "allowAll"}`,
		"Policy": `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "sqs:*"}]}`,
	})
	q := c.fifo(t, want)
	c.create(t, q.name, want)
	for _, change := range []attrs{
		{"VisibilityTimeout": "0"},
		{"KmsMasterKeyId": "", "SqsManagedSseEnabled": "true", "ContentBasedDeduplication": "false"},
		{"DeduplicationScope": "queue", "FifoThroughputLimit": "perQueue"},
		{"Policy": "", "RedrivePolicy": "", "RedriveAllowPolicy": ""},
	} {
		q.set(t, change)
		want = merged(want, change)
		got := q.attributes(t)
		for name, value := range want {
			switch {
			case value == "":
				assert.NotContains(t, got, name)
			case strings.HasSuffix(name, "Policy"):
				assert.JSONEq(t, value, got[name], name)
			default:
				assert.Equal(t, value, got[name], name)
			}
		}
	}
}

func TestCountsAsKEDAReadsThem(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	require.Regexp(t, `^http://127\.0\.0\.1:\d+/\d{12}/`+q.name+`$`, q.url)
	q.send(t, "a", "b")
	out, err := q.api.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{
		QueueUrl: &q.name, AttributeNames: []types.QueueAttributeName{"ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"},
	})
	require.NoError(t, err)
	require.Equal(t, attrs{"ApproximateNumberOfMessages": "2", "ApproximateNumberOfMessagesNotVisible": "0"}, out.Attributes)
}

func TestAJobAsLaravelRetriesIt(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	q.url = q.api.origins[0] + "/your-account-id/" + q.name
	const job = `{"displayName":"App\\Jobs\\Mail","data":{"command":"O:13:\"App\\Jobs\\Mail\":1:{s:5:\"\u0000*\u0000to\";s:3:\"a\/b\";}"}}`
	q.send(t, job)
	for attempt := 1; attempt <= 10; attempt++ {
		m := q.receiveRaw(t, params{"AttributeNames": []string{"ApproximateReceiveCount"}})
		require.Equal(t, job, *m.Body)
		require.Equal(t, attrs{"ApproximateReceiveCount": strconv.Itoa(attempt)}, m.Attributes)
		q.release(t, m)
	}
}

func TestAQueueAsSpringCreatesAndReadsIt(t *testing.T) {
	t.Parallel()
	c, name := shared(t).api, uniqueName()+".fifo"
	_, err := c.GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: &name})
	require.ErrorAs(t, err, new(*types.QueueDoesNotExist))
	q := c.create(t, name, attrs{"FifoQueue": "true"})

	in := fifoMessage(uuid.NewString(), uuid.NewString(), `{"id":1}`)
	in.MessageAttributes = messageAttrs{
		"timestamp": typed("Number.java.lang.Long", "1772352000000"), "ratio": typed("Number.java.lang.Double", "1.0E-5"),
		"contentType": typed("String", "application/json"),
	}
	q.sendWith(t, in)
	m := q.receiveRaw(t, params{"ReceiveRequestAttemptId": uuid.NewString(), "MessageAttributeNames": []string{"All"}, "AttributeNames": []string{"All"}})
	require.Regexp(t, `^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`, *m.MessageId)
	require.Equal(t, in.MessageAttributes, m.MessageAttributes)
	require.Equal(t, *in.MessageGroupId, m.Attributes["MessageGroupId"])
}
