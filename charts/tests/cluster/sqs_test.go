package cluster_test

import (
	"encoding/xml"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

const sqsPort = 9324

// requireSQS sends a message through the Service, receives it from one broker and deletes it through
// another. It uses the Query protocol, because kubectl cannot set the headers of the JSON one.
func (r *release) requireSQS(t *testing.T) {
	t.Helper()
	call := func(object, query string) string {
		return r.kube(t, "get", "--raw", fmt.Sprintf("/api/v1/namespaces/%s/%s:%d/proxy/?%s", r.namespace, object, sqsPort, query))
	}
	const inFlight = "Action=GetQueueAttributes&QueueUrl=jobs&AttributeName.1=ApproximateNumberOfMessagesNotVisible"
	pods := r.names(t, broker)
	call(r.service(), "Action=CreateQueue&QueueName=jobs")
	call(r.service(), "Action=SendMessage&QueueUrl=jobs&MessageBody=resize")

	out := call("pods/"+pods[0], "Action=ReceiveMessage&QueueUrl=jobs&WaitTimeSeconds=20&VisibilityTimeout=600")
	var received struct {
		Message struct{ Body, ReceiptHandle string } `xml:"ReceiveMessageResult>Message"`
	}
	require.NoError(t, xml.Unmarshal([]byte(out), &received), out)
	require.Equal(t, "resize", received.Message.Body, out)
	require.Contains(t, call(r.service(), inFlight), "<Value>1</Value>")

	call("pods/"+pods[1], "Action=DeleteMessage&QueueUrl=jobs&ReceiptHandle="+url.QueryEscape(received.Message.ReceiptHandle))
	require.Contains(t, call(r.service(), inFlight), "<Value>0</Value>")
}
