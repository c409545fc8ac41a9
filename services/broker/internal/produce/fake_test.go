package produce_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

// One error for each class that sqlcall.Classify distinguishes.
var (
	errAborted   error = &pgconn.PgError{Severity: "ERROR", Code: "40P01", Message: "deadlock detected"}
	errUndefined error = &pgconn.PgError{Severity: "ERROR", Code: "42883", Message: "function does not exist"}
	errRejected  error = &pgconn.PgError{Severity: "ERROR", Code: "P0001", Message: "QMULTI resolved 1 of 2"}
	errLost            = fmt.Errorf("push multi: %w", context.DeadlineExceeded)
)

type partitionName struct{ queue, partition string }

// fakePartition holds the segments of one partition and the id hashes of their frames.
type fakePartition struct {
	id       uuid.UUID
	segments []store.Segment
	hashes   map[string]int64 // maps a hash to its offset
	last     int64
}

// fakeStore is a small model of the log. Each call is one transaction, deduplication checks all
// stored messages, and a segment is stored entirely or not at all.
type fakeStore struct {
	mu         sync.Mutex // protects the fields below
	partitions map[partitionName]*fakePartition
	windows    map[string]int // dedup window by queue; 3600 if absent
	calls      [][]store.PushSegment
	// fail is called for every push, numbered from 1. If committed is true, the push takes effect
	// before the error is returned.
	fail func(call int, segments []store.PushSegment) (committed bool, err error)
	// findErrs fail one call of Find each.
	findErrs []error
	revoked  []int64
	// gone makes SegmentAt find nothing.
	gone bool
}

func newFake() *fakeStore {
	return &fakeStore{partitions: make(map[partitionName]*fakePartition), windows: make(map[string]int)}
}

func (f *fakeStore) PushBundle(_ context.Context, segments []store.PushSegment, _ store.LockWait) ([]store.PushVerdict, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, segments)
	committed, err := true, error(nil)
	if f.fail != nil {
		committed, err = f.fail(len(f.calls), segments)
	}
	if err != nil && !committed {
		return nil, err
	}
	seen := make(map[partitionName]bool)
	results := make([]store.PushVerdict, len(segments))
	for i := range segments {
		name := partitionName{segments[i].Queue, segments[i].Partition}
		if seen[name] {
			return nil, errors.New("a bundle contains a partition twice")
		}
		seen[name] = true
		results[i] = f.push(name, &segments[i])
	}
	return results, err
}

func (f *fakeStore) push(name partitionName, s *store.PushSegment) store.PushVerdict {
	l := f.partitions[name]
	if l == nil {
		l = &fakePartition{id: uuid.New(), hashes: make(map[string]int64), last: -1}
		f.partitions[name] = l
	}
	v := store.PushVerdict{PartitionID: l.id, Status: store.PushQueued, BaseOffset: l.last + 1}
	window, set := f.windows[s.Queue]
	probes := (window > 0 || !set) && s.Verified != store.VerifiedMinted
	for i := range s.Count {
		if off, dup := l.hashes[string(s.Hashes[16*i:16*i+16])]; dup && probes {
			v.Dups = append(v.Dups, store.Dup{Index: i, Offset: off})
		}
	}
	if len(v.Dups) > 0 {
		v.Status = store.PushDuplicate
		return v
	}
	for i := range s.Count {
		l.hashes[string(s.Hashes[16*i:16*i+16])] = l.last + 1 + int64(i)
	}
	l.segments = append(l.segments, store.Segment{Base: l.last + 1, End: l.last + int64(s.Count), Blob: bytes.Clone(s.Blob)})
	l.last += int64(s.Count)
	return v
}

func (f *fakeStore) SegmentAt(_ context.Context, partition uuid.UUID, offset int64) (store.Segment, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.partitions {
		if l.id != partition || f.gone {
			continue
		}
		for _, s := range l.segments {
			if s.Base <= offset && offset <= s.End {
				return s, true, nil
			}
		}
	}
	return store.Segment{}, false, nil
}

func (f *fakeStore) QueueSettings(_ context.Context, _ uuid.UUID, queue string) (queues.Stored, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	window, set := f.windows[queue]
	return queues.Stored{QueueSettings: queues.QueueSettings{DedupWindow: window}}, set, nil
}

func (f *fakeStore) Revoke(_ context.Context, fence int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.revoked = append(f.revoked, fence)
	return nil
}

func (f *fakeStore) Find(_ context.Context, in produce.Key, _ time.Time, _ []*segment.Frame) (outcomes map[uuid.UUID]produce.Found, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.findErrs) > 0 {
		err, f.findErrs = f.findErrs[0], f.findErrs[1:]
		return nil, err
	}
	outcomes = map[uuid.UUID]produce.Found{}
	l := f.partitions[partitionName{in.Queue, in.Partition}]
	if l == nil {
		return outcomes, nil
	}
	reader, err := segment.NewReader(0)
	for _, s := range l.segments {
		err = errors.Join(err, reader.Unpack(s.Blob, 0, int(s.End-s.Base+1), func(_ int, m segment.Frame) error {
			outcomes[m.MessageID] = produce.Found{Fate: produce.WasStored}
			return nil
		}))
	}
	return outcomes, err
}

// failFirst fails the first call without effect.
func failFirst(err error) func(int, []store.PushSegment) (bool, error) {
	return func(call int, _ []store.PushSegment) (bool, error) {
		if call == 1 {
			return false, err
		}
		return true, nil
	}
}

// loseFirst commits the first call and loses its response.
func loseFirst(call int, _ []store.PushSegment) (bool, error) {
	if call == 1 {
		return true, errLost
	}
	return true, nil
}
