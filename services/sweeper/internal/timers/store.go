package store

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// TimerGroup is the consumer group under which timers are dead-lettered.
const TimerGroup = "__timer__"

// TimersDue describes when the next timer is due and how many are due now.
type TimersDue struct {
	Now time.Time // the database clock
	// Next is the time until the next timer is due. It is negative if that timer is late, and nil
	// if there is none.
	Next   *time.Duration
	Due    int
	Capped bool          // more may be due
	Late   time.Duration // how late the earliest due timer is
}

// TimersDue returns when the next timer in the shards is due, and counts due timers up to limit
// (log_timers_due_v1).
func (s *Store) TimersDue(ctx context.Context, shards []int16, limit int) (TimersDue, error) {
	var result struct {
		Now       time.Time `json:"now"`
		NextInMs  *int64    `json:"nextInMs"`
		Due       int       `json:"due"`
		DueCapped bool      `json:"dueCapped"`
		LateMs    int64     `json:"lateMs"`
	}
	err := document(ctx, sqlcall.ForAll(s.db), "probe timers", &result, `SELECT queen.log_timers_due_v1($1, NULL, $2)`, shards, limit)
	due := TimersDue{Now: result.Now, Due: result.Due, Capped: result.DueCapped, Late: millis(result.LateMs)}
	if result.NextInMs != nil {
		next := millis(*result.NextInMs)
		due.Next = &next
	}
	return due, err
}

// TimerKey names a timer.
type TimerKey struct {
	Tenant uuid.UUID `json:"tenant"`
	Queue  string    `json:"queue"`
	Key    string    `json:"timerKey"`
}

// ClaimedTimer is a leased timer. Its payload is unchanged from when it was scheduled.
type ClaimedTimer struct {
	TimerKey
	Partition   string
	Txn         string
	MessageID   uuid.UUID
	Payload     []byte
	Headers     []byte // the text of the jsonb value, or nil
	PayloadZstd bool
	Encrypted   bool
	ProducerSub string // "" if the producer was not authenticated
	Attempts    int    // failures so far
	Late        time.Duration
	Token       uuid.UUID
	KeyID       string // set if Payload is an envelope that a broker wrote under this key
	Encrypts    bool   // the queue has encryptionEnabled, and this process has a key to encrypt with
}

// ClaimPart tells when to stop claiming: a claim with fewer than 1/ClaimPart of the requested rows
// has left little for the next one.
const ClaimPart = 4

// TimerClaim holds the limits of a claim.
type TimerClaim struct {
	Shards    []int16
	Lease     time.Duration
	Rows      int // at most
	PerTenant int // maximum rows per tenant and shard; 0 means no separate limit
}

// TimersClaim leases due timers and returns them in the order of delivery (log_timers_claim_v2).
//
// It finds partitions by their earliest due timers in the shards, and takes the first timers of each.
// It passes over a partition whose first timer is locked, claimed or in a backoff.
func (s *Store) TimersClaim(ctx context.Context, c TimerClaim) (claimed []ClaimedTimer, err error) {
	const call = `SELECT r_tenant, r_queue, r_timer_key, r_partition, r_txn, r_message_id, r_payload, r_payload_zstd, r_encrypted,
		COALESCE(r_producer_sub, ''), r_attempts, r_late_ms, r_token, COALESCE(r_key_id, ''), r_encrypts, r_headers
		FROM queen.log_timers_claim_v2($1, NULL, $2, $3, $4)`
	var perTenant *int
	if c.PerTenant > 0 {
		perTenant = &c.PerTenant
	}
	err = sqlcall.ForAll(s.db).Do(ctx, "claim timers", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, call, c.Shards, c.Lease.Milliseconds(), c.Rows, perTenant)
		if err != nil {
			return err
		}
		claimed, err = pgx.CollectRows(rows, scanClaim)
		return err
	})
	return claimed, err
}

func scanClaim(row pgx.CollectableRow) (t ClaimedTimer, err error) {
	var late int64
	err = row.Scan(&t.Tenant, &t.Queue, &t.Key, &t.Partition, &t.Txn, &t.MessageID, &t.Payload, &t.PayloadZstd, &t.Encrypted,
		&t.ProducerSub, &t.Attempts, &late, &t.Token, &t.KeyID, &t.Encrypts, &t.Headers)
	t.Late = millis(late)
	return t, err
}

