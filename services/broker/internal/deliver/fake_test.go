package deliver_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
)

var (
	errAborted  error = &pgconn.PgError{Severity: "ERROR", Code: "40001", Message: "could not serialize"}
	errRejected error = &pgconn.PgError{Severity: "ERROR", Code: "P0001", Message: "rejected"}
	errTimeout        = fmt.Errorf("pop: %w", context.DeadlineExceeded)
	errPool           = fmt.Errorf("pop: %w", pgdb.ErrPool)
)

// call is one use of the fake store.
type call struct {
	name             string
	queue, partition string
	args             store.Pop
	at               time.Time
}

// fakeStore returns prepared claims in order, once they are due.
type fakeStore struct {
	mu           sync.Mutex
	calls        []call
	claims       [][]store.Popped
	due          time.Time            // nothing is claimable before
	held         bool                 // due is the end of a hold
	why          func() store.PopMiss // searches are empty before due; may be nil
	hidden       bool                 // pending, but not claimable
	errs         []error              // for the next claims
	minWait      int
	onClaim      func()
	onSearch     func() // runs without the lock
	onProbe      func()
	pendingPages int // pages of cursors still to be seeded
	settings     int

	// These are the results of PopList and of the hot list's rescans.
	listed     [][]string
	states     map[string]store.CandidateState
	unseeded   bool
	lastOffset int64
	pending    []store.PartitionRef

	unleased        string // the partition whose lease has ended without a hint
	leaseChecks     int
	probeStatements int

	committed    int64 // of every cursor
	released     bool  // no lease is held
	cursorChecks int

	stored map[uuid.UUID]store.Segment // by partition
}

func (f *fakeStore) claim(name, queue, partition string, p store.Pop) (store.PopResult, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call{name, queue, partition, p, time.Now()})
	if f.onClaim != nil {
		f.onClaim()
	}
	if len(f.errs) > 0 {
		err := f.errs[0]
		f.errs = f.errs[1:]
		return store.PopResult{}, err
	}
	r := store.PopResult{Began: time.Now().Add(-time.Hour)} // its clock is not the broker's
	if p.Conflation != nil {
		r.Conflation = *p.Conflation
	}
	if len(f.claims) == 0 || time.Now().Before(f.due) || f.hidden {
		if r.Miss.Due = f.holdEnd(); f.why != nil && name != "list" && time.Now().Before(f.due) {
			r.Miss = f.why()
		}
		return r, nil
	}
	c := f.claims[0]
	f.claims = f.claims[1:]
	for i := range c {
		for j := range c[i].Segments {
			s := &c[i].Segments[j]
			if slices.Contains(p.Known, store.KnownSegment{PartitionID: c[i].PartitionID, Base: s.Base, CreatedAt: s.CreatedAt}) {
				s.Blob = nil
			}
		}
	}
	r.Claimed = c
	return r, nil
}

func (f *fakeStore) probe(name, queue, partition string) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call{name: name, queue: queue, partition: partition, at: time.Now()})
	if f.onProbe != nil {
		f.onProbe()
	}
	return len(f.claims) > 0 && !time.Now().Before(f.due) || f.hidden, nil
}

// PopEstimate counts the messages of the next claim.
func (f *fakeStore) PopEstimate(_ context.Context, _ uuid.UUID, queue, _ string, _, limit int) (int, error) {
	if pending, err := f.probe("estimate", queue, ""); err != nil || !pending {
		return 0, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	for _, c := range f.claims[0] {
		for _, s := range c.Segments {
			n += s.Take
		}
	}
	return min(n, limit), nil
}

func (f *fakeStore) add(claims ...[]store.Popped) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.claims = append(f.claims, claims...)
}

// total returns how often the store was used.
func (f *fakeStore) total() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.calls)
}

// callsOf returns the calls of some methods. The hot list adds others in the background.
func (f *fakeStore) callsOf(names ...string) []call {
	return slices.DeleteFunc(f.allCalls(), func(c call) bool { return !slices.Contains(names, c.name) })
}

func (f *fakeStore) allCalls() []call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

func (f *fakeStore) forgetCalls() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = nil
}

// count returns how often a method was called.
func (f *fakeStore) count(name string) int { return len(f.callsOf(name)) }

func (f *fakeStore) PopWildcard(_ context.Context, queue string, p store.Pop) (store.PopResult, error) {
	if f.onSearch != nil {
		f.onSearch()
	}
	return f.claim("wildcard", queue, "", p)
}

func (f *fakeStore) PopSpecific(_ context.Context, queue, partition string, p store.Pop) (store.PopResult, error) {
	return f.claim("specific", queue, partition, p)
}

func (f *fakeStore) PopDiscover(_ context.Context, namespace, task string, p store.Pop) (store.PopResult, error) {
	return f.claim("discover", namespace, task, p)
}

func (f *fakeStore) ProbeLabels(_ context.Context, targets []store.PollTarget) (probes []store.Probe, err error) {
	f.mu.Lock()
	f.probeStatements++
	f.mu.Unlock()
	for _, t := range targets {
		p, _ := f.probeAhead(t.Namespace, t.Task)
		p.Held = false
		probes = append(probes, p)
	}
	return probes, nil
}

// Changes finds none.
func (f *fakeStore) Changes(context.Context, signal.Question) ([]signal.Change, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call{name: "recent", at: time.Now()})
	return nil, nil
}

