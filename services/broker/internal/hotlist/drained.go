package hotlist

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
)

// smallQueue is the most partitions that a queue may have for its rescans to share a statement.
const smallQueue = 1000

// withoutDrained completes the periodic rescans that would list nothing, with one statement for many rings. It returns the
// other rings, and all of them after a failure.
func (l *List) withoutDrained(ctx context.Context, due []*ring) (left []*ring) {
	var periodic []*ring
	for _, r := range due {
		if r.rescan.periodic() && !r.busy() {
			periodic = append(periodic, r)
		} else {
			left = append(left, r)
		}
	}
	for rings := range slices.Chunk(periodic, watchBatch) {
		if len(rings) == 1 { // it has nobody to share with
			return append(left, rings[0])
		}
		began := l.now()
		pending, err := l.pendingRings(ctx, rings)
		for i, r := range rings {
			if err != nil || slices.Contains(pending, i) {
				left = append(left, r)
			} else {
				r.emptyPass(began)
			}
		}
	}
	return left
}

func (l *List) pendingRings(ctx context.Context, rings []*ring) (positions []int, err error) {
	release, err := l.admit(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	return l.deps.Store.PendingRings(ctx, keysOf(rings), smallQueue)
}

func keysOf(rings []*ring) []store.HotlistRing {
	keys := make([]store.HotlistRing, len(rings))
	for i, r := range rings {
		keys[i] = r.key()
	}
	return keys
}

// periodic reports whether nothing but the time calls for the next pass.
func (w *rescanState) periodic() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seeded && !w.requested && w.running == nil && w.after == uuid.Nil
}

// emptyPass records a pass that began at a time and listed nothing.
func (r *ring) emptyPass(began int64) {
	l, w := r.queue.list, &r.rescan
	r.checked.Store(false)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running == nil && w.began < began {
		w.began, w.ended, w.stretched = began, began, 0
	}
	l.stats.pass(0, nil)
	l.metrics.reseeded(nil)
}
