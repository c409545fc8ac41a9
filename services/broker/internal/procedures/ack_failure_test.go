package procedures_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

// failing returns partition p of a new queue with the given options. Worker "w" holds its offsets 1 to 4.
func (b *bench) failing(queue, options string) uuid.UUID {
	b.t.Helper()
	pid := b.partitionOf(queue)
	b.configure(queue, options, false)
	b.cursorAt(pid, group, 0)
	b.leaseAgain(pid)
	return pid
}

// leaseAgain gives worker "w" the offsets up to 4, without regard to a wait.
func (b *bench) leaseAgain(pid uuid.UUID) {
	b.t.Helper()
	b.Exec(`UPDATE queen.log_consumers SET delivered_end = 4, worker_id = 'w', lease_expires_at = now() + interval '1 minute', batch_end = 4,
		attempt_offset = committed + 1, attempt_count = attempt_count + 1, retry_at = NULL WHERE partition_id = $1`, pid)
}

// ackID acknowledges one message.
func (b *bench) ackID(pid uuid.UUID, worker string, id uint64, status store.AckStatus, failure ...store.AckFailure) store.AckReport {
	b.t.Helper()
	out, err := b.store.AckItems(b.t.Context(), store.AckItems{
		CursorKey: store.CursorKey{PartitionID: pid, Group: group}, Worker: worker, Hashes: hashes(id), Statuses: statuses(status), Failures: failure,
	}, 0)
	require.NoError(b.t, err)
	return out
}

// failureState is what a cursor records about a wait or a halt.
type failureState struct {
	WaitMs   *int64
	Halted   *int64
	Error    *string
	Attempts *int
}

func (b *bench) failure(pid uuid.UUID) (f failureState) {
	b.t.Helper()
	b.One([]any{&f.WaitMs, &f.Halted, &f.Error, &f.Attempts}, `SELECT (1000 * extract(epoch FROM retry_at - failed_at))::bigint,
		halted_offset, last_error, failed_attempts FROM queen.log_consumers WHERE partition_id = $1`, pid)
	return f
}

func TestRetryDelayGrowsForTheSameMessageUpToTheCeiling(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.failing("q", `{"retryLimit": 9, "retryDelay": 2000, "retryBackoff": 3, "retryMaxDelay": 20000}`)
	for i, want := range []float64{2, 6, 18} {
		out := b.ackID(pid, "w", 1, failed, store.AckFailure{Error: "down"})
		require.InDelta(t, want, out.Delay.Seconds(), want/10+0.001)
		require.Equal(t, []any{true, false, "q", "p"}, []any{out.Released, out.Halted, out.Queue, out.Partition})
		require.Equal(t, failureState{WaitMs: ptr(out.Delay.Milliseconds()), Error: ptr("down"), Attempts: ptr(i + 1)}, b.failure(pid))
		b.leaseAgain(pid)
	}
	require.Equal(t, 20*time.Second, b.ackID(pid, "w", 1, failed).Delay)
	b.leaseAgain(pid)
	require.True(t, b.ackID(pid, "w", 1, ok).OK)
	require.InDelta(t, 2, b.ackID(pid, "w", 2, failed).Delay.Seconds(), 0.201, "the next message starts again")
	require.Equal(t, ptr(1), b.failure(pid).Attempts)
}

func TestRetryDelayHasJitterOnlyWithBackoffAndNeverOverflows(t *testing.T) {
	t.Parallel()
	b := setup(t)
	cases := map[string]struct {
		options          string
		retries          int
		lowest, highest  int
		differentAtLeast int
	}{
		"flat":   {`{"retryDelay": 5000, "retryBackoff": 1}`, 7, 5000, 5000, 1},
		"jitter": {`{"retryDelay": 5000, "retryBackoff": 2}`, 1, 9000, 11000, 50},
		"huge":   {`{"retryDelay": 2147483647, "retryBackoff": 1000000, "retryMaxDelay": 2147483647}`, 2147483647, 2147483647, 2147483647, 1},
		"zero":   {`{"retryDelay": 0, "retryBackoff": 10}`, 5000, 0, 0, 1},
	}
	for name, c := range cases {
		b.configure(name, c.options, false)
		var lowest, highest, different int
		b.One([]any{&lowest, &highest, &different}, `SELECT min(d), max(d), count(DISTINCT d)
			FROM (SELECT COALESCE(queen.log_retry_delay_v1(q, $2), 0) AS d FROM queen.queues AS q, generate_series(1, 200) WHERE q.name = $1) AS x`, name, c.retries)
		require.GreaterOrEqual(t, lowest, c.lowest, name)
		require.LessOrEqual(t, highest, c.highest, name)
		require.GreaterOrEqual(t, different, c.differentAtLeast, name)
	}
}

