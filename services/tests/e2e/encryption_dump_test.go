package e2e_test

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// failing returns acks with a status and an error.
func failing(p harness.Popped, status, text string) []harness.Ack {
	acks := p.Acks(status)
	for i := range acks {
		acks[i].Error = text
	}
	return acks
}

// tablesWithSecret lists the tables whose rows in a pg_dump hold the marker, also in a compressed segment.
func tablesWithSecret(t *testing.T, in *harness.Installation) (tables []string) {
	t.Helper()
	dump, err := exec.CommandContext(t.Context(), in.Server.Program("pg_dump"), "--data-only", in.DB.OwnerURL()).Output()
	require.NoError(t, err)
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	zstdFrame := regexp.MustCompile(`28b52ffd[0-9a-f]+`)
	for _, section := range strings.Split(string(dump), "\nCOPY ")[1:] {
		for _, encoded := range zstdFrame.FindAllString(section, -1) {
			blob, _ := hex.DecodeString(encoded)
			raw, _ := reader.Expand(blob) // other bytes can begin like a frame
			section += string(raw)
		}
		if table, _, _ := strings.Cut(section, " "); holdsSecret(section) {
			tables = append(tables, strings.TrimPrefix(table, "queen."))
		}
	}
	return tables
}

// The queue without the option is the control: it shows that each path leaves a marker where the search finds it.
func TestADumpHoldsNothingOfAQueueThatEncrypts(t *testing.T) {
	t.Parallel()
	t.Run("encrypting", func(t *testing.T) {
		t.Parallel()
		require.Empty(t, sendAndFailByEveryPath(t, true))
	})
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		require.ElementsMatch(t, []string{
			"log_segments", "log_staged", "log_staged_delayed", "log_timers", "log_schedules", "log_dlq", "log_consumers", "message_traces", "webhooks",
		}, sendAndFailByEveryPath(t, false))
	})
}

