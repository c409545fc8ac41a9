package sqs_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestTheTraceHeaderOfARequestReachesTheConsumer(t *testing.T) {
	t.Parallel()
	const trace = "Root=1-00000001-000000000000000000000002;Sampled=1"
	c := shared(t).api
	q := c.standard(t, nil)
	own := params{"AWSTraceHeader": params{"DataType": "String", "StringValue": "Root=own"}}
	for header, req := range map[string]*http.Request{
		trace: c.jsonRequest(t, "SendMessageBatch", q.with(params{"Entries": []params{
			{"Id": "a", "MessageBody": "request"}, {"Id": "b", "MessageBody": "own", "MessageSystemAttributes": own},
		}})),
		trace + ";Form=1":         c.queryRequest(t, "SendMessage", q.with(params{"MessageBody": "form"})),
		strings.Repeat("a", 2049): c.jsonRequest(t, "SendMessage", q.with(params{"MessageBody": "too long"})),
	} {
		req.Header.Set("X-Amzn-Trace-Id", header)
		require.Empty(t, c.signed(t, req).code(t))
	}
	got := attrs{}
	for _, m := range q.await(t, 4) {
		got[*m.Body] = m.Attributes["AWSTraceHeader"]
	}
	require.Equal(t, attrs{"request": trace, "own": "Root=own", "form": trace + ";Form=1", "too long": ""}, got)
}

func TestLongDelaysEndWithinTheRetentionPeriod(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Env: []string{"QUEEN_SQS_LONG_DELAYS=true"}}})
	c, q := s.api.raw(), s.api.standard(t, attrs{"MessageRetentionPeriod": "86400"})
	c.expectRange(t, "SendMessage", q.with(params{"MessageBody": "m"}), "DelaySeconds", 0, 86400)
	s.Configure(t, q.name, `{"retentionSeconds":2000000}`)
	c.expectRange(t, "SendMessage", q.with(params{"MessageBody": "m"}), "DelaySeconds", 0, 2000000)
	require.Equal(t, counts{visible: 2, delayed: 2}, q.counts(t))
	require.True(t, harness.Value[bool](t, s.DB, `SELECT max(visible_at - stored_at) = INTERVAL '2000000 seconds' FROM queen.sqs_messages`))

	for _, q := range []queue{q, s.api.fifo(t, nil)} {
		requireCode(t, "InvalidAttributeValue", q.trySet(t, attrs{"MessageRetentionPeriod": "3600", "DelaySeconds": "3601"}))
		q.set(t, attrs{"MessageRetentionPeriod": "3600", "DelaySeconds": "3600"})
		requireCode(t, "InvalidAttributeValue", q.trySet(t, attrs{"MessageRetentionPeriod": "3599"}))
		q.set(t, attrs{"MessageRetentionPeriod": "60", "DelaySeconds": "900"})
	}
	_, err := shared(t).api.standard(t, nil).trySend(t, sqs.SendMessageInput{MessageBody: new("m"), DelaySeconds: 901})
	require.ErrorContains(t, err, "QUEEN_SQS_LONG_DELAYS")
}

// While a slow send is in the database, the others gather in one transaction.
func TestARequestThatTheDatabaseRejectsFailsAlone(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Brokers: 1}})
	q := s.api.standard(t, nil)
	s.DB.Exec(t, `CREATE FUNCTION public.check_group() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN
			PERFORM pg_sleep(0.01);
			IF NEW.name = 'bad' THEN RAISE EXCEPTION 'rejected' USING ERRCODE = 'check_violation'; END IF;
			RETURN NEW;
		END $$;
		CREATE TRIGGER check_group BEFORE INSERT ON queen.log_partitions FOR EACH ROW EXECUTE FUNCTION public.check_group()`)
	var sends sync.WaitGroup
	for i := range 40 {
		sends.Go(func() {
			group, want := fmt.Sprint("g", i), http.StatusOK
			if i%10 == 5 {
				group, want = "bad", http.StatusInternalServerError
			}
			assert.Equal(t, want, s.api.raw().call(t, "SendMessage", q.with(params{"MessageBody": "m", "MessageGroupId": group})).Status)
		})
	}
	sends.Wait()
	require.Equal(t, counts{visible: 36}, q.counts(t))
}

func TestSpansHaveTheMessagingAttributes(t *testing.T) {
	t.Parallel()
	collector := harness.StartCollector(t)
	s := start(t, options{Setup: harness.Setup{Brokers: 1, Env: collector.Env()}})
	q := s.api.fifo(t, nil)
	q.sendGroup(t, "g", "a", "b")
	requireCode(t, "ReceiptHandleIsInvalid", func() error {
		m := q.await(t, 2)[0]
		m.ReceiptHandle = new("none")
		return q.tryDelete(t, m)
	}())
	s.Terminate(t) // flushes the spans
	got := attrs{}
	for _, span := range collector.Spans(t) {
		if a := span.Attributes; a["messaging.system"] == "aws_sqs" {
			require.Equal(t, q.name, a["messaging.destination.name"])
			got[fmt.Sprint(a["messaging.operation.name"])] = fmt.Sprintf("%v %v %v", a["messaging.operation.type"], a["messaging.batch.message_count"], a["error.type"])
		}
	}
	require.Equal(t, attrs{"SendMessageBatch": "send 2 ", "ReceiveMessage": "receive 2 ", "DeleteMessage": "settle  ReceiptHandleIsInvalid"}, got)
}
