package retention

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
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

	"github.com/queenmq/queen/services/internal/testing/logtest"
)

var (
	errLost   = errors.New("connection lost")
	errLocked = &pgconn.PgError{Code: "55P03", Message: "lock timeout"}
	errSlow   = &pgconn.PgError{Code: "57014", Message: "statement timeout"}
	errBroken = &pgconn.PgError{Code: "XX001", Message: "invalid page in block"}
)

// fakePartition represents its segments and sidecar rows by their creation times.
type fakePartition struct {
	id       uuid.UUID
	segments []time.Time
	txns     []time.Time
	// consumed is the number of segments that every group has consumed, or negative if there has
	// never been a group. half marks a partly consumed segment, which a page reports as due but a
	// step cannot delete.
	consumed int
	half     bool
	locked   bool  // its steps time out waiting for the lock
	broken   error // returned by its steps
}

type fakeQueue struct {
	id         uuid.UUID
	name       string
	partitions []*fakePartition

	all, completed, maxWait time.Duration // 0: off
	txns                    time.Duration // 0: 15 minutes
}

// database is an in-memory database that runs on the synctest clock.
type database struct {
	mu     sync.Mutex // protects the fields below
	queues []*fakeQueue
	holder *fakeSession // holds the advisory lock
	leader uuid.UUID    // led the latest pass
	opened int
	down   error // returned by attempts to connect

	cost      map[string]time.Duration // duration of each call, by name
	hook      func(call string) error  // runs before each call
	calls     []call
	clocks    map[string]time.Time
	positions map[string]uuid.UUID
	dead      int64                    // partitions to clean up
	wrong     int                      // watermarks to repair
	metrics   int64                    // rows to purge
	width     int                      // partitions that a deep rescan covers
	shallow   int                      // due rows up to which a shared step takes a partition; with 0 it takes none
	offered   []int                    // partitions of each shared step
	others    func(now time.Time) bool // reports whether other sessions are active; nil means never
}

type call struct {
	name      string
	at        time.Time
	session   *fakeSession
	partition uuid.UUID
}

func newDatabase() *database {
	return &database{cost: map[string]time.Duration{}, clocks: map[string]time.Time{}, positions: map[string]uuid.UUID{}}
}

// named returns the calls with the given names, or all calls if there are no names.
func (d *database) named(names ...string) (out []call) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.calls {
		if len(names) == 0 || slices.Contains(names, c.name) {
			out = append(out, c)
		}
	}
	return out
}

// since returns the times of calls, relative to began.
func since(began time.Time, calls []call) (out []time.Duration) {
	for _, c := range calls {
		out = append(out, c.at.Sub(began))
	}
	return out
}

func (d *database) open(context.Context) (session, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.down != nil {
		return nil, d.down
	}
	d.opened++
	return &fakeSession{db: d}, nil
}

func (d *database) ledLatest(_ context.Context, replica uuid.UUID) (bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.down == nil && d.leader == replica, d.down
}

func (d *database) locked() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.holder != nil
}

// fakeSession is one connection to a database.
type fakeSession struct {
	db     *database
	closed bool
	waits  time.Duration // lock timeout
}

// enter records a call, runs the hook and waits for the call's configured duration.
func (s *fakeSession) enter(ctx context.Context, name string, partition uuid.UUID) error {
	d := s.db
	d.mu.Lock()
	d.calls = append(d.calls, call{name: name, at: time.Now(), session: s, partition: partition})
	hook, cost := d.hook, d.cost[name]
	closed := s.closed
	d.mu.Unlock()
	if closed {
		return errLost
	}
	if hook != nil {
		if err := hook(name); err != nil {
			return err
		}
	}
	time.Sleep(cost)
	if ctx.Err() != nil {
		s.Close(ctx)
		return context.Cause(ctx)
	}
	return nil
}

func (s *fakeSession) Close(context.Context) {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.closed = true
	if s.db.holder == s {
		s.db.holder = nil
	}
}

func (s *fakeSession) Closed() bool {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	return s.closed
}

