package compat_test

import (
	"encoding/xml"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// startSQS starts a broker with the SQS API.
func (v version) startSQS(t *testing.T, db *harness.Database) *harness.Broker {
	t.Helper()
	port, err := freeport.Reserve()
	require.NoError(t, err)
	b := v.StartBroker(t, db, "QUEEN_SQS_PORT="+strconv.Itoa(port))
	b.SQS = "http://" + freeport.Address(port)
	return b
}

// sqsQueue is the name of a queue, which brokers accept as its URL.
type sqsQueue string

type sqsMessage struct {
	Body, ReceiptHandle string
	Receives            int `xml:"Attribute>Value"`
}

func (q sqsQueue) call(t *testing.T, b *harness.Broker, action, parameters string) string {
	t.Helper()
	return b.CallSQS(t, "Action="+action+"&QueueUrl="+string(q)+"&"+parameters, http.StatusOK)
}

// send returns the message's id.
func (q sqsQueue) send(t *testing.T, b *harness.Broker, body, parameters string) string {
	t.Helper()
	return source{q.call(t, b, "SendMessage", "MessageBody="+body+"&"+parameters)}.find(`<MessageId>(.+?)<`)[0]
}

// receive requires that exactly these bodies can be received, and hides them for an hour.
func (q sqsQueue) receive(t *testing.T, b *harness.Broker, bodies ...string) map[string]sqsMessage {
	t.Helper()
	var got []string
	messages := map[string]sqsMessage{}
	harness.Eventually(t, timeout, "the messages of "+string(q), func() bool {
		var response struct {
			Messages []sqsMessage `xml:"ReceiveMessageResult>Message"`
		}
		text := q.call(t, b, "ReceiveMessage", "MaxNumberOfMessages=10&VisibilityTimeout=3600&AttributeName.1=ApproximateReceiveCount")
		require.NoError(t, xml.Unmarshal([]byte(text), &response))
		for _, m := range response.Messages {
			got, messages[m.Body] = append(got, m.Body), m
		}
		return len(got) >= len(bodies)
	})
	require.ElementsMatch(t, bodies, got)
	return messages
}

func (m sqsMessage) handle() string { return "ReceiptHandle=" + url.QueryEscape(m.ReceiptHandle) }

// describe returns the attributes, which include the numbers of messages, and the tags.
func (q sqsQueue) describe(t *testing.T, b *harness.Broker) []string {
	t.Helper()
	return source{q.call(t, b, "GetQueueAttributes", "AttributeName.1=All"), q.call(t, b, "ListQueueTags", "")}.find(`(<(?:Name|Key)>.+?</Value>)`)
}

func TestSQSQueuesContinueAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	const standard, fifo, delayed sqsQueue = "q", "q.fifo", "delayed.fifo"
	const asFIFO = "&Attribute.1.Name=FifoQueue&Attribute.1.Value=true"
	in := func(group, id string) string { return "MessageGroupId=" + group + "&MessageDeduplicationId=" + id }
	eachRelease(t, 7, func(t *testing.T, released version) {
		db := harness.NewDatabaseFor(t, false)
		released.Migrate(t, db, true)
		old := released.startSQS(t, db)
		for _, name := range []string{
			"q&Tag.1.Key=team&Tag.1.Value=billing", "q.fifo" + asFIFO, "delayed.fifo" + asFIFO + "&Attribute.2.Name=DelaySeconds&Attribute.2.Value=900",
		} {
			old.CallSQS(t, "Action=CreateQueue&QueueName="+name, http.StatusOK)
		}
		standard.send(t, old, "deleted", "")
		standard.send(t, old, "returned", "")
		inFlight := standard.receive(t, old, "deleted", "returned")
		standard.send(t, old, "waiting", "")
		standard.send(t, old, "delayed", "DelaySeconds=900")
		firstID := fifo.send(t, old, "a1", in("a", "a1"))
		first := fifo.receive(t, old, "a1")["a1"]
		fifo.send(t, old, "a2", in("a", "a2"))
		fifo.send(t, old, "b1", in("b", "b1"))
		delayed.send(t, old, "d1", in("d", "d1"))
		before := map[sqsQueue][]string{}
		for _, q := range []sqsQueue{standard, fifo, delayed} {
			before[q] = q.describe(t, old)
		}
		require.Contains(t, before[standard], "<Key>team</Key><Value>billing</Value>")

		other, b := released.upgrade(t, old, func(v version, _ int) *harness.Broker { return v.startSQS(t, db) })
		for q, described := range before {
			require.Subset(t, q.describe(t, b), described, q)
		}
		require.Equal(t, 3, harness.Value[int](t, db, `SELECT count(*) FROM queen.queues WHERE partition_idle_seconds = 900`))

		// Each broker honours the other's receipt handles, receive counts and deduplication ids.
		standard.call(t, other, "DeleteMessage", standard.receive(t, b, "waiting")["waiting"].handle())
		standard.call(t, b, "DeleteMessage", inFlight["deleted"].handle())
		standard.call(t, b, "ChangeMessageVisibility", "VisibilityTimeout=0&"+inFlight["returned"].handle())
		require.Equal(t, 2, standard.receive(t, other, "returned")["returned"].Receives)
		require.Equal(t, firstID, fifo.send(t, b, "repeated", in("a", "a1")))
		require.Equal(t, fifo.send(t, b, "a3", in("a", "a3")), fifo.send(t, other, "repeated", in("a", "a3")))
		fifo.call(t, other, "DeleteMessage", fifo.receive(t, b, "b1")["b1"].handle())
		fifo.receive(t, other)
		delayed.receive(t, b)

		require.Equal(t, harness.Value[int](t, db, `SELECT sum(last_offset - first_offset + 1)::INT FROM queen.sqs_messages`),
			harness.Value[int](t, db, `SELECT sum(open)::INT FROM queen.sqs_counts`), "the counts include the calls of both brokers")

		other.Terminate(t)
		fifo.call(t, b, "DeleteMessage", first.handle())
		fifo.receive(t, b, "a2", "a3")
		db.Exec(t, `UPDATE queen.sqs_messages SET visible_at = now() WHERE visible_at > now()`)
		delayed.receive(t, b, "d1")
		require.Equal(t, 3, standard.receive(t, b, "returned", "delayed")["returned"].Receives)
	})
}