// sendAndFailByEveryPath returns the tables that held the marker at any stage.
func sendAndFailByEveryPath(t *testing.T, encrypts bool) (tables []string) {
	t.Helper()
	env := []string{harness.AllowReceivers, "QUEEN_WEBHOOK_SHOW_RESPONSES=true", "JWT_ENABLED=false", "QUEEN_ENCRYPTION_OLD_KEYS="}
	if encrypts {
		env = append(env, keyEnv(firstKey)...)
	}
	in := harness.StartSetup(t, harness.Setup{Brokers: 2, Server: true, SQS: true, Spool: true, Env: env})
	if _, err := exec.LookPath(in.Server.Program("pg_dump")); err != nil {
		t.Skip("these server binaries come without pg_dump")
	}
	b, options := in.Each[0], fmt.Sprintf(`{"encryptionEnabled":%t}`, encrypts)
	search := func() { tables = append(tables, tablesWithSecret(t, in)...) }
	ok := func(r harness.Response) string {
		require.Less(t, r.Status, 300, r)
		return string(r.Body)
	}
	sqs := func(action, body string) string {
		r, err := harness.NewClient(b.SQS).Call(t.Context(), http.MethodPost, "/", []byte(body),
			"Content-Type", "application/x-amz-json-1.0", "X-Amz-Target", "AmazonSQS."+action)
		require.NoError(t, err)
		return ok(r)
	}
	marked := func(path string) string { return secret + " by " + path }
	item := func(queue, path string) harness.Item { return harness.Item{Queue: queue, Payload: marked(path)} }
	stream := newStream(t, b, 1)
	q := stream.sink
	b.Configure(t, q, options)

	t.Log("every way in")
	b.AwaitForwarding(t, 1)
	for _, each := range in.Each { // one of them forwards
		each.PushQueued(t, item(q, "push"))
	}
	b.PushQueued(t, harness.Item{Queue: q, Payload: marked("delay"), DelayMs: 1})
	b.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(item(q, "transaction"))}})
	stream.commit(t, members{"push_items": []members{{"queue": q, "partition": "Default", "data": marked("stream")}}})
	ok(postTimers(t, b, timerOf(q, "k", 0, `"`+marked("timer")+`"`, "")))
	ok(b.Put(t, schedulesPath+q+"/k", `{"everyMs":86400000,"payload":"`+marked("schedule")+`"}`))
	in.DB.Exec(t, `UPDATE queen.log_schedules SET next_at = now()`)
	ok(b.Post(t, "/api/v1/system/maintenance", `{"enabled":true}`))
	require.Equal(t, "buffered", b.Push(t, item(q, "spool"))[0].Status)
	ok(b.Post(t, "/api/v1/system/maintenance", `{"enabled":false}`))
	sent := 8
	if _, err := in.DB.Pool.Exec(t.Context(), `SELECT queen.send($1, to_jsonb($2::TEXT))`, q, marked("send")); encrypts {
		require.ErrorContains(t, err, "encrypts its payloads")
	} else {
		require.NoError(t, err)
		sent++
	}
	search()
	harness.StartSweeper(t, in.DB, env[3:]...)

	t.Log("every way to fail")
	next := func(queue string) (p harness.Popped) {
		harness.Eventually(t, time.Minute, "a message", func() bool {
			p = b.PopPartition(t, queue, "Default", "consumerGroup=g&batch=1")
			return len(p.Messages) == 1
		})
		require.Contains(t, p.Payloads()[0], secret)
		return p
	}
	group := "/api/v1/consumer-groups/g/queues/" + q
	for n := range sent {
		p := next(q)
		quoted := "cannot parse " + p.Payloads()[0]
		switch n {
		case 0:
			ack := failing(p, "dlq", quoted)[0]
			ack.ConsumerGroup = "g"
			b.Commit(t, harness.Transaction{Operations: []any{harness.AckOp(ack)}})
		case 1:
			trace := "/api/v1/traces/" + p.PartitionID + "/t"
			ok(in.Each[1].Post(t, "/api/v1/traces", mustJSON(t, members{"partitionId": p.PartitionID, "transactionId": "t", "data": members{"error": quoted}})))
			require.Contains(t, ok(b.Get(t, trace)), secret)
			b.Configure(t, q, `{"onExhausted":"halt","retryLimit":0}`)
			in.Each[1].AckOK(t, "g", failing(p, "failed", quoted)...)
			for _, path := range []string{group + "/stuck", group + "/cursors", "/api/v1/resources/queues/" + q + "/partitions/Default"} {
				require.Contains(t, ok(b.Get(t, path)), `"cannot parse \"`+secret, path)
			}
			search()
			ok(b.Post(t, group+"/partitions/Default/skip", `{}`))
		default:
			b.AckOK(t, "g", failing(p, "dlq", quoted)...)
		}
	}
	letters := b.DLQ(t, q, "")
	require.Len(t, letters, sent)
	for _, letter := range letters {
		require.Contains(t, letter.ErrorMessage, "cannot parse "+string(letter.Data))
	}
	require.Contains(t, ok(b.Get(t, "/api/v1/status")), `"cannot parse \"`+secret)
	receiver := harness.StartReceiver(t, func(harness.Delivery) harness.Reply { return harness.Reply{Status: 422, Body: marked("response")} })
	hook := "/api/v1/webhooks/" + q + "/hook"
	ok(b.Put(t, hook, fmt.Sprintf(`{"url":%q,"subscriptionMode":"all","retryLimit":0,"onExhausted":"halt"}`, receiver.URL)))
	harness.Eventually(t, time.Minute, "the response", func() bool { return strings.Contains(ok(b.Get(t, hook)), marked("response")) })
	search()

	t.Log("every way to another queue")
	b.Configure(t, "existing", `{"retryDelay":3600000}`)
	ok(b.Post(t, "/api/v1/dlq/"+letters[0].ID+"/replay", `{"queue":"replayed"}`))
	ok(b.Post(t, "/api/v1/dlq/"+letters[1].ID+"/replay", `{"queue":"existing"}`))
	ok(b.Post(t, "/api/v1/dlq/redrive", `{"queue":"`+q+`","toQueue":"existing","limit":1}`))
	ok(b.Post(t, "/api/v1/dlq/redrive", `{"queue":"`+q+`","toQueue":"redriven"}`))
	require.Empty(t, b.DLQ(t, q, ""))
	for queue, status := range map[string]string{"replayed": "dlq", "redriven": "dlq", "existing": "failed"} {
		require.Equal(t, encrypts && queue != "existing", encryptsNow(t, b.Client, queue), queue)
		b.AckOK(t, "g", failing(next(queue), status, marked("another failure"))...)
	}
	url := func(queue string) string { return `"QueueUrl":"` + b.SQS + "/000000000000/" + queue + `"` }
	sqs("CreateQueue", `{"QueueName":"sqs-dead"}`)
	sqs("CreateQueue", mustJSON(t, members{"QueueName": "sqs", "Attributes": members{
		"SqsManagedSseEnabled": fmt.Sprint(encrypts), "VisibilityTimeout": "0",
		"RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:sqs-dead","maxReceiveCount":1}`,
	}}))
	sqs("SendMessage", `{`+url("sqs")+`,"MessageBody":"`+marked("SQS")+`"}`)
	harness.Eventually(t, time.Minute, "the dead letter", func() bool {
		sqs("ReceiveMessage", `{`+url("sqs")+`}`)
		return strings.Contains(sqs("ReceiveMessage", `{`+url("sqs-dead")+`}`), marked("SQS"))
	})
	search()
	slices.Sort(tables)
	return slices.Compact(tables)
}