func TestWhichAcksMakeAPartitionWait(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const active = `{"retryDelay": 5000, "retryBackoff": 1, "retryMaxDelay": 6000}`
	week := store.AckFailure{Delay: 7 * 24 * time.Hour, HasDelay: true}
	cases := map[string]struct {
		options string
		status  store.AckStatus
		failure store.AckFailure
		want    time.Duration
	}{
		"no delay":             {`{"retryDelay": 0}`, failed, store.AckFailure{}, 0},
		"only the ack has one": {`{"retryDelay": 0}`, failed, week, week.Delay},
		"active":               {active, failed, store.AckFailure{}, 5 * time.Second},
		"above the ceiling":    {active, failed, week, week.Delay},
		"a delay of zero":      {active, failed, store.AckFailure{HasDelay: true}, 0},
		"retry":                {active, retry, store.AckFailure{}, 0},
		"retry with a delay":   {active, retry, week, week.Delay},
		"dlq":                  {active, dlq, store.AckFailure{}, 0},
		"no retry left":        {`{"retryDelay": 5000, "retryLimit": 0}`, failed, week, 0},
	}
	for name, c := range cases {
		pid := b.failing(name, c.options)
		require.Equal(t, c.want, b.ackID(pid, "w", 1, c.status, c.failure).Delay, name)
		require.Equal(t, c.want > 0, b.Count(`SELECT count(*) FROM queen.log_consumers WHERE partition_id = $1 AND retry_at > now()`, pid) == 1, name)
	}
}

func TestLastErrorIsBoundedAndStorable(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.failing("q", `{"retryDelay": 5000, "retryLimit": 9}`)
	longest := strings.Repeat("x", store.MaxLastErrorBytes)
	for sent, want := range map[string]string{"a\x00b\xff": "ab\uFFFD", longest: longest, longest[1:] + "é": longest[1:]} {
		b.ackID(pid, "w", 1, failed, store.AckFailure{Error: sent})
		require.Equal(t, &want, b.failure(pid).Error)
		b.leaseAgain(pid)
	}
}

func TestLateAcksDoNotPassAWaitingMessage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	cases := map[string]struct {
		options string
		status  store.AckStatus
	}{
		"delay":    {`{"retryDelay": 60000}`, failed},
		"no delay": {`{"retryDelay": 0}`, failed},
		"retry":    {`{}`, retry},
	}
	for name, c := range cases {
		pid := b.failing(name, c.options)
		require.True(t, b.ackID(pid, "w", 2, c.status).Released)
		waiting := b.failure(pid)

		require.Equal(t, "invalid or expired lease", b.ackID(pid, "w", 3, ok).Error)
		require.Equal(t, store.AckEffects{store.EffectUnapplied}, b.ackID(pid, "", 3, ok).Effects)
		require.Equal(t, store.AckEffects{store.EffectUnapplied}, b.ackID(pid, "", 3, failed).Effects)
		require.False(t, b.ackID(pid, "", 1, ok).WaitEnded)
		require.EqualValues(t, 1, b.state(pid, group).Committed, "an earlier message can be completed")
		require.Equal(t, waiting, b.failure(pid))

		require.Equal(t, name == "delay", b.ackID(pid, "", 2, ok).WaitEnded)
		require.Equal(t, failureState{}, b.failure(pid))
		require.EqualValues(t, 3, b.ackID(pid, "", 3, ok).Offset)
	}
}