func TestSQSQueueWorksBesideAReleasedBroker(t *testing.T) {
	t.Parallel()
	released := previous()
	db := harness.NewDatabaseFor(t, false)
	released.Migrate(t, db, true)
	old := released.StartBroker(t, db)
	old.PushEach(t, "q", "p", 2)
	current.Migrate(t, db, false)
	b := current.startSQS(t, db)

	b.CallSQS(t, "Action=CreateQueue&QueueName=q", http.StatusOK)
	old.PushEach(t, "q", "later", 3)
	require.Equal(t, 5, strings.Count(b.CallSQS(t, "Action=ReceiveMessage&QueueUrl=q&MaxNumberOfMessages=10", http.StatusOK), "<Message>"))
	b.CallSQS(t, "Action=SendMessage&QueueUrl=q&MessageGroupId=sent&MessageBody=hello", http.StatusOK)
	require.Equal(t, []string{`"hello"`}, old.PopPartition(t, "q", "sent", "").Payloads())

	require.Equal(t, http.StatusOK, old.Delete(t, "/api/v1/resources/queues/q").Status)
	require.Contains(t, b.CallSQS(t, "Action=SendMessage&QueueUrl=q&MessageBody=late", http.StatusBadRequest), "NonExistentQueue")
	require.Zero(t, harness.Value[int](t, db, `SELECT count(*) FROM queen.sqs_messages`))
}