func (*fakeStore) HotlistWatch(_ context.Context, rings []store.HotlistRing, _ []store.KnownPush, _ time.Duration, _ int, _ time.Duration) ([]store.HotlistSight, error) {
	return slices.Repeat([]store.HotlistSight{{Registered: true}}, len(rings)), nil
}

func (*fakeStore) PendingRings(context.Context, []store.HotlistRing, int) ([]int, error) {
	panic("the tests have one ring")
}

func (f *fakeStore) probeAhead(queue, partition string) (store.Probe, error) {
	pending, err := f.probe("pending", queue, partition)
	f.mu.Lock()
	defer f.mu.Unlock()
	return store.Probe{Pending: pending, Held: f.held && time.Now().Before(f.due), Due: f.holdEnd()}, err
}

// holdEnd returns the time until due, if that is the end of a hold within the database's look-ahead.
func (f *fakeStore) holdEnd() time.Duration {
	if left := time.Until(f.due); f.held && left > 0 && left <= 3*time.Second {
		return left
	}
	return 0
}

func (*fakeStore) ResolveConflation(context.Context, uuid.UUID, string, string, bool, bool) (bool, error) {
	return false, nil
}

func (f *fakeStore) PartitionHasPending(_ context.Context, _ uuid.UUID, queue, partition, _ string) (bool, error) {
	return f.probe("pending", queue, partition)
}

// ProbePartitions asks about every partition in turn.
func (f *fakeStore) ProbePartitions(_ context.Context, partitions []store.LaneGroup) (probes []store.Probe, err error) {
	for _, l := range partitions {
		p, _ := f.probeAhead(l.Queue, l.Partition)
		probes = append(probes, p)
	}
	return probes, nil
}

// PopList claims what PopWildcard would, if it is among the candidates.
func (f *fakeStore) PopList(_ context.Context, queue string, partitions []string, skip bool, p store.Pop) (store.PopResult, error) {
	f.mu.Lock()
	f.listed = append(f.listed, partitions)
	result := store.PopResult{Unseeded: f.unseeded}
	for _, name := range partitions {
		if s, ok := f.states[name]; ok {
			result.States = append(result.States, s)
		}
	}
	f.mu.Unlock()
	claimed, err := f.claim("list", queue, "", p)
	result.Claimed, result.Conflation = claimed.Claimed, claimed.Conflation
	for _, c := range result.Claimed {
		result.States = append(result.States, store.CandidateState{Partition: c.Partition, State: store.StateTook, LastOffset: f.lastOffset})
	}
	return result, err
}

func (f *fakeStore) Cursor(context.Context, uuid.UUID, string) (int64, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cursorChecks++
	return f.committed, true, nil
}

func (f *fakeStore) BatchEnd(context.Context, store.CursorKey, string, int) (int64, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return 0, !f.released, nil
}

// claimInRound claims as PopList does.
func (f *fakeStore) claimInRound(ctx context.Context, claims []*round.Claim) (err error) {
	for _, c := range claims {
		if f.unseeded {
			c.Declined = round.ForGroup
		} else if c.Result, err = f.PopList(ctx, c.Queue, c.Partitions, false, c.Pop); err != nil {
			return err
		} else if len(c.Result.States) == 0 {
			c.Declined = round.ForGroup
		}
	}
	return nil
}

func (*fakeStore) UndoAutoAck(context.Context, uuid.UUID, string, string, int64, int64) (bool, error) {
	return true, nil
}

func (f *fakeStore) SegmentAt(_ context.Context, partition uuid.UUID, offset int64) (store.Segment, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call{name: "segment", at: time.Now()})
	s, ok := f.stored[partition]
	return s, ok && s.Base == offset, nil
}

// HotlistRescan lists the partitions that a rescan finds.
func (f *fakeStore) HotlistRescan(_ context.Context, _ store.HotlistRing, after uuid.UUID, _ int, _ time.Duration) ([]store.PartitionRef, store.Waits, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call{name: "reseed", at: time.Now()})
	if after != uuid.Nil {
		return nil, nil, nil
	}
	return f.pending, nil, nil
}

// HotlistUnleased counts its calls apart from the others.
func (f *fakeStore) HotlistUnleased(_ context.Context, keys []store.LaneGroup) (positions []int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leaseChecks++
	for i, k := range keys {
		if k.Partition == f.unleased {
			positions = append(positions, i)
		}
	}
	return positions, nil
}

func (f *fakeStore) DiscoverHasPending(_ context.Context, _ uuid.UUID, namespace, task, _ string) (bool, error) {
	return f.probe("pending", namespace, task)
}

func (f *fakeStore) QueueSettings(context.Context, uuid.UUID, string) (queues.Stored, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settings++
	return queues.Stored{QueueSettings: queues.QueueSettings{MinPopWaitMillis: f.minWait}}, true, nil
}

// SeedNext completes one of the pending pages.
func (f *fakeStore) SeedNext(context.Context) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pendingPages = max(f.pendingPages-1, 0)
	return f.pendingPages > 0, nil
}

func (f *fakeStore) ReturnLeases(context.Context, map[string][]store.CursorKey) ([]store.ReturnedLease, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, call{name: "return", at: time.Now()})
	return nil, nil
}