func TestExhaustedMessageHaltsInsteadOfADeadLetterOrADrop(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for name, more := range map[string]string{"dlq": ``, "drop": `, "deadLetterQueue": false, "dlqAfterMaxRetries": false`} {
		pid := b.failing(name, `{"retryLimit": 1, "onExhausted": "halt"`+more+`}`)
		require.False(t, b.ackID(pid, "w", 2, failed).Halted, name)
		b.leaseAgain(pid)
		out := b.ackID(pid, "w", 2, failed, store.AckFailure{Error: "no"})
		require.Equal(t, []bool{true, true, false, false}, []bool{out.Halted, out.Released, out.DLQ, out.Dropped}, name)
		require.Equal(t, failureState{Halted: ptr(int64(2)), Error: ptr("no"), Attempts: ptr(2)}, b.failure(pid), name)
		require.Zero(t, b.state(pid, group).Committed, name)
	}
	pid := b.failing("explicit", `{"retryLimit": 0, "onExhausted": "halt"}`)
	require.True(t, b.ackID(pid, "w", 2, dlq).DLQ)
}

func TestNoAckPassesAHaltedOrGivenUpMessage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	halted, givenUp := b.failing("halted", `{"retryLimit": 0, "onExhausted": "halt"}`), b.partitionOf("given up")
	require.True(t, b.ackID(halted, "w", 2, failed).Halted)
	b.cursorAt(givenUp, group, 0)
	b.Exec(`UPDATE queen.log_consumers SET expired_offset = 2, given_up_offset = 2, delivered_end = 4 WHERE partition_id = $1`, givenUp)

	for pid, why := range map[uuid.UUID]string{halted: "partition halted", givenUp: "maxDeliveries reached"} {
		for _, id := range []uint64{2, 3} {
			for _, status := range statuses(ok, failed, retry, dlq) {
				require.Contains(t, b.ackID(pid, "", id, status).Error, why)
			}
			require.Contains(t, b.ackID(pid, "w", id, ok).Detail, why)
			require.Contains(t, b.resultOf(`SELECT queen.log_dlq_head_v1($1, $2, '', $3, NULL, 't', '1', 'e')`, pid, group, id)["error"], why)
		}
		for _, a := range []store.TxAck{{}, {Worker: "w"}, {Workers: []string{"w"}}} {
			a.PartitionID, a.Group, a.Hashes, a.Statuses = pid, group, hashes(3), statuses(ok)
			_, err := b.store.Transaction(t.Context(), store.Transaction{Tenant: store.DefaultTenant(), Acks: []store.TxAck{a}})
			require.ErrorContains(t, err, why)
		}
		at, err := b.ackAt(t.Context(), pid, group, "", 4, true, 4)
		require.NoError(t, err)
		multi, err := b.ackMulti(t.Context(), []store.AckRow{{PartitionID: pid, Group: group, End: 4, Count: 4}})
		require.NoError(t, err)
		require.False(t, at.OK || multi[0].OK)

		require.Zero(t, b.state(pid, group).Committed)
		require.EqualValues(t, 1, b.ackID(pid, "", 1, ok).Offset, "an earlier message can be completed")
		require.Contains(t, b.ackID(pid, "", 2, ok).Error, why)
	}
}

func TestTransactionCarriesTheDelayAndTheErrorOfAnAck(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.failing("q", `{}`)
	out, err := b.store.Transaction(t.Context(), store.Transaction{Tenant: store.DefaultTenant(), Acks: []store.TxAck{{
		PartitionID: pid, Group: group, Worker: "w", Hashes: hashes(1, 2, 3), Statuses: statuses(ok, failed, failed),
		Failures: []store.AckFailure{{}, {Delay: time.Minute, HasDelay: true}, {Error: "no\x00", Delay: time.Hour, HasDelay: true}},
	}}})
	require.NoError(t, err)
	require.Equal(t, time.Minute, out.Acks[0].Delay)
	require.Equal(t, failureState{WaitMs: ptr(int64(60000)), Error: ptr("no"), Attempts: ptr(1)}, b.failure(pid))
	require.EqualValues(t, 1, b.state(pid, group).Committed)
}
