package e2e_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestASkipDeadLettersTheHead(t *testing.T) {
	t.Parallel()
	const afterFailure = "Skipped by an operator after: no stock"
	for name, c := range map[string]struct {
		options, reason string
		prepare         func(o operator)
	}{
		"halted":  {haltAtOnce, afterFailure, func(o operator) { o.fail("p") }},
		"waiting": {`{"retryDelay":200000}`, afterFailure, func(o operator) { o.fail("p") }},
		"pending": {`{}`, "Skipped by an operator", func(o operator) { o.b.PopPartition(o.t, o.queue, "other", o.query("")) }},
		"leased":  {`{}`, "Skipped by an operator", func(o operator) { o.b.PopPartition(o.t, o.queue, "p", o.query("batch=2")) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, c.options)
			o.b.PushEach(t, o.queue, "other", 1)
			ids := o.b.PushTogether(t, o.queue, "p", 2)
			c.prepare(o)
			require.Contains(t, o.want(http.StatusConflict, "p", "skip", `{"offset":1}`)["error"], "the head is at offset 0")
			require.Equal(t, object{"partitionName": "p", "offset": 0.0, "deadLettered": true},
				part(o.do("p", "skip", `{"offset":0}`), "partitionName", "offset", "deadLettered"))
			o.want(http.StatusConflict, "p", "skip", `{"offset":0}`)

			dead := o.b.DLQ(t, o.queue, "")
			require.Len(t, dead, 1)
			require.Equal(t, []string{ids[0], c.reason}, []string{dead[0].TransactionID, dead[0].ErrorMessage})
			require.Empty(t, o.states(""))
			rest := o.b.PopPartition(t, o.queue, "p", o.query("batch=10"))
			require.Equal(t, ids[1:], rest.IDs())
			o.b.AckOK(t, o.group, rest.Acks("completed")...)
			require.Contains(t, o.want(http.StatusConflict, "p", "skip", "")["error"], "nothing to skip")
		})
	}
}

func TestASkipKeepsAPause(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.do("p", "pause", "")
	ids := o.b.PushEach(t, o.queue, "p", 2)
	o.do("p", "skip", "")
	o.requireNothing()
	o.do("p", "resume", "")
	require.Equal(t, ids[1], o.next().TransactionID)
}

func TestASkipPassesAMessageThatRetentionDeleted(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	ids := o.b.PushEach(t, o.queue, "p", 2)
	o.fail("p")
	o.b.DB.Exec(t, `SELECT queen.log_retention_step_v1($1, 'infinity', NULL, 1)`, o.b.DB.PartitionID(t, o.queue, "p"))
	o.requireNothing()
	_, rows := o.stuck("")
	require.Equal(t, object{"state": "halted", "offset": 0.0, "transactionId": nil}, part(rows[0], "state", "offset", "transactionId"))

	require.Equal(t, false, o.do("p", "skip", "")["deadLettered"])
	require.Empty(t, o.b.DLQ(t, o.queue, ""))
	require.Equal(t, ids[1], o.next().TransactionID)
}

func TestAConflatingGroupCountsPartitionsAndSkipsTheNewestMessage(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.b.PushEach(t, o.queue, "leased", 2)
	require.Len(t, o.b.Pop(t, o.queue, o.query("conflation=true")).Messages, 1)
	ids := o.b.PushEach(t, o.queue, "p", 3)
	require.Equal(t, object{"conflation": true, "pending": 5.0, "effectivePending": 2.0, "effectiveReady": 1.0},
		o.depth("conflation", "pending", "effectivePending", "effectiveReady"))
	require.Equal(t, true, groupsOf(t, o.b, o.queue)[0]["conflation"])
	require.Equal(t, true, getObject(t, o.b, groupPath(o.group))[o.queue].(object)["conflation"])

	require.Equal(t, 2.0, o.do("p", "skip", "")["offset"])
	require.Equal(t, ids[2], o.b.DLQ(t, o.queue, "")[0].TransactionID)
	ids = o.b.PushEach(t, o.queue, "p", 3) // now the group has a cursor
	require.Equal(t, 5.0, o.do("p", "skip", "")["offset"])
	require.Equal(t, ids[2], o.b.DLQ(t, o.queue, "")[0].TransactionID)
	require.Empty(t, o.b.PopPartition(t, o.queue, "p", o.query("")).Messages)
}

func TestASkippedMessageStaysEncrypted(t *testing.T) {
	t.Parallel()
	o := operator{t, harness.Start(t, "QUEEN_ENCRYPTION_KEY="+strings.Repeat("ab", 32)), "secrets", "g"}
	o.b.Configure(t, o.queue, `{"retryLimit":0,"onExhausted":"halt","encryptionEnabled":true}`)
	o.b.PushQueued(t, harness.Item{Queue: o.queue, Partition: "p", TransactionID: "t", Payload: "card number"})
	o.fail("p")
	_, rows := o.stuck("")
	require.Equal(t, "t", rows[0]["transactionId"])
	o.do("p", "skip", "")
	require.JSONEq(t, `"card number"`, string(o.b.DLQ(t, o.queue, "")[0].Data))
	require.NotContains(t, harness.Value[string](t, o.b.DB, `SELECT payload::TEXT FROM queen.log_dlq`), "card number")
}