func (s *fakeSession) SetLockWait(ctx context.Context, wait time.Duration) error {
	if err := s.enter(ctx, "SetLockWait", uuid.Nil); err != nil {
		return err
	}
	s.waits = wait
	return nil
}

func (s *fakeSession) OthersAtWork(ctx context.Context) (bool, error) {
	if err := s.enter(ctx, "OthersAtWork", uuid.Nil); err != nil {
		return false, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	return s.db.others != nil && s.db.others(time.Now()), nil
}

func (s *fakeSession) RecordLeader(_ context.Context, replica uuid.UUID) error {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.db.leader = replica
	return nil
}

func (s *fakeSession) TryLock(ctx context.Context) (bool, error) {
	if err := s.enter(ctx, "TryLock", uuid.Nil); err != nil {
		return false, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	if s.db.holder != nil {
		return false, nil
	}
	s.db.holder = s
	s.waits = StepLockWait
	return true, nil
}

func (s *fakeSession) Unlock(ctx context.Context) error {
	if err := s.enter(ctx, "Unlock", uuid.Nil); err != nil {
		return err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.db.holder = nil
	return nil
}

func (s *fakeSession) Plan(ctx context.Context) (Plan, error) {
	if err := s.enter(ctx, "Plan", uuid.Nil); err != nil {
		return Plan{}, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	now := time.Now()
	plan := Plan{Now: now}
	cutoff := func(age time.Duration) *time.Time {
		if age == 0 {
			return nil
		}
		at := now.Add(-age)
		return &at
	}
	for _, q := range s.db.queues {
		p := QueuePlan{
			Queue: q.id, Name: q.name, All: cutoff(q.all), Completed: cutoff(q.completed),
			Txns: cutoff(max(q.txns, 15*time.Minute)), MaxWait: cutoff(q.maxWait),
		}
		for _, l := range q.partitions {
			if live := oldest(l.segments); !live.IsZero() {
				p.LiveDue = p.LiveDue || live.Before(liveCutoff(p))
				p.EvictDue = p.EvictDue || p.MaxWait != nil && live.Before(*p.MaxWait)
				if live.Before(liveCutoff(p)) {
					p.OldestDue = max(p.OldestDue, liveCutoff(p).Sub(live))
				}
			}
			p.TxnsDue = p.TxnsDue || len(l.txns) > 0 && l.txns[0].Before(*p.Txns)
		}
		if p.LiveDue || p.EvictDue || p.TxnsDue {
			plan.Queues = append(plan.Queues, p)
		}
	}
	return plan, nil
}

func oldest(at []time.Time) time.Time {
	if len(at) == 0 {
		return time.Time{}
	}
	return at[0]
}

// liveCutoff is the later cutoff of the two rules.
func liveCutoff(q QueuePlan) (at time.Time) {
	if q.All != nil {
		at = *q.All
	}
	if q.Completed != nil && q.Completed.After(at) {
		at = *q.Completed
	}
	return at
}

// page returns the partitions in a key range, ordered by the time that at returns.
func (s *fakeSession) page(q QueuePlan, after, until PartitionKey, limit int, cutoff time.Time,
	at func(*fakePartition) time.Time, due func(*fakePartition) bool,
) (p Page) {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	type keyed struct {
		key       PartitionKey
		partition *fakePartition
	}
	var partitions []keyed
	for _, fq := range s.db.queues {
		for _, l := range fq.partitions {
			key := PartitionKey{At: at(l), ID: l.id}
			if fq.id != q.Queue || key.At.IsZero() || !key.At.Before(cutoff) || !before(after, key) {
				continue
			}
			if until != (PartitionKey{}) && before(until, key) {
				continue
			}
			partitions = append(partitions, keyed{key, l})
		}
	}
	slices.SortFunc(partitions, func(a, b keyed) int {
		if before(a.key, b.key) {
			return -1
		}
		return 1
	})
	partitions = partitions[:min(limit, len(partitions))]
	for _, l := range partitions {
		p.Examined++
		p.Last = l.key
		if due(l.partition) {
			p.Due = append(p.Due, l.partition.id)
		}
	}
	slices.SortFunc(p.Due, func(a, b uuid.UUID) int { return bytes.Compare(a[:], b[:]) })
	return p
}

func live(l *fakePartition) time.Time    { return oldest(l.segments) }
func sidecar(l *fakePartition) time.Time { return oldest(l.txns) }
func always(*fakePartition) bool         { return true }

func (s *fakeSession) RetentionPage(ctx context.Context, q QueuePlan, after, until PartitionKey, limit int) (Page, error) {
	if err := s.enter(ctx, "RetentionPage", uuid.Nil); err != nil {
		return Page{}, err
	}
	return s.page(q, after, until, limit, liveCutoff(q), live, func(l *fakePartition) bool {
		return q.All != nil && live(l).Before(*q.All) || q.Completed != nil && (l.consumed > 0 || l.half)
	}), nil
}

func (s *fakeSession) TxnsPage(ctx context.Context, q QueuePlan, after PartitionKey, limit int) (Page, error) {
	if err := s.enter(ctx, "TxnsPage", uuid.Nil); err != nil {
		return Page{}, err
	}
	return s.page(q, after, PartitionKey{}, limit, *q.Txns, sidecar, always), nil
}

func (s *fakeSession) EvictPage(ctx context.Context, q QueuePlan, after PartitionKey, limit int) (Page, error) {
	if err := s.enter(ctx, "EvictPage", uuid.Nil); err != nil {
		return Page{}, err
	}
	return s.page(q, after, PartitionKey{}, limit, *q.MaxWait, live, always), nil
}

// lockPartition begins a step: it finds the partition and waits for its lock.
func (s *fakeSession) lockPartition(ctx context.Context, name string, pid uuid.UUID) (*fakePartition, error) {
	if err := s.enter(ctx, name, pid); err != nil {
		return nil, err
	}
	s.db.mu.Lock()
	partition := s.db.partition(pid)
	locked, broken := partition.locked, partition.broken
	s.db.mu.Unlock()
	if locked {
		time.Sleep(s.waits)
		return nil, errLocked
	}
	return partition, broken
}

// partition returns the partition with this id, or an empty one.
func (d *database) partition(pid uuid.UUID) *fakePartition {
	for _, q := range d.queues {
		for _, l := range q.partitions {
			if l.id == pid {
				return l
			}
		}
	}
	return &fakePartition{}
}

// cut counts the leading rows that may be deleted, up to rows.
func cut(from []time.Time, rows int, may func(i int, at time.Time) bool) (n int) {
	for n < len(from) && n < rows && may(n, from[n]) {
		n++
	}
	return n
}

func (s *fakeSession) RetentionStep(ctx context.Context, pid uuid.UUID, all, completed *time.Time, rows int) (Step, error) {
	return s.cutSegments(ctx, "RetentionStep", pid, all, completed, rows)
}

func (s *fakeSession) EvictStep(ctx context.Context, pid uuid.UUID, cutoff time.Time, rows int) (Step, error) {
	return s.cutSegments(ctx, "EvictStep", pid, &cutoff, nil, rows)
}

func (s *fakeSession) cutSegments(ctx context.Context, name string, pid uuid.UUID, all, completed *time.Time, rows int) (Step, error) {
	l, err := s.lockPartition(ctx, name, pid)
	if err != nil {
		return Step{}, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	return l.cutSegments(all, completed, rows), nil
}

func (l *fakePartition) cutSegments(all, completed *time.Time, rows int) Step {
	n := cut(l.segments, rows, func(i int, at time.Time) bool {
		return all != nil && at.Before(*all) || completed != nil && at.Before(*completed) && i < l.consumed
	})
	l.segments = l.segments[n:]
	l.consumed = max(l.consumed-n, min(l.consumed, 0))
	return Step{Deleted: int64(n), Messages: 10 * int64(n), Bytes: 100 * int64(n), Done: n < rows}
}

func (s *fakeSession) SharedRetentionStep(
	ctx context.Context, _ uuid.UUID, pids []uuid.UUID, all, completed *time.Time, rows int,
) (SharedStep, error) {
	return s.shared(ctx, "SharedRetentionStep", pids, rows, func(l *fakePartition, rows int) Step { return l.cutSegments(all, completed, rows) })
}

func (s *fakeSession) SharedEvictStep(ctx context.Context, _ uuid.UUID, pids []uuid.UUID, cutoff time.Time, rows int) (SharedStep, error) {
	return s.shared(ctx, "SharedEvictStep", pids, rows, func(l *fakePartition, rows int) Step { return l.cutSegments(&cutoff, nil, rows) })
}

func (s *fakeSession) SharedTxnsStep(ctx context.Context, pids []uuid.UUID, cutoff time.Time, rows int) (SharedStep, error) {
	return s.shared(ctx, "SharedTxnsStep", pids, rows, func(l *fakePartition, rows int) Step { return l.cutTxns(cutoff, rows) })
}

// shared runs a shared step. It tries step on a copy of each partition, and keeps the copy if it fits.
func (s *fakeSession) shared(
	ctx context.Context, name string, pids []uuid.UUID, rows int, step func(l *fakePartition, rows int) Step,
) (out SharedStep, err error) {
	if err := s.enter(ctx, name, pids[0]); err != nil {
		return out, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.db.offered = append(s.db.offered, len(pids))
	for _, pid := range pids {
		if err := s.db.partition(pid).broken; err != nil {
			return out, err
		}
	}
	shallow, total := min(s.db.shallow, rows), int64(0)
	for _, pid := range pids {
		l := s.db.partition(pid)
		after := *l
		got := step(&after, shallow+1)
		if l.locked || shallow == 0 || got.Deleted > int64(shallow) {
			out.Alone = append(out.Alone, pid)
			continue
		}
		switch total += got.Deleted; {
		case got.Deleted == 0:
			out.Kept = append(out.Kept, pid)
		case total > int64(rows):
			out.Later = append(out.Later, pid)
		default:
			*l = after
			out.Deleted, out.Messages, out.Bytes = total, out.Messages+got.Messages, out.Bytes+got.Bytes
		}
	}
	return out, nil
}

func (s *fakeSession) TxnsStep(ctx context.Context, pid uuid.UUID, cutoff time.Time, rows int) (Step, error) {
	l, err := s.lockPartition(ctx, "TxnsStep", pid)
	if err != nil {
		return Step{}, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	return l.cutTxns(cutoff, rows), nil
}

func (l *fakePartition) cutTxns(cutoff time.Time, rows int) Step {
	n := cut(l.txns, rows, func(_ int, at time.Time) bool { return at.Before(cutoff) })
	l.txns = l.txns[n:]
	return Step{Deleted: int64(n), Done: n < rows}
}

func (s *fakeSession) NextEviction(ctx context.Context) (next *time.Duration, err error) {
	if err := s.enter(ctx, "NextEviction", uuid.Nil); err != nil {
		return nil, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	for _, q := range s.db.queues {
		for _, l := range q.partitions {
			if q.maxWait == 0 || len(l.segments) == 0 {
				continue
			}
			if wait := time.Until(l.segments[0].Add(q.maxWait)); next == nil || wait < *next {
				next = &wait
			}
		}
	}
	return next, nil
}

func (s *fakeSession) Forecast(ctx context.Context, pid uuid.UUID, all, completed *time.Time) (Step, error) {
	if err := s.enter(ctx, "Forecast", pid); err != nil {
		return Step{}, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	l := s.db.partition(pid)
	n := cut(l.segments, len(l.segments), func(i int, at time.Time) bool {
		return all != nil && at.Before(*all) || completed != nil && at.Before(*completed) && i < l.consumed
	})
	return Step{Deleted: int64(n), Messages: 10 * int64(n), Bytes: 100 * int64(n)}, nil
}

func (s *fakeSession) ForecastTxns(ctx context.Context, pid uuid.UUID, cutoff time.Time) (int64, error) {
	if err := s.enter(ctx, "ForecastTxns", pid); err != nil {
		return 0, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	l := s.db.partition(pid)
	return int64(cut(l.txns, len(l.txns), func(_ int, at time.Time) bool { return at.Before(cutoff) })), nil
}

func (s *fakeSession) ForecastCleanup(ctx context.Context, _ time.Time, after PartitionKey, rows int) (Cleanup, error) {
	if err := s.enter(ctx, "ForecastCleanup", after.ID); err != nil {
		return Cleanup{}, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	n := min(s.db.dead-int64(partitionNumber(after.ID)), int64(rows))
	last := PartitionKey{ID: numbered(partitionNumber(after.ID) + int(n))}
	return Cleanup{Deleted: n, Examined: int(n), Last: last, Done: n < int64(rows)}, nil
}

func (s *fakeSession) ForecastMetrics(ctx context.Context, _ time.Time) (int64, error) {
	if err := s.enter(ctx, "ForecastMetrics", uuid.Nil); err != nil {
		return 0, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	return s.db.metrics, nil
}

func (s *fakeSession) CleanupStep(ctx context.Context, _ time.Time, after PartitionKey, rows int) (Cleanup, error) {
	if err := s.enter(ctx, "CleanupStep", after.ID); err != nil {
		return Cleanup{}, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	n := min(s.db.dead, int64(rows))
	s.db.dead -= n
	last := PartitionKey{ID: numbered(partitionNumber(after.ID) + int(n))}
	return Cleanup{Deleted: n, Examined: int(n), Last: last, Done: n < int64(rows)}, nil
}

func (s *fakeSession) PurgeMetrics(ctx context.Context, _ time.Time, rows int) (int64, error) {
	if err := s.enter(ctx, "PurgeMetrics", uuid.Nil); err != nil {
		return 0, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	n := min(s.db.metrics, int64(rows))
	s.db.metrics -= n
	return n, nil
}

// The phases that use the next five methods are tested against a database.
func (*fakeSession) AdjustFillfactor(context.Context) error                      { return nil }
func (*fakeSession) DeletionStep(context.Context, int) (int64, error)            { return 0, nil }
func (*fakeSession) ErasureStep(context.Context, int) (int64, error)             { return 0, nil }
func (*fakeSession) ForecastDeletion(context.Context) (int64, int64, error)      { return 0, 0, nil }
func (*fakeSession) ExpireTraces(context.Context, time.Time, int) (int64, error) { return 0, nil }
func (*fakeSession) ForecastTraces(context.Context, time.Time) (int64, error)    { return 0, nil }

func (s *fakeSession) WalkStep(ctx context.Context, after uuid.UUID, limit int, deep bool) (Walk, error) {
	name := "WalkStep"
	if deep {
		name = "WalkStep deep"
	}
	if err := s.enter(ctx, name, after); err != nil {
		return Walk{}, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	n, end := 0, deep && partitionNumber(after)+limit >= s.db.width
	if !deep {
		n = min(limit, s.db.wrong)
		s.db.wrong -= n
	}
	return Walk{Last: numbered(partitionNumber(after) + limit), Examined: limit, Repaired: n, End: end}, nil
}

func (s *fakeSession) ClockDue(ctx context.Context, name string, every time.Duration) (bool, error) {
	if err := s.enter(ctx, "ClockDue", uuid.Nil); err != nil {
		return false, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	if last, ok := s.db.clocks[name]; ok && time.Since(last) < every {
		return false, nil
	}
	s.db.clocks[name] = time.Now()
	return true, nil
}

func (s *fakeSession) Position(ctx context.Context, name string) (uuid.UUID, error) {
	if err := s.enter(ctx, "Position", uuid.Nil); err != nil {
		return uuid.Nil, err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	return s.db.positions[name], nil
}

func (s *fakeSession) SetPosition(ctx context.Context, name string, id uuid.UUID) error {
	if err := s.enter(ctx, "SetPosition", uuid.Nil); err != nil {
		return err
	}
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.db.positions[name] = id
	return nil
}

// numbered returns an id that sorts by n.
func numbered(n int) (id uuid.UUID) {
	binary.BigEndian.PutUint64(id[8:], uint64(n))
	return id
}

func partitionNumber(id uuid.UUID) int { return int(binary.BigEndian.Uint64(id[8:])) }

// fixture is one replica on a fake database, inside a synctest bubble.
type fixture struct {
	*Retention
	t     *testing.T
	db    *database
	lines *logtest.Recorder
	began time.Time
	next  int // number of the next partition or queue
}

// bubble runs a test on the synctest clock.
func bubble(t *testing.T, cfg Config, test func(t *testing.T, b *fixture)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := newDatabase()
		log, lines := logtest.NewRecorder()
		test(t, &fixture{Retention: newReplica(t, cfg, db, log), t: t, db: db, lines: lines, began: time.Now()})
	})
}

// bubbleCase is bubble in a subtest.
func bubbleCase(t *testing.T, name string, cfg Config, test func(t *testing.T, b *fixture)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { bubble(t, cfg, test) })
}

func newReplica(t *testing.T, cfg Config, db *database, log *slog.Logger) *Retention {
	t.Helper()
	return newRetention(OrDefaults(t, cfg), Deps{Log: log, Meter: noop.Meter{}}, db.open, db.ledLatest)
}

// run calls Run for the duration d.
func (b *fixture) run(d time.Duration) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), d)
	defer cancel()
	require.NoError(b.t, b.Run(ctx))
	require.False(b.t, b.db.locked(), "the lock was kept")
}

// must requires that a pass has succeeded.
func (b *fixture) must(report Report, err error) Report {
	b.t.Helper()
	require.NoError(b.t, err)
	return report
}

// once runs a single pass, which must succeed.
func (b *fixture) once() Report {
	b.t.Helper()
	return b.must(b.Once(b.t.Context()))
}

// after changes the database under its lock when the duration d has passed.
func (b *fixture) after(d time.Duration, change func()) {
	time.AfterFunc(d, func() {
		b.db.mu.Lock()
		defer b.db.mu.Unlock()
		change()
	})
}

// waits returns the times between the calls with this name.
func (b *fixture) waits(name string) (out []time.Duration) {
	calls := b.db.named(name)
	for i := range calls[1:] {
		out = append(out, calls[i+1].at.Sub(calls[i].at))
	}
	return out
}

func (b *fixture) queue(q fakeQueue) *fakeQueue {
	b.next++
	q.id = numbered(b.next)
	if q.name == "" {
		q.name = "q"
	}
	b.db.mu.Lock()
	defer b.db.mu.Unlock()
	b.db.queues = append(b.db.queues, &q)
	return &q
}

// addPartitions adds n unconsumed partitions with the given number of segments each. The first
// segment has the given age, and each further one is a microsecond younger.
func (b *fixture) addPartitions(q *fakeQueue, n, segments int, age time.Duration) (out []*fakePartition) {
	b.db.mu.Lock()
	defer b.db.mu.Unlock()
	for range n {
		b.next++
		l := &fakePartition{id: numbered(b.next), consumed: -1}
		for i := range segments {
			l.segments = append(l.segments, time.Now().Add(-age+time.Duration(i)*time.Microsecond))
		}
		out = append(out, l)
	}
	q.partitions = append(q.partitions, out...)
	return out
}

// ago returns n timestamps of the given age.
func ago(n int, age time.Duration) (out []time.Time) {
	for range n {
		out = append(out, time.Now().Add(-age))
	}
	return out
}

// left counts the segments that are still there.
func (q *fakeQueue) left() (n int) {
	for _, l := range q.partitions {
		n += len(l.segments)
	}
	return n
}

// fail makes every call with one of these names return err.
func (d *database) fail(err error, names ...string) {
	d.hook = func(call string) error {
		if slices.Contains(names, call) {
			return err
		}
		return nil
	}
}