// FireSegment is a segment of claimed timers to push to one partition. Keys and Tokens identify the
// timers in frame order.
type FireSegment struct {
	Tenant    uuid.UUID
	Queue     string
	Partition string
	Hashes    []byte // 16 bytes per frame
	Blob      []byte
	Keys      []string
	Tokens    []uuid.UUID
}

// FireVerdict is the result for the FireSegment at the same position.
//
// A segment that was not fired is stale, and none of it was written. One of its timers is no longer
// held, an earlier timer of its partition is not delivered yet, the partition stays locked, or a timer
// was briefly locked by another claim or request. Firing does not wait for such a timer
// and cannot release it. Call TimersFail without a backoff to release it; otherwise it waits until
// its lease expires.
type FireVerdict struct {
	Fired       bool
	PartitionID uuid.UUID
	BaseOffset  int64
	CreatedAt   time.Time
}

// TimersFire pushes the segments and deletes their timers in one transaction (log_timers_fire_v1),
// creating missing queues and partitions. Each segment must be for a different partition. After an
// error nothing was written, unless Ambiguous reports otherwise.
func (s *Store) TimersFire(ctx context.Context, segs []FireSegment) ([]FireVerdict, error) {
	c := fireArguments(segs)
	var result []struct {
		Result      string    `json:"result"`
		PartitionID uuid.UUID `json:"partitionId"`
		BaseOffset  int64     `json:"baseOffset"`
		CreatedAt   time.Time `json:"createdAt"`
	}
	err := document(ctx, sqlcall.ForAll(s.db), "fire timers", &result, `SELECT queen.log_timers_fire_v1($1, $2, $3, $4, $5, $6, $7, $8, $9)`,
		c.tenants, c.queues, c.partitions, c.counts, c.hashes, c.blobs, c.keys, c.segments, c.tokens)
	if err != nil {
		return nil, err
	}
	if len(result) != len(segs) {
		return nil, fmt.Errorf("fire timers: %w: %d results for %d segments", sqlcall.ErrUnreadable, len(result), len(segs))
	}
	results := make([]FireVerdict, len(segs))
	for i, a := range result {
		results[i] = FireVerdict{Fired: a.Result == "fired", PartitionID: a.PartitionID, BaseOffset: a.BaseOffset, CreatedAt: a.CreatedAt}
	}
	return results, nil
}

// fireColumns holds segments as the array arguments of log_timers_fire_v1.
type fireColumns struct {
	tenants            []uuid.UUID
	queues, partitions []string
	counts             []int32
	hashes, blobs      [][]byte
	keys               []string
	segments           []int32 // the 1-based segment of each key
	tokens             []uuid.UUID
}

func fireArguments(segs []FireSegment) fireColumns {
	var c fireColumns
	for i := range segs {
		s := &segs[i]
		c.tenants, c.queues, c.partitions = append(c.tenants, s.Tenant), append(c.queues, s.Queue), append(c.partitions, s.Partition)
		c.counts = append(c.counts, int32(len(s.Keys)))
		c.hashes, c.blobs = append(c.hashes, s.Hashes), append(c.blobs, s.Blob)
		c.keys, c.tokens = append(c.keys, s.Keys...), append(c.tokens, s.Tokens...)
		for range s.Keys {
			c.segments = append(c.segments, int32(i+1))
		}
	}
	return c
}

// HeldTimer names a timer and the token under which it was claimed.
type HeldTimer struct {
	TimerKey
	Token uuid.UUID
}

// TimerFailure describes how to handle timers that could not be fired.
type TimerFailure struct {
	Backoff     time.Duration
	Error       string
	Transient   bool // does not count as an attempt
	MaxAttempts int
}

// TimersFailed is the result of TimersFail.
type TimersFailed struct {
	Failed    int // timers that were still held
	Exhausted []ExhaustedTimer
}

// ExhaustedTimer has used up its attempts and is to be dead-lettered.
type ExhaustedTimer struct {
	TimerKey
	Attempts int `json:"attempts"`
}

