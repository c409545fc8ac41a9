package produce_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

// timeout is how long a test waits for an expected event, polling every tick.
const (
	timeout = 10 * time.Second
	tick    = time.Millisecond
)

var (
	rigTenant            = store.DefaultTenant()
	errRigRejected error = &pgconn.PgError{Severity: "ERROR", Code: "P0001", Message: "refused"}
	errLocked      error = &pgconn.PgError{Severity: "ERROR", Code: "55P03", Message: "canceling statement due to lock timeout"}
)

// call is one bundle that has reached the database and waits for its response.
type call struct {
	segments []store.PushSegment
	wait     store.LockWait
	response chan error // nil: commit
}

// database records committed messages. When gated, it blocks every call until the test responds.
type database struct {
	t      testing.TB
	calls  chan *call    // nil responds at once
	takes  time.Duration // of each call
	silent time.Duration // how long a search after a lost response waits for a connection before it fails; 0 succeeds

	mu         sync.Mutex
	partitions map[string][]string // committed transaction ids by partition
	result     func(store.PushSegment, store.LockWait) (store.PushVerdict, bool)
	reject     func([]store.PushSegment, store.LockWait) error
	window     int
	seen       []call
	reader     *segment.Reader
}

func (d *database) PushBundle(_ context.Context, segments []store.PushSegment, wait store.LockWait) ([]store.PushVerdict, error) {
	if d.calls != nil {
		c := &call{segments: segments, wait: wait, response: make(chan error)}
		d.calls <- c
		if err := <-c.response; err != nil {
			return nil, err
		}
	}
	time.Sleep(d.takes)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seen = append(d.seen, call{segments: segments, wait: wait})
	if d.reject != nil {
		if err := d.reject(segments, wait); err != nil {
			return nil, err
		}
	}
	results := make([]store.PushVerdict, len(segments))
	for i, s := range segments {
		results[i] = d.write(s, wait)
	}
	return results, nil
}

func (d *database) write(s store.PushSegment, wait store.LockWait) store.PushVerdict {
	if d.result != nil {
		if v, ok := d.result(s, wait); ok {
			return v
		}
	}
	v := store.PushVerdict{Status: store.PushQueued, PartitionID: uuid.NewSHA1(uuid.Nil, []byte(s.Partition)), BaseOffset: int64(len(d.partitions[s.Partition]))}
	d.partitions[s.Partition] = append(d.partitions[s.Partition], d.ids(s)...)
	return v
}

// rejectPoison rejects every bundle that has a message with the transaction id "poison".
func (d *database) rejectPoison(segments []store.PushSegment, _ store.LockWait) error {
	for _, s := range segments {
		if slices.Contains(d.ids(s), "poison") {
			return errRigRejected
		}
	}
	return nil
}

// ids are the transaction ids of a segment.
func (d *database) ids(s store.PushSegment) (ids []string) {
	for i := range s.Count {
		f, err := d.reader.Frame(s.Blob, i)
		require.NoError(d.t, err)
		ids = append(ids, f.TransactionID)
	}
	return ids
}

func (d *database) SegmentAt(context.Context, uuid.UUID, int64) (store.Segment, bool, error) {
	return store.Segment{}, false, nil
}

func (d *database) Revoke(context.Context, int64) error { return nil }

// Find finds nothing, because no call that fails has committed.
func (d *database) Find(context.Context, produce.Key, time.Time, []*segment.Frame) (map[uuid.UUID]produce.Found, error) {
	if d.silent > 0 {
		time.Sleep(d.silent)
		return nil, pgdb.ErrPool
	}
	return map[uuid.UUID]produce.Found{}, nil
}

func (d *database) QueueSettings(context.Context, uuid.UUID, string) (queues.Stored, bool, error) {
	return queues.Stored{QueueSettings: queues.QueueSettings{DedupWindow: d.window}}, true, nil
}

type rig struct {
	t       testing.TB
	db      *database
	fuser   *produce.Fuser
	gate    *limits.Admission
	pending sync.WaitGroup
}

func (r *rig) Pushed(uuid.UUID, string, string, int, ...string) {}

// unverified has the database check the whole window.
type unverified struct{}

func (unverified) Refresh(context.Context, []produce.Key)                 {}
func (unverified) Wrote(produce.Key, uuid.UUID, int64, time.Time, []byte) {}

func (unverified) TryMark(produce.Key, []byte) (dedup.Mark, bool) {
	return dedup.Mark{Verified: store.VerifiedNone}, true
}

func (unverified) Mark(context.Context, produce.Key, []byte) dedup.Mark {
	return dedup.Mark{Verified: store.VerifiedNone}
}

