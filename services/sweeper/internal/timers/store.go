package timers

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/worker/giveway"
)

// Database makes the database calls of a Sweeper. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

// Due describes when the next timer is due and how many are due now.
type Due struct {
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
func (d Database) TimersDue(ctx context.Context, shards []int16, limit int) (Due, error) {
	var result struct {
		Now       time.Time `json:"now"`
		NextInMs  *int64    `json:"nextInMs"`
		Due       int       `json:"due"`
		DueCapped bool      `json:"dueCapped"`
		LateMs    int64     `json:"lateMs"`
	}
	err := sqlcall.ForAll(d.DB).Decode(ctx, "probe timers", &result, `SELECT queen.log_timers_due_v1($1, NULL, $2)`, shards, limit)
	due := Due{Now: result.Now, Due: result.Due, Capped: result.DueCapped, Late: millis(result.LateMs)}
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
func (d Database) TimersClaim(ctx context.Context, c TimerClaim) ([]ClaimedTimer, error) {
	const call = `SELECT r_tenant, r_queue, r_timer_key, r_partition, r_txn, r_message_id, r_payload, r_payload_zstd, r_encrypted,
		COALESCE(r_producer_sub, ''), r_attempts, r_late_ms, r_token, COALESCE(r_key_id, ''), r_encrypts, r_headers
		FROM queen.log_timers_claim_v2($1, NULL, $2, $3, $4)`
	var perTenant *int
	if c.PerTenant > 0 {
		perTenant = &c.PerTenant
	}
	return sqlcall.Collect(ctx, sqlcall.ForAll(d.DB), scanClaim, "claim timers", call, c.Shards, c.Lease.Milliseconds(), c.Rows, perTenant)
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

// FireResult is the result for the FireSegment at the same position.
//
// A segment that was not fired is stale, and none of it was written. One of its timers is no longer
// held, an earlier timer of its partition is not delivered yet, the partition stays locked, or a timer
// was briefly locked by another claim or request. Firing does not wait for such a timer
// and cannot release it. Call TimersFail without a backoff to release it; otherwise it waits until
// its lease expires.
type FireResult struct {
	Fired       bool
	PartitionID uuid.UUID
	BaseOffset  int64
	CreatedAt   time.Time
}

// TimersFire pushes the segments and deletes their timers in one transaction (log_timers_fire_v1),
// creating missing queues and partitions. Each segment must be for a different partition. After an
// error nothing was written, unless Ambiguous reports otherwise.
func (d Database) TimersFire(ctx context.Context, segs []FireSegment) ([]FireResult, error) {
	c := fireArguments(segs)
	var result []struct {
		Result      string    `json:"result"`
		PartitionID uuid.UUID `json:"partitionId"`
		BaseOffset  int64     `json:"baseOffset"`
		CreatedAt   time.Time `json:"createdAt"`
	}
	err := sqlcall.ForAll(d.DB).Decode(ctx, "fire timers", &result, `SELECT queen.log_timers_fire_v1($1, $2, $3, $4, $5, $6, $7, $8, $9)`,
		c.tenants, c.queues, c.partitions, c.counts, c.hashes, c.blobs, c.keys, c.segments, c.tokens)
	if err != nil {
		return nil, err
	}
	if len(result) != len(segs) {
		return nil, fmt.Errorf("fire timers: %w: %d results for %d segments", sqlcall.ErrUnreadable, len(result), len(segs))
	}
	results := make([]FireResult, len(segs))
	for i, a := range result {
		results[i] = FireResult{Fired: a.Result == "fired", PartitionID: a.PartitionID, BaseOffset: a.BaseOffset, CreatedAt: a.CreatedAt}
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

// Failed is the result of TimersFail.
type Failed struct {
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
func (d Database) TimersFail(ctx context.Context, timers []HeldTimer, f TimerFailure) (Failed, error) {
	tenants, queues, keys := make([]uuid.UUID, len(timers)), make([]string, len(timers)), make([]string, len(timers))
	tokens := make([]uuid.UUID, len(timers))
	for i, t := range timers {
		tenants[i], queues[i], keys[i], tokens[i] = t.Tenant, t.Queue, t.Key, t.Token
	}
	var out Failed
	err := sqlcall.ForAll(d.DB).Decode(ctx, "give timers back", &out, `SELECT queen.log_timers_fail_v1($1, $2, $3, $4, $5, $6, $7, $8)`,
		tenants, queues, keys, tokens, f.Backoff.Milliseconds(), store.Storable(f.Error), !f.Transient, f.MaxAttempts)
	return out, err
}

// TimersResume ends the leases and backoffs that end within the given time, whichever sweeper holds
// them (log_timers_resume_v1). Timers that have used an attempt are left as they are.
func (d Database) TimersResume(ctx context.Context, within time.Duration) error {
	return sqlcall.ForAll(d.DB).Row(ctx, "resume timers", `SELECT FROM queen.log_timers_resume_v1($1)`, []any{within.Milliseconds()})
}

// TimerLetter is a timer to be dead-lettered.
type TimerLetter struct {
	TimerKey
	Payload []byte // the decoded payload; stored as {"$raw": base64} if jsonb rejects it
	Error   string
	KeyID   string // set if Payload is an envelope under this key
}

// TimerDeadLetter dead-letters a timer with any payload (log_timers_dlq_v1). It returns false if the timer
// is gone or claimed, or has failed fewer than minAttempts times.
func (d Database) TimerDeadLetter(ctx context.Context, l TimerLetter, minAttempts int) (archived bool, err error) {
	const call = `SELECT (queen.log_timers_dlq_v1(ARRAY[$1::UUID], ARRAY[$2], ARRAY[$3], ARRAY[$4::TEXT::JSONB], ARRAY[$5], $6, NULL, ARRAY[$7])
		->> 'archived')::INT > 0`
	err = store.WriteSnapshot(l.Payload, func(snapshot []byte) error {
		return sqlcall.ForAll(d.DB).Row(ctx, "dead-letter timers", call,
			[]any{l.Tenant, l.Queue, l.Key, string(snapshot), store.Storable(l.Error), minAttempts, l.KeyID}, &archived)
	})
	return archived, err
}

// anotherProgram recognises brokers by their statements too, because a URL can give all services one
// application name.
const anotherProgram = `(a.application_name <> current_setting('application_name') OR a.query ~ 'queen\.log_(push_multi|pop|ack|transaction)')`

// OthersAtWork reports whether a broker, or a session with a different application name, is running a
// statement in the database. A role that cannot see other roles' sessions considers only its own.
func (d Database) OthersAtWork(ctx context.Context) (busy bool, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "look for others at work", giveway.Query(anotherProgram), nil, &busy)
	return busy, err
}

// FireEnabled reports whether the operator's switch lets timers fire. It is on unless it is stored as off.
func (d Database) FireEnabled(ctx context.Context) (bool, error) {
	recorded, err := store.New(d.DB).Flags(ctx, store.FlagTimersFire)
	enabled, ok := recorded[store.FlagTimersFire]
	return enabled || !ok, err
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
