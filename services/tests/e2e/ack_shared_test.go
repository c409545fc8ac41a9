package e2e_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func startCountingAcks(t *testing.T, env ...string) *harness.Installation {
	t.Helper()
	return harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: env})
}

// ackTransactions returns how many transactions f causes for acks and dead letters, including reads.
// Each of these statements is a transaction.
func ackTransactions(s *harness.Installation, f func()) int {
	statements := []string{"queen.log_ack", "queen.log_dlq", "queen.log_cursor", "queen.log_segment_at", "_span_"}
	before := s.Proxy.Count(statements...)
	f()
	return s.Proxy.Count(statements...) - before
}

func popPartitions(t *testing.T, s *harness.Installation, group string, n int) harness.Popped {
	t.Helper()
	p := s.Pop(t, "q", "batch=5000&partitions=1000&leaseSeconds=600&consumerGroup="+group)
	require.Len(t, p.Partitions(), n)
	return p
}

func countInGroup(t *testing.T, s *harness.Installation, table, group, condition string) int {
	t.Helper()
	return harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.`+table+` WHERE consumer_group = $1 AND `+condition, group)
}

func TestFailingManyPartitionsTakesFewTransactions(t *testing.T) {
	t.Parallel()
	s := startCountingAcks(t)
	many := longtest.Pick(260, 1000)
	pushSpread(t, s.Broker, "q", many, 2)
	const passed = "committed = 0 AND worker_id IS NULL"
	for _, c := range []struct {
		group, options, status, cursor string
		transactions, dead             int
	}{
		{"failed", `{}`, "failed", "committed = -1 AND batch_retry_count = 1 AND worker_id IS NULL", 4, 0},
		{"retry", `{}`, "retry", "committed = -1 AND batch_retry_count = 0 AND worker_id IS NULL", 4, 0},
		{"partly", `{}`, "completed", "committed = 0 AND worker_id IS NOT NULL", 4, 0},
		{"halted", `{"retryLimit":0,"onExhausted":"halt"}`, "failed", "halted_offset = 0 AND last_error = partition_id::text", 4, 0},
		{"exhausted", `{"retryLimit":0,"onExhausted":"dlq"}`, "failed", passed, 12, many},
		{"transaction", `{}`, "dlq", passed, 6, many},
		{"old", `{}`, "dlq", passed, 20, many},
	} {
		s.Configure(t, "q", c.options)
		if c.group == "old" {
			s.DB.Exec(t, `WITH purged AS (DELETE FROM queen.log_txns) UPDATE queen.log_partitions SET txns_start = 2`)
		}
		var acks []harness.Ack
		var tx harness.Transaction
		for _, m := range popPartitions(t, s, c.group, many).Messages {
			if ack := m.Ack(c.status); m.Offset == 0 {
				ack.Error, ack.ConsumerGroup = m.PartitionID, c.group
				acks, tx.Operations = append(acks, ack), append(tx.Operations, harness.AckOp(ack))
			}
		}
		n := ackTransactions(s, func() {
			if c.group == "transaction" {
				s.Commit(t, tx)
			} else {
				s.AckOK(t, c.group, acks...)
			}
		})
		t.Logf("%s: %d transactions", c.group, n)
		require.Positive(t, n)
		require.LessOrEqual(t, n, c.transactions+8, "%s; completed acks may be tried as whole batches first", c.group)
		require.Equal(t, many, countInGroup(t, s, "log_consumers", c.group, c.cursor), c.group)
		require.Equal(t, c.dead, countInGroup(t, s, "log_dlq", c.group, "payload = '0' AND error = partition_id::text"), c.group)
	}
}

func TestALockedOrBadPartitionDoesNotFailTheOtherAcks(t *testing.T) {
	t.Parallel()
	s := startCountingAcks(t)
	pushSpread(t, s.Broker, "q", 100, 1)
	acks := popPartitions(t, s, "g", 100).Acks("dlq")
	acks[10].Status, acks[20].Error, acks[30].LeaseID = "failed", "bad", "another"
	s.DB.Exec(t, `ALTER TABLE queen.log_consumers ADD CONSTRAINT bad_cursor CHECK (batch_retry_count = 0)`)
	s.DB.Exec(t, `ALTER TABLE queen.log_dlq ADD CONSTRAINT bad_letter CHECK (error <> 'bad')`)
	s.DB.Exec(t, `UPDATE queen.log_segments SET blob = 'damaged' WHERE partition_id = $1`, acks[40].PartitionID)
	unlock := keepOpen(t, s.DB, `SELECT 1 FROM queen.log_consumers WHERE partition_id IN ($1, $2) FOR UPDATE`, acks[0].PartitionID, acks[50].PartitionID)

	var results []harness.AckResult
	var request errgroup.Group
	request.Go(func() (err error) {
		results, err = s.TryAck(t.Context(), "g", acks...)
		return err
	})
	harness.Eventually(t, 20*time.Second, "the others are stored while two cursors are locked", func() bool {
		return countInGroup(t, s, "log_dlq", "g", "TRUE") == 94
	})
	unlock()
	require.NoError(t, request.Wait())
	failures := map[int]string{10: "bad_cursor", 20: "bad_letter", 30: "invalid or expired lease", 40: "dlq rejected"}
	for i, r := range results {
		require.Contains(t, r.ErrorText(), failures[i])
		require.Equal(t, failures[i] == "", r.Success && r.DLQ && r.LeaseReleased, "%d: %s", i, r.ErrorText())
	}
	require.Equal(t, 96, countInGroup(t, s, "log_consumers", "g", "committed = 0"))
}

func TestALongSearchStaysOutOfSharedAcks(t *testing.T) {
	t.Parallel()
	s := startCountingAcks(t)
	pushSpread(t, s.Broker, "q", 3, 300)
	s.AckOK(t, "g", popPartitions(t, s, "g", 3).Acks("completed")...)
	pushSpread(t, s.Broker, "q", 3, 1)
	acks := popPartitions(t, s, "g", 3).Acks("failed")
	acks[1].TransactionID, acks[2].Offset = "never pushed", new(int64(300))
	results := s.Ack(t, "g", acks...)
	require.True(t, results[0].LeaseReleased && results[2].LeaseReleased)
	require.Contains(t, results[1].ErrorText(), "unresolvable")
	require.Equal(t, 1, s.Proxy.Count("log_ack_by_hash"))
}

// It runs alone, because the large payloads must be stored and then repeated within the deadline of an ack.
func TestSharedDeadLettersKeepTheirContent(t *testing.T) {
	s := startCountingAcks(t, "QUEEN_ENCRYPTION_KEY="+strings.Repeat("5a", 32))
	large := `"` + strings.Repeat("x", 4<<20) + `"`
	payloads := []string{`null`, `"\u0000"`, `1e999999`, `{"$raw":"aGk="}`, strings.Repeat("9", 140_000), large, `1`}
	for i, payload := range payloads {
		s.PushQueued(t, harness.Item{Queue: "q", Partition: fmt.Sprint("p", i), Payload: json.RawMessage(payload), Headers: map[string]string{"h": "v"}})
	}
	for _, group := range []string{"plain", "encrypted"} {
		s.Configure(t, "q", fmt.Sprintf(`{"encryptionEnabled":%t}`, group == "encrypted"))
		acks := popPartitions(t, s, group, len(payloads)).Acks("dlq")
		lost := s.Proxy.DropResponse("log_dlq_shared")
		s.AckOK(t, group, acks...)
		<-lost
		require.Equal(t, len(payloads), countInGroup(t, s, "log_dlq", group, "(key_id IS NULL) = (consumer_group = 'plain')"))
		s.Post(t, "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":"q","toQueue":%q}`, group))
		for i, payload := range payloads {
			p := s.PopPartition(t, group, fmt.Sprint("p", i), "")
			require.Equal(t, []string{payload}, p.Payloads())
			require.JSONEq(t, `{"h":"v"}`, string(p.Messages[0].Headers))
		}
	}
}
