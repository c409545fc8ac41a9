package e2e_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestDeadLetterRow(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"retryLimit":1}`)
	r := b.Push(t, harness.Item{Queue: q, Partition: "p", TransactionID: "bad", Payload: map[string]any{"n": 7}})[0]
	for range 2 {
		p := b.Pop(t, q, "consumerGroup=g")
		ack := p.Messages[0].Ack("failed")
		ack.Error = "no such account"
		b.AckOK(t, "g", ack)
	}

	page := getObject(t, b, "/api/v1/dlq?queue="+q)
	requireKeys(t, page, "messages", "pagination", "total")
	require.Equal(t, map[string]any{"limit": 100.0, "offset": 0.0}, page["pagination"])
	require.InDelta(t, 1, page["total"], 0)
	row := page["messages"].([]any)[0].(map[string]any)
	requireKeys(t, row, "id", "transactionId", "partitionId", "queue", "partition", "consumerGroup", "errorMessage", "retryCount",
		"offset", "data", "producerSub", "createdAt", "failedAt")
	at, err := time.Parse(time.RFC3339, row["failedAt"].(string))
	require.NoError(t, err)
	require.WithinDuration(t, time.Now(), at, time.Minute)
	require.Equal(t, row["failedAt"], row["createdAt"])
	delete(row, "failedAt")
	delete(row, "createdAt")
	delete(row, "id")
	require.Equal(t, map[string]any{
		"transactionId": "bad", "partitionId": b.DB.PartitionID(t, q, "p"), "queue": q, "partition": "p", "consumerGroup": "g",
		"offset": 0.0, "errorMessage": "no such account", "retryCount": 1.0, "data": map[string]any{"n": 7.0}, "producerSub": nil,
	}, row)
	require.Equal(t, r.MessageID, harness.Value[string](t, b.DB, `SELECT message_id::text FROM queen.log_dlq WHERE partition_id = $1`,
		b.DB.PartitionID(t, q, "p")))
	require.JSONEq(t, `{"messages":[],"pagination":{"limit":100,"offset":0},"total":0}`, string(b.Get(t, "/api/v1/dlq?queue="+q+"-unknown").Body))
}

func TestDeadLetterReason(t *testing.T) {
	t.Parallel()
	named := func(m harness.Message, status, reason string) harness.Ack {
		a := m.Ack(status)
		a.Error = reason
		return a
	}
	cases := map[string]struct {
		acks func(p harness.Popped) []harness.Ack
		want string
	}{
		"the reason of the dead-lettered item": {func(p harness.Popped) []harness.Ack {
			return []harness.Ack{named(p.Messages[2], "dlq", "other"), named(p.Messages[1], "dlq", "own"), named(p.Messages[0], "completed", "ok")}
		}, "own"},
		"otherwise the first reason in the request": {func(p harness.Popped) []harness.Ack {
			return []harness.Ack{p.Messages[0].Ack("dlq"), named(p.Messages[1], "failed", "first"), named(p.Messages[2], "failed", "second")}
		}, "first"},
		"otherwise a default text": {func(p harness.Popped) []harness.Ack { return []harness.Ack{p.Messages[0].Ack("dlq")} }, "Retries exhausted"},
		"any text": {func(p harness.Popped) []harness.Ack {
			return []harness.Ack{named(p.Messages[0], "dlq", "zażółć \"quoted\" \\ \n\t<b>&")}
		}, "zażółć \"quoted\" \\ \n\t<b>&"},
		"the start of a long text": {func(p harness.Popped) []harness.Ack { return []harness.Ack{named(p.Messages[0], "dlq", repeat(50000))} }, repeat(50000)[:4096]},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q, p := leased(t, 3, "")
			b.AckOK(t, "", c.acks(p)...)
			rows := b.DLQ(t, q, "")
			require.Len(t, rows, 1)
			require.Equal(t, c.want, rows[0].ErrorMessage)
		})
	}
}

func TestErrorOfAPlainNackIsNotStored(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 1, `{"retryLimit":1}`)
	ack := p.Messages[0].Ack("failed")
	ack.Error = "first attempt"
	b.AckOK(t, "", ack)
	b.AckOK(t, "", b.Pop(t, q, "").Acks("failed")...)
	require.Equal(t, "Retries exhausted", b.DLQ(t, q, "")[0].ErrorMessage)
}

func TestLeaselessDeadLetterUsesTheHolder(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"dlq", "failed", "dlq expired"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q, p := leased(t, 2, `{"retryLimit":0}`)
			status, expired := strings.CutSuffix(name, " expired")
			if expired {
				b.DB.ExpireLeases(t, q)
			}
			ack := p.Messages[0].Ack(status)
			ack.LeaseID = ""
			require.Equal(t, result{success: true, released: true, dlq: true}, results(b.Ack(t, "", ack))[0])
			require.Len(t, b.DLQ(t, q, ""), 1)
			require.Equal(t, numbers(1, 2), b.Pop(t, q, "").Payloads())
		})
	}
}

func TestDeadLetterOfAGoneSegmentIsRejected(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, "")
	b.DB.Exec(t, `DELETE FROM queen.log_segments WHERE partition_id = $1`, p.PartitionID)
	r := b.AckOne(t, p.Messages[0].Ack("dlq"))
	require.False(t, r.Success)
	require.Equal(t, "dlq rejected", r.ErrorText())
	require.False(t, r.DLQ)
	require.Equal(t, int64(-1), b.DB.Committed(t, q, "p", harness.QueueMode))
	require.Empty(t, b.DLQ(t, q, ""))
}

func TestDeadLetterIsFiledOnceUnderRepeats(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, "")
	require.True(t, b.AckOne(t, p.Messages[0].Ack("dlq")).DLQ)
	require.False(t, b.AckOne(t, p.Messages[0].Ack("dlq")).Success)
	again := p.Messages[0].Ack("dlq")
	again.LeaseID = ""
	require.Equal(t, committedText, b.AckOne(t, again).ErrorText())
	require.Len(t, b.DLQ(t, q, ""), 1)
}
