package produce

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// MaxStagedBytes is the largest payload that sweepers move from the staging table.
const MaxStagedBytes = 16 << 20

// heldDelayText is the error text of a delayed item during push maintenance.
const heldDelayText = "push maintenance is on and the disk spool takes no delayed item: it was not stored"

// Stager stores delayed items in the staging table of queen.send, from where a sweeper moves them when they are due.
type Stager struct {
	DB       *pgdb.DB
	Store    *store.Store
	Reader   *segment.Reader
	Dedup    *dedup.Cache
	Settings *queues.Settings
	Held     func() bool // reports whether push maintenance is on
}

// checkDelayed rejects a request with a delayed item that no sweeper could move.
func checkDelayed(items []wire.PushItem, delays []wire.Delay) error {
	for _, d := range delays {
		if n := len(items[d.Item].Payload); n > MaxStagedBytes {
			return &wire.RejectionError{Code: wire.CodePayloadTooLarge, Detail: fmt.Sprintf(
				"items[%d]: the payload has %d bytes, and a delayed item may have %d; nothing was stored", d.Item, n, MaxStagedBytes)}
		}
	}
	return nil
}

// stage stores the delayed items in one transaction, gives them their results, and returns the database's
// error. Like every push, it is not interrupted by a client that disconnects.
func (r *pushRequest) stage(ctx context.Context, deadline time.Time) error {
	if r.Stager.Held() {
		r.outage = true
		for _, d := range r.delays {
			r.results[d.Item].Status, r.results[d.Item].Error = wire.StatusFailed, heldDelayText
		}
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	var repeats []delayedRepeat
	err := dbcall.WhileLocked(ctx, deadline, func(time.Duration) error {
		release, err := r.Admission.Acquire(ctx, limits.ClassDelayed)
		if err != nil {
			return err
		}
		defer release()
		return dbcall.Retry(ctx, deadline, func(ctx context.Context) (err error) {
			if repeats, err = r.submitDelayed(ctx, false); sqlcall.MustEncrypt(err) {
				repeats, err = r.submitDelayed(ctx, true)
			}
			return sqlcall.MarkLocked(err)
		})
	})
	outcome := Message{Outcome: Queued}
	if err != nil {
		outcome = Message{Outcome: Failed, Err: err}
	}
	for _, d := range r.delays {
		r.record(&r.results[d.Item], &outcome)
	}
	if err == nil {
		r.recordRepeats(r.Admission.Admitting(pgdb.Until(ctx, deadline), limits.ClassDelayed), repeats)
	}
	return err
}

// delayedRepeat is a delayed item whose id is known. Its original is stored at an offset, or else waits.
type delayedRepeat struct {
	Delay       int // the position among the delayed items
	PartitionID *uuid.UUID
	Offset      *int64
	Original    *uuid.UUID
}

func (r *pushRequest) recordRepeats(ctx context.Context, repeats []delayedRepeat) {
	stored := map[uuid.UUID][]store.Dup{}
	for _, d := range repeats {
		if item := r.delays[d.Delay].Item; d.Original != nil {
			r.record(&r.results[item], &Message{Outcome: Duplicate, Original: *d.Original})
		} else {
			stored[*d.PartitionID] = append(stored[*d.PartitionID], store.Dup{Index: item, Offset: *d.Offset})
		}
	}
	for partition, dups := range stored {
		// The status is true without the id of the original.
		ids, _ := originals(r.Stager.Reader, dups, func(offset int64) (store.Segment, bool, error) {
			return r.Stager.Store.SegmentAt(ctx, partition, offset)
		})
		for n, d := range dups {
			r.record(&r.results[d.Index], &Message{Outcome: Duplicate, Original: ids[n], At: wire.Position{PartitionID: partition, Offset: d.Offset}})
		}
	}
}

// delayedMarks returns the arguments of log_push_delayed_v2 from p_parts on. The watermarks spare it a search of whole dedup windows.
func (r *pushRequest) delayedMarks(ctx context.Context) []any {
	var (
		partitions            []dedup.Partition
		hashes                [][]byte
		verified, bases       []int64
		known                 []uuid.UUID
		windows, suspectParts []int
	)
	parts, numbers := make([]int, len(r.delays)), map[dedup.Partition]int{}
	for i, d := range r.delays {
		item := &r.items[d.Item]
		if item.TransactionID == "" {
			continue
		}
		p := dedup.Partition{Tenant: r.tenant, Queue: item.Queue, Partition: item.Partition}
		if numbers[p] == 0 {
			partitions, hashes = append(partitions, p), append(hashes, nil)
			numbers[p] = len(partitions)
		}
		hash := segment.Hash(item.TransactionID)
		parts[i] = numbers[p]
		hashes[parts[i]-1] = append(hashes[parts[i]-1], hash[:]...)
	}
	r.Stager.Dedup.Refresh(ctx, partitions)
	for n, p := range partitions {
		m := r.Stager.Dedup.Mark(ctx, p, hashes[n])
		verified, known, windows = append(verified, m.Verified), append(known, m.PartitionID), append(windows, m.Window)
		bases, suspectParts = append(bases, m.Suspects...), append(suspectParts, slices.Repeat([]int{n + 1}, len(m.Suspects))...)
	}
	return []any{parts, hashes, verified, known, windows, suspectParts, bases}
}

// submitDelayed makes one attempt. exact is as for queues.Settings.Key.
func (r *pushRequest) submitDelayed(ctx context.Context, exact bool) ([]delayedRepeat, error) {
	var (
		ids                      []uuid.UUID
		names, partitions, txns  []string
		payloads, messageHeaders [][]byte
		sealed                   []bool
		millis                   []int64
		times                    []time.Time
	)
	keys := map[string]*envelope.Key{}
	for _, d := range r.delays {
		item := &r.items[d.Item]
		key, known := keys[item.Queue]
		if !known {
			key = r.Stager.Settings.Key(ctx, r.tenant, item.Queue, exact)
			keys[item.Queue] = key
		}
		payload := item.Payload
		if key != nil {
			payload = key.Seal(nil, payload)
		}
		ids, names = append(ids, r.results[d.Item].MessageID), append(names, item.Queue)
		partitions, txns = append(partitions, item.Partition), append(txns, item.TransactionID)
		payloads, messageHeaders, sealed = append(payloads, payload), append(messageHeaders, item.Headers), append(sealed, key != nil)
		millis, times = append(millis, d.After.Milliseconds()), append(times, d.At)
	}
	ctx = pgdb.UnchangedSince(ctx, time.Now()) // the watermarks describe one database
	return sqlcall.Rows[delayedRepeat](ctx, sqlcall.For(r.Stager.DB, r.tenant).Confirmed(), "delay messages",
		`SELECT * FROM queen.log_push_delayed_v2($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18)`+sqlcall.LimitLockWaits,
		append([]any{r.tenant, r.sub, ids, names, partitions, txns, payloads, sealed, messageHeaders, millis, times}, r.delayedMarks(ctx)...)...)
}
