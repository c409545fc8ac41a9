package hotlist

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// The backoff of a ring whose rescans fail.
const (
	rescanBackoffMin = 250 * time.Millisecond
	rescanBackoffMax = 30 * time.Second
)

// rescanState schedules the rescans of one ring. One run of a rescan is called a pass.
type rescanState struct {
	phase int64 // staggers the rescans of different rings

	// mu protects the fields below. It may be taken under queue.mu, and is not held during a
	// database call.
	mu        sync.Mutex
	after     uuid.UUID // the next pass resumes after this partition id
	seeded    bool      // at least one pass has succeeded
	requested bool      // a pass was requested ahead of the schedule
	moved     bool      // cursors moved back, so the next pass unparks what it lists
	began     int64     // start of the last pass
	ended     int64
	retryAt   int64 // earliest time of the next pass after a failure
	failed    int   // consecutive failed passes
	// stretched is the interval after the last pass, if the one before took too long for QUEEN_HOTLIST_RESEED_MS.
	stretched time.Duration

	// Passes are numbered, so that all callers that arrive before a pass starts can share it.
	begun, done uint64
	running     chan struct{} // closed when the current pass ends; nil if none is running
	repairing   bool          // the current pass is a repair
	err         error         // result of the pass numbered done
}

// request asks for a pass ahead of the schedule.
func (w *rescanState) request() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requested = true
}

// requestRepair asks for a pass that also unparks the partitions that it lists.
func (w *rescanState) requestRepair() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requested, w.moved = true, true
}

// awaitsRepair reports whether a repair is requested or running.
func (w *rescanState) awaitsRepair() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.moved || w.repairing && w.running != nil
}

// inProgress reports whether a pass is running.
func (w *rescanState) inProgress() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running != nil
}

// due returns the time at which the next pass should start. A periodic pass starts at the ring's
// next scheduled time, but only after a pause as long as the last pass. A requested pass starts as
// early as it can while keeping rescans below a fifth of the time.
func (w *rescanState) due(interval time.Duration) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dueLocked(interval)
}

func (w *rescanState) dueLocked(interval time.Duration) int64 {
	step, cost := int64(max(interval, w.stretched)), w.ended-w.began
	at := max(w.began-mod(w.began-w.phase, step)+step, w.ended+cost)
	switch {
	case !w.seeded && !w.requested:
		at = 0
	case w.requested:
		at = min(at, w.ended+max(int64(rescanPause), rescanShare*cost))
	}
	return max(at, w.retryAt)
}

func mod(a, b int64) int64 { return (a%b + b) % b }

// cold reports whether the ring may be incomplete: it has never been rescanned, a requested rescan
// is due, or it was inactive for so long that rescans stopped. A stretched interval counts only while
// the watch query, which last ran at the time watched, finds the writes in between.
func (w *rescanState) cold(now, watched int64, interval time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	stale := now-w.began > int64(lookAhead(max(interval, w.stretched))) || now-max(w.began, watched) > int64(lookAhead(interval))
	return !w.seeded || w.requested && w.dueLocked(interval) <= now || stale && w.retryAt <= now
}

// Reseed rescans the ring of a group and waits for the result, creating the ring if necessary.
// Calls that are waiting for the next pass share it. The caller must not hold an admission slot,
// because the rescan acquires its own and may take seconds.
func (l *List) Reseed(ctx context.Context, tenant uuid.UUID, queue, group string) error {
	return l.ensure(tenant, queue, group).reseed(ctx)
}

// Repair rescans the ring of a group after all of its cursors in a queue have moved. It also
// unparks the partitions that were waiting for a lease, because the move ended all leases. It does
// nothing if the group has no ring. After an error the repair stays requested.
func (l *List) Repair(ctx context.Context, tenant uuid.UUID, queue, group string) error {
	r := l.ring(tenant, queue, group)
	if r == nil {
		return nil
	}
	r.endHolds()
	r.rescan.requestRepair()
	return r.reseed(ctx)
}

func (r *ring) reseed(ctx context.Context) error {
	w := &r.rescan
	w.mu.Lock()
	need := w.begun + 1
	for w.done < need && w.running != nil {
		running := w.running
		w.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
			return ctx.Err()
		}
		w.mu.Lock()
	}
	if w.done >= need {
		defer w.mu.Unlock()
		return w.err
	}
	w.begun++
	w.running = make(chan struct{})
	interval := r.queue.list.cfg.Reseed
	if w.err == nil {
		w.stretched = min(periodicShare*time.Duration(w.ended-w.began), stretchMax*interval)
	}
	ahead := lookAhead(max(interval, w.stretched))
	w.began, w.requested = r.queue.list.now(), false
	k := row
	if w.repairing = w.moved; w.moved {
		k, w.moved = moved, false
	}
	w.mu.Unlock()
	rows, err := r.pass(ctx, k, ahead)
	if err != nil && k == moved {
		w.requestRepair()
	}
	r.checked.Store(false)
	r.endPass(ctx, rows, err)
	if k == moved {
		r.wake() // pops may wait for the end of the repair
	}
	return err
}