// TimersFail releases claimed timers, which become visible again after a backoff
// (log_timers_fail_v1). Timers that the caller no longer holds are skipped.
func (s *Store) TimersFail(ctx context.Context, timers []HeldTimer, f TimerFailure) (TimersFailed, error) {
	tenants, queues, keys := make([]uuid.UUID, len(timers)), make([]string, len(timers)), make([]string, len(timers))
	tokens := make([]uuid.UUID, len(timers))
	for i, t := range timers {
		tenants[i], queues[i], keys[i], tokens[i] = t.Tenant, t.Queue, t.Key, t.Token
	}
	var out TimersFailed
	err := document(ctx, sqlcall.ForAll(s.db), "give timers back", &out, `SELECT queen.log_timers_fail_v1($1, $2, $3, $4, $5, $6, $7, $8)`,
		tenants, queues, keys, tokens, f.Backoff.Milliseconds(), storable(f.Error), !f.Transient, f.MaxAttempts)
	return out, err
}

// TimersResume ends the leases and backoffs that end within the given time, whichever sweeper holds
// them (log_timers_resume_v1). Timers that have used an attempt are left as they are.
func (s *Store) TimersResume(ctx context.Context, within time.Duration) error {
	return sqlcall.ForAll(s.db).Do(ctx, "resume timers", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `SELECT queen.log_timers_resume_v1($1)`, within.Milliseconds())
		return err
	})
}

// TimerLetter is a timer to be dead-lettered.
type TimerLetter struct {
	TimerKey
	Payload []byte // the decoded payload; stored as {"$raw": base64} if jsonb rejects it
	Error   string
	KeyID   string // set if Payload is an envelope under this key
}

// TimersDeadLetter dead-letters unclaimed timers that have failed at least minAttempts times
// (log_timers_dlq_v1). A payload that is not JSON, or that jsonb rejects, is stored in a form that
// DecodeSnapshot reverses (invariant dead-letters-accept-any-payload).
func (s *Store) TimersDeadLetter(ctx context.Context, timers []TimerLetter, minAttempts int) (archived, skipped int, err error) {
	payloads := make([]string, len(timers))
	for i := range timers {
		payloads[i] = string(timers[i].snapshot())
	}
	archived, skipped, err = s.timersDeadLetter(ctx, timers, payloads, minAttempts)
	switch {
	case !rejectedByJSONB(err):
		return archived, skipped, err
	case len(timers) == 1:
		return s.timersDeadLetter(ctx, timers, []string{string(rawForm(timers[0].Payload))}, minAttempts)
	}
	archived, skipped = 0, 0
	for i := range timers { // the error does not say which payload was rejected
		a, s, err := s.TimersDeadLetter(ctx, timers[i:i+1], minAttempts)
		if err != nil {
			return archived, skipped, err
		}
		archived, skipped = archived+a, skipped+s
	}
	return archived, skipped, nil
}

func (s *Store) timersDeadLetter(ctx context.Context, timers []TimerLetter, payloads []string, minAttempts int) (archived, skipped int, err error) {
	tenants, queues, keys := make([]uuid.UUID, len(timers)), make([]string, len(timers)), make([]string, len(timers))
	texts, keyIDs := make([]string, len(timers)), make([]string, len(timers))
	for i, l := range timers {
		tenants[i], queues[i], keys[i], texts[i], keyIDs[i] = l.Tenant, l.Queue, l.Key, storable(l.Error), l.KeyID
	}
	var result struct{ Archived, Skipped int }
	err = document(ctx, sqlcall.ForAll(s.db), "dead-letter timers", &result, `SELECT queen.log_timers_dlq_v1($1, $2, $3, $4::TEXT[]::JSONB[], $5, $6, NULL, $7)`,
		tenants, queues, keys, payloads, texts, minAttempts, keyIDs)
	return result.Archived, result.Skipped, err
}

// snapshot returns the payload, wrapped as {"$raw": base64} if jsonb is known to reject it.
func (l *TimerLetter) snapshot() []byte {
	if wire.CheckPayload(l.Payload) != nil || isRawForm(l.Payload) || !fitsJSONB(l.Payload) {
		return rawForm(l.Payload)
	}
	return l.Payload
}
