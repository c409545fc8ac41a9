package procedures_test

import (
	"testing"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

const group = "g"

// hashAck is the result of an ack by hash in a form for tables.
type hashAck struct {
	OK, Released, Dropped, DLQ bool
	Error, Worker              string
	Code                       wire.AckCode
	Acked, Offset              int64
	Noop, Stale, Unresolved    []int            // the positions of the items with these effects
	Rest                       store.AckOutcome // the fields that are not above
}

func hashAckOf(r store.AckReport) hashAck {
	positions := map[store.AckEffect][]int{}
	for i, effect := range r.Effects {
		positions[effect] = append(positions[effect], i)
	}
	rest := r.AckOutcome
	rest.OK, rest.Released, rest.Dropped, rest.DLQ, rest.Error, rest.Worker, rest.Code, rest.Acked, rest.Offset = false, false, false, false, "", "", "", 0, 0
	return hashAck{
		r.OK, r.Released, r.Dropped, r.DLQ, r.Error, r.Worker, r.Code, r.Acked, r.Offset,
		positions[store.EffectNoop], positions[store.EffectStale], positions[store.EffectUnresolved], rest,
	}
}

// ackState is a row of log_consumers without its times.
type ackState struct {
	Committed     int64
	BatchEnd      *int64
	Worker        *string
	Retries       int
	AttemptOffset *int64
	Attempts      int
	Consumed      int64
}

func (b *bench) state(pid uuid.UUID, group string) ackState {
	b.t.Helper()
	var c ackState
	b.One([]any{&c.Committed, &c.BatchEnd, &c.Worker, &c.Retries, &c.AttemptOffset, &c.Attempts, &c.Consumed},
		`SELECT committed, batch_end, worker_id, batch_retry_count, attempt_offset, attempt_count, total_consumed
		FROM queen.log_consumers WHERE partition_id = $1 AND consumer_group = $2`, pid, group)
	return c
}

// cursorAt creates a cursor without a lease.
func (b *bench) cursorAt(pid uuid.UUID, group string, committed int64) {
	b.t.Helper()
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed) VALUES ($1, $2, $3)`, pid, group, committed)
}

// leased creates a cursor on which worker holds the batch (committed, end] for a minute. The batch
// is on its second attempt, its first message has used one retry, and ten messages were consumed
// before.
func (b *bench) leased(pid uuid.UUID, group, worker string, committed, end int64) {
	b.t.Helper()
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, batch_end, delivered_end, worker_id, lease_acquired_at,
			lease_expires_at, batch_retry_count, attempt_offset, attempt_count, total_consumed)
		VALUES ($1, $2, $3::bigint, $4, $4, $5, now(), now() + interval '1 minute', 1, $3::bigint + 1, 2, 10)`, pid, group, committed, end, worker)
}

func (b *bench) expireLease(pid uuid.UUID, group string) {
	b.t.Helper()
	b.Exec(`UPDATE queen.log_consumers SET lease_expires_at = now() - interval '1 second' WHERE partition_id = $1 AND consumer_group = $2`, pid, group)
}

// partition stores the ids 0 to 7 at the offsets of the same numbers, in segments of
// different lengths, as partition p of queue q.
func (b *bench) partition() uuid.UUID {
	b.t.Helper()
	return b.partitionOf("q")
}

func (b *bench) partitionOf(queue string) uuid.UUID {
	b.t.Helper()
	v := b.Queued(segment(queue, "p", 0, 1))
	b.Queued(segment(queue, "p", 2))
	b.Queued(segment(queue, "p", 3, 4, 5))
	b.Queued(segment(queue, "p", 6, 7))
	return v.PartitionID
}

// in returns a bench on the same database for a subtest.
func (b *bench) in(t *testing.T) *bench { return benchOn(t, b.db) }

func hashes(ids ...uint64) [][16]byte {
	out := make([][16]byte, len(ids))
	for i, id := range ids {
		out[i] = [16]byte(hash(id))
	}
	return out
}

func statuses(s ...store.AckStatus) []store.AckStatus { return s }

func ptr[T any](v T) *T { return &v }

const (
	ok     = store.AckCompleted
	failed = store.AckFailed
	retry  = store.AckRetry
	dlq    = store.AckDLQ
)

// held and free return the expected cursor after leased(pid, group, "w", 0, 4), with the lease
// still held and released respectively.
func held(committed, consumed int64, retries int) ackState {
	return ackState{committed, ptr(int64(4)), ptr("w"), retries, ptr(int64(1)), 2, consumed}
}

func free(committed, consumed int64, retries int) ackState {
	return ackState{committed, nil, nil, retries, ptr(int64(1)), 2, consumed}
}

func finished(committed, consumed int64) ackState {
	return ackState{Committed: committed, Consumed: consumed}
}

// codes has the codes of the most common rejections.
var codes = map[string]wire.AckCode{
	"consumer not found": "consumer_not_found", "partition not found": "consumer_not_found",
	"invalid or expired lease": "lease_lost", "no leased batch": "not_leased",
}