// endPass records the result of a pass and releases the callers waiting for it.
func (r *ring) endPass(ctx context.Context, rows int, err error) {
	l, w := r.queue.list, &r.rescan
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = l.now()
	switch {
	case err == nil:
		w.seeded, w.failed, w.retryAt = true, 0, 0
		w.done, w.err = w.begun, nil
	case ctx.Err() != nil:
		w.requested = true // the caller was cancelled; a waiting caller starts another pass
	default:
		w.retryAt = w.ended + int64(lifecycle.Backoff(w.failed, rescanBackoffMin, rescanBackoffMax))
		w.requested, w.failed = true, w.failed+1
		w.done, w.err = w.begun, err
	}
	close(w.running)
	w.running = nil
	l.stats.pass(rows, err)
	l.metrics.reseeded(err)
}

// pass reads pages until it wraps around to its starting point or reaches a limit. It marks the
// partitions with signals of kind k, including held ones that are due within ahead.
func (r *ring) pass(ctx context.Context, k kind, ahead time.Duration) (rows int, err error) {
	q := r.queue
	// The rescan can proceed without settings. The ring then defers nothing.
	_ = q.refresh(ctx)
	if q.nearlyFull() {
		q.collect()
	}
	r.rescan.mu.Lock()
	start := r.rescan.after
	r.rescan.mu.Unlock()
	after, wrapped := start, start == uuid.Nil
	for range q.list.limits.pages {
		refs, waits, err := r.page(ctx, after, ahead)
		if err != nil {
			return rows, err
		}
		taken := r.markRows(refs, waits, k)
		rows += taken
		switch {
		case r.dropped.Load():
			return rows, nil
		case taken < len(refs): // the table is full; resume after the last partition added
			if taken > 0 {
				r.rescan.resumeAfter(refs[taken-1].ID)
			}
			return rows, nil
		case len(refs) == q.list.limits.page:
			after = refs[len(refs)-1].ID
		case wrapped:
			r.rescan.resumeAfter(uuid.Nil)
			return rows, nil
		default:
			after, wrapped = uuid.Nil, true
		}
		r.rescan.resumeAfter(after)
		if wrapped && start != uuid.Nil && bytes.Compare(after[:], start[:]) >= 0 {
			return rows, nil
		}
	}
	return rows, nil
}

func (w *rescanState) resumeAfter(after uuid.UUID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.after = after
}

// page reads one page while holding an admission slot.
func (r *ring) page(ctx context.Context, after uuid.UUID, ahead time.Duration) (refs []store.PartitionRef, waits store.Waits, err error) {
	l := r.queue.list
	err = sqlcall.Holding(ctx, l.admit, func(ctx context.Context) error {
		refs, waits, err = l.deps.Store.HotlistRescan(ctx, r.key(), after, l.limits.page, ahead)
		return err
	})
	return refs, waits, err
}

func (l *List) admit(ctx context.Context) (release func(), err error) {
	if l.deps.Admit == nil {
		return func() {}, nil
	}
	if release, err = l.deps.Admit(ctx); err != nil {
		return nil, fmt.Errorf("admit a page of the hot list: %w", err)
	}
	return release, nil
}

// markRows marks the partitions of a page, and returns how many fitted into the table. It wakes
// pops for up to wakeMax of those that became ready.
func (r *ring) markRows(refs []store.PartitionRef, waits store.Waits, k kind) (taken int) {
	var woken []int32
	for taken < len(refs) {
		chunk := refs[taken:min(taken+internChunk, len(refs))]
		n, partitions := r.markChunk(chunk, waits, k, woken)
		woken, taken = partitions, taken+n
		if n < len(chunk) {
			break
		}
	}
	r.queue.wakeAll(woken)
	return taken
}

// markChunk marks one chunk while holding q.mu, which keeps numbers from being reassigned.
func (r *ring) markChunk(refs []store.PartitionRef, waits store.Waits, k kind, woken []int32) (taken int, partitions []int32) {
	q := r.queue
	m := signal{kind: k, now: q.list.now(), o: q.options()}
	bindings := make([]idBinding, 0, len(refs))
	q.mu.Lock()
	for i := range refs {
		if r.dropped.Load() {
			break
		}
		partition, ok := q.intern(refs[i].Name)
		if !ok {
			break
		}
		m.wait = waits[refs[i].Name]
		if r.mark(partition, m) && len(woken) < wakeMax {
			woken = append(woken, partition)
		}
		bindings = append(bindings, idBinding{partition, q.table.name(partition), refs[i].ID})
	}
	q.mu.Unlock()
	taken = len(bindings)
	q.recordIDs(bindings)
	return taken, woken
}