func newRig(t testing.TB, gated bool, bundleMax int, gate limits.AdmissionConfig) *rig {
	t.Helper()
	r := &rig{t: t, db: &database{t: t, partitions: make(map[string][]string), window: 3600}}
	if gated {
		r.db.calls = make(chan *call)
	}
	packer, err := segment.NewPacker(3)
	require.NoError(t, err)
	r.db.reader, err = segment.NewReader(0)
	require.NoError(t, err)
	r.gate = brokertest.Admission(gate)
	r.fuser = produce.NewFuser(produce.FuserDeps{
		BundleMax: bundleMax,
		Rounds:    brokertest.Rounds(r.gate, brokertest.RoundStore{Push: r.db.PushBundle, WritePushes: func(in *round.Round) { r.fuser.WritePushes(in) }}),
		Store:     r.db, Finder: r.db, Settings: queues.NewSettings(queues.SettingsConfig{}, r.db), Packer: packer, Reader: r.db.reader, Admission: r.gate, Announcer: r,
		Watermarks: unverified{}, Stored: func(store.KnownPush) {}, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler),
	})
	return r
}

// commit is the duration of a call in timed.
const commit = time.Millisecond

// timed runs a test on a fake clock, with a database whose calls take time.
func timed(t *testing.T, test func(t *testing.T, r *rig)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, false, produce.BundleMaxDefault, limits.AdmissionConfig{})
		r.db.takes = commit
		test(t, r)
		r.pending.Wait()
		require.Zero(t, produce.Partitions(r.fuser))
	})
}

// part is messages of one partition; their transaction ids are given by the client.
func part(partition string, ids ...string) produce.Part {
	p := produce.Part{
		Key: produce.Key{Tenant: rigTenant, Queue: "q", Partition: partition}, Deadline: time.Now().Add(10 * time.Second),
	}
	for _, id := range ids {
		p.Messages = append(p.Messages, produce.Message{Frame: segment.Frame{
			MessageID: uuid.Must(uuid.NewV7()), TransactionID: id, Payload: []byte(`{}`),
		}})
	}
	return p
}

// push starts a request and returns its parts, which have their outcomes once wait returns.
func (r *rig) push(parts ...produce.Part) []produce.Part {
	r.pending.Go(func() { r.fuser.Push(context.Background(), parts) })
	return parts
}

// next is the next bundle that reached the database.
func (r *rig) next() *call {
	r.t.Helper()
	select {
	case c := <-r.db.calls:
		return c
	case <-time.After(timeout):
		require.FailNow(r.t, "no bundle came")
		return nil
	}
}

// commit lets a bundle succeed.
func (c *call) commit() { c.response <- nil }

func (c *call) partitions() (names []string) {
	for _, s := range c.segments {
		names = append(names, fmt.Sprint(s.Partition, "*", s.Count))
	}
	return names
}

// accumulated waits until so many messages wait behind those in flight.
func (r *rig) accumulated(n int) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { return produce.Waiting(r.fuser) == n }, timeout, tick)
}

func outcomes(parts []produce.Part) (all []produce.Outcome) {
	for i := range parts {
		for m := range parts[i].Messages {
			all = append(all, parts[i].Messages[m].Outcome)
		}
	}
	return all
}

func TestABundleNoticesAnOutageOnceForAllItsPartitions(t *testing.T) {
	timed(t, func(t *testing.T, r *rig) {
		r.db.silent = 10 * time.Second
		r.db.reject = func([]store.PushSegment, store.LockWait) error { return context.DeadlineExceeded }
		began := time.Now()
		parts := r.push(part("a", "1"), part("b", "1"), part("c", "1"))
		r.pending.Wait()
		for _, p := range parts {
			require.ErrorIs(t, p.Messages[0].Err, context.DeadlineExceeded)
			require.True(t, p.Messages[0].Unsure())
		}
		require.InDelta(t, commit+r.db.silent, time.Since(began), 1.1*float64(dbcall.FirstPause))
	})
}

func TestAWideRequestDoesNotWaitOutAnOutageForEachBundle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const maxWait = 10 * time.Second
		r := newRig(t, false, 1, limits.AdmissionConfig{MaxWait: maxWait})
		r.db.takes = 3 * time.Second
		r.db.reject = func([]store.PushSegment, store.LockWait) error { return pgdb.ErrPool }
		var parts []produce.Part
		for i := range 100 {
			parts = append(parts, part(fmt.Sprint(i), "x"))
			parts[i].Deadline = time.Now()
		}
		began := time.Now()
		r.fuser.Push(t.Context(), parts)
		require.Equal(t, slices.Repeat([]produce.Outcome{produce.Failed}, len(parts)), outcomes(parts))
		require.LessOrEqual(t, time.Since(began), maxWait+r.db.takes)
	})
}
