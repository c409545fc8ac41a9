package ackfusion_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/fusion/ackfusion"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// call is one transaction. It blocks until the test sends its response.
type call struct {
	rows  []store.AckRow
	wait  bool
	reply chan respond
}

type respond struct {
	errors map[byte]string // error text by partition
	err    error
}

func (c *call) partitions() (partitions []byte) {
	for _, r := range c.rows {
		partitions = append(partitions, r.PartitionID[0])
	}
	return partitions
}

// fakeStore passes every call to the test.
type fakeStore struct{ calls chan *call }

func (f *fakeStore) AckWhole(_ context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error) {
	c := &call{rows, wait, make(chan respond)}
	f.calls <- c
	a := <-c.reply
	if a.err != nil {
		return nil, a.err
	}
	out := make([]store.AckOutcome, len(rows))
	for i, r := range rows {
		text := a.errors[r.PartitionID[0]]
		out[i] = store.AckOutcome{OK: text == "", Error: text, Released: text == ""}
	}
	return out, nil
}

type bundle struct {
	t     *testing.T
	fuser *ackfusion.Fuser
	store *fakeStore
	gate  *admission.Gate
	wg    sync.WaitGroup
}

const (
	maxWait    = 10 * time.Second
	maxWaiting = 8
)

func setup(t *testing.T, cfg ackfusion.Config, slots int) *bundle {
	t.Helper()
	b := &bundle{t: t, store: &fakeStore{calls: make(chan *call, 100)}}
	var err error
	b.gate, err = admission.New(admission.Config{Slots: slots, MaxWait: maxWait, MaxWaiting: maxWaiting}, noop.Meter{})
	require.NoError(t, err)
	b.fuser, err = ackfusion.New(cfg, ackfusion.Deps{
		Store: b.store, Admission: b.gate, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	return b
}

// on runs a test in a synctest bubble, with one shard by default.
func on(t *testing.T, cfg ackfusion.Config, test func(t *testing.T, b *bundle)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg.Shards = 1
		b := setup(t, cfg, 8)
		test(t, b)
		b.wg.Wait()
		require.Empty(t, b.store.calls)
	})
}

// row returns an ack whose partition and worker are both derived from the given number.
func row(partition byte) store.AckRow {
	return store.AckRow{PartitionID: uuid.UUID{partition}, Group: "g", Worker: fmt.Sprint("w", partition), End: 7, Count: 3}
}

// request is a call of Ack that runs in the background.
type request struct {
	results []ackfusion.Result
	err     error
	done    bool
}

func (b *bundle) ack(rows ...store.AckRow) *request {
	b.t.Helper()
	r := &request{}
	b.wg.Go(func() {
		r.results, r.err = b.fuser.Ack(context.Background(), rows)
		r.done = true
	})
	synctest.Wait()
	return r
}

// next returns the next call of the store.
func (b *bundle) next() *call {
	b.t.Helper()
	synctest.Wait()
	select {
	case c := <-b.store.calls:
		return c
	default:
		b.t.Fatal("no call")
		return nil
	}
}

func (b *bundle) idle() bool {
	synctest.Wait()
	return len(b.store.calls) == 0
}

func (c *call) respond(a respond) {
	c.reply <- a
	synctest.Wait()
}

func committed(n int) []ackfusion.Result { return make([]ackfusion.Result, n) }

func TestIdleShardFlushesImmediately(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		start := time.Now()
		r := b.ack(row(1))
		c := b.next()
		require.Equal(t, []store.AckRow{row(1)}, c.rows)
		require.True(t, c.wait)
		require.False(t, r.done, "no ack returns before the commit")
		c.respond(respond{})
		require.True(t, r.done)
		require.Equal(t, committed(1), r.results)
		require.Zero(t, time.Since(start))
	})
}

func TestAcksThatArriveDuringAFlushShareTheNext(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		first := b.ack(row(1))
		c := b.next()
		later := []*request{b.ack(row(2)), b.ack(row(3), row(4))}
		require.True(t, b.idle(), "one batch at a time")
		c.respond(respond{})
		require.True(t, first.done)
		c = b.next()
		require.Equal(t, []byte{2, 3, 4}, c.partitions())
		require.False(t, c.wait)
		c.respond(respond{})
		require.Equal(t, committed(1), later[0].results)
		require.Equal(t, committed(2), later[1].results)
	})
}

func TestRowsOfOneLeaseAreMergedWithTheLargerEnd(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		b.ack(row(1))
		c := b.next()
		longer, unrelated, shorter := row(2), row(2), row(2)
		longer.End, longer.Count, unrelated.Worker, shorter.End = 9, 5, "x", 1
		rs := []*request{b.ack(row(2)), b.ack(longer), b.ack(unrelated), b.ack(shorter)}
		c.respond(respond{})
		c = b.next()
		require.Equal(t, []store.AckRow{longer, unrelated}, c.rows, "rows of different leases are not merged")
		c.respond(respond{})
		for _, r := range rs {
			require.Equal(t, committed(1), r.results)
		}
	})
}

func TestRowsWithHashesAreNotMerged(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		b.ack(row(0))
		b.ack(row(1))
		for i := range byte(2) {
			named := row(1)
			named.Hashes = [][16]byte{{i}}
			b.ack(named)
		}
		b.next().respond(respond{})
		c := b.next()
		require.Equal(t, []byte{1, 1, 1}, c.partitions())
		c.respond(respond{})
	})
}

func TestBatchIsLimitedToMaxRows(t *testing.T) {
	on(t, ackfusion.Config{MaxRows: 2}, func(t *testing.T, b *bundle) {
		b.ack(row(1), row(2), row(3), row(4), row(5))
		for _, want := range [][]byte{{1, 2}, {3, 4}, {5}} {
			c := b.next()
			require.Equal(t, want, c.partitions())
			c.respond(respond{})
		}
	})
}

func TestShardsFlushConcurrently(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, ackfusion.Config{Shards: 2}, 8)
		other := row(2)
		other.PartitionID[15] = 1
		r := b.ack(row(1), other)
		b.next().respond(respond{})
		require.False(t, r.done)
		b.next().respond(respond{})
		require.Equal(t, committed(2), r.results)
	})
}

func TestRejectionAffectsOnlyItsRow(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		r := b.ack(row(1), row(2))
		b.next().respond(respond{errors: map[byte]string{1: "invalid or expired lease"}})
		require.Equal(t, []ackfusion.Result{{State: ackfusion.Rejected}, {State: ackfusion.Committed}}, r.results)
	})
}

func TestBatchDoesNotWaitForALockedCursor(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		held, free := b.ack(row(1), row(2)), b.ack(row(3))
		b.next().respond(respond{errors: map[byte]string{1: store.AckBusy}})
		bundle, alone := b.next(), b.next()
		if len(bundle.partitions()) != 1 || bundle.partitions()[0] != 3 {
			bundle, alone = alone, bundle
		}
		require.Equal(t, []byte{1}, alone.partitions())
		require.True(t, alone.wait)
		bundle.respond(respond{})
		require.True(t, free.done)
		// The ack that waits for its lock does not delay later batches.
		for partition := range byte(5) {
			r := b.ack(row(10 + partition))
			b.next().respond(respond{})
			require.True(t, r.done)
		}
		require.False(t, held.done)
		alone.respond(respond{})
		require.Equal(t, committed(2), held.results)
	})
}

func TestStuckBatchDoesNotBlockTheShard(t *testing.T) {
	on(t, ackfusion.Config{Hold: time.Millisecond}, func(t *testing.T, b *bundle) {
		stuck := b.ack(row(1))
		first := b.next()
		waiting := b.ack(row(2))
		time.Sleep(31 * time.Millisecond)
		require.True(t, b.idle())
		time.Sleep(time.Millisecond)
		c := b.next()
		require.Equal(t, []byte{2}, c.partitions())
		batched := b.ack(row(3))
		first.respond(respond{})
		require.True(t, stuck.done)
		require.True(t, b.idle(), "the end of a stuck batch does not start another")
		c.respond(respond{})
		require.True(t, waiting.done)
		b.next().respond(respond{})
		require.True(t, batched.done)

		// If no ack is waiting when a batch becomes stuck, the next ack starts a batch at once.
		time.Sleep(time.Second)
		b.ack(row(1))
		first = b.next()
		time.Sleep(time.Second)
		r := b.ack(row(2))
		b.next().respond(respond{})
		require.True(t, r.done)
		first.respond(respond{})
	})
}

func TestErrors(t *testing.T) {
	t.Parallel()
	aborted := &pgconn.PgError{Severity: "ERROR", Code: "40P01", Message: "deadlock detected"}
	rejected := &pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "data exception"}
	lost := context.DeadlineExceeded
	t.Run("an abort is retried", func(t *testing.T) {
		on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
			r := b.ack(row(1), row(2))
			for range 3 {
				b.next().respond(respond{err: aborted})
				time.Sleep(100 * time.Millisecond)
			}
			b.next().respond(respond{})
			require.Equal(t, committed(2), r.results)
		})
	})
	t.Run("until the deadline", func(t *testing.T) {
		on(t, ackfusion.Config{Deadline: time.Second}, func(t *testing.T, b *bundle) {
			start := time.Now()
			r := b.ack(row(1), row(2))
			for !r.done {
				select {
				case c := <-b.store.calls:
					c.respond(respond{err: aborted})
				default:
					time.Sleep(time.Millisecond)
				}
			}
			require.Equal(t, []ackfusion.Result{{State: ackfusion.Failed, Err: aborted}, {State: ackfusion.Failed, Err: aborted}}, r.results)
			require.LessOrEqual(t, time.Since(start), time.Second+time.Millisecond)
		})
	})
	t.Run("a lost response gives Unknown", func(t *testing.T) {
		on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
			r := b.ack(row(1), row(2))
			b.next().respond(respond{err: lost})
			require.Equal(t, []ackfusion.Result{{State: ackfusion.Unknown, Err: lost}, {State: ackfusion.Unknown, Err: lost}}, r.results)
		})
	})
	t.Run("a permanent error fails only its row", func(t *testing.T) {
		on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
			r := b.ack(row(1), row(2), row(3))
			b.next().respond(respond{err: rejected})
			for range 3 {
				c := b.next()
				require.Len(t, c.rows, 1)
				if c.partitions()[0] == 2 {
					c.respond(respond{err: rejected})
				} else {
					c.respond(respond{})
				}
			}
			require.Equal(t, []ackfusion.Result{{}, {State: ackfusion.Failed, Err: rejected}, {}}, r.results)
		})
	})
}

func TestTooManyWaitingRequestsAreRejected(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		for partition := range byte(maxWaiting) {
			b.ack(row(1 + partition))
		}
		r := b.ack(row(9))
		require.ErrorIs(t, r.err, ackfusion.ErrOverloaded)
		b.next().respond(respond{})
		b.next().respond(respond{})
		r = b.ack(row(9))
		b.next().respond(respond{})
		require.Equal(t, committed(1), r.results)
	})
}

func TestAckWaitsAtMostMaxWaitForASlot(t *testing.T) {
	overloaded := []ackfusion.Result{{State: ackfusion.Failed, Err: ackfusion.ErrOverloaded}}
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		var held []func()
		for {
			release, ok := acquire(t, b.gate)
			if !ok {
				break
			}
			held = append(held, release)
		}
		lead := b.ack(row(1))
		time.Sleep(maxWait - time.Second)
		late := b.ack(row(2), row(3))
		time.Sleep(time.Second)
		synctest.Wait()
		require.Equal(t, overloaded, lead.results, "no slot")
		require.True(t, late.done, "acks that arrived in the meantime are rejected too")
		require.Equal(t, overloaded[0], late.results[0])

		for _, release := range held {
			release()
		}
		r := b.ack(row(1))
		b.next().respond(respond{})
		require.Equal(t, committed(1), r.results, "the shard still works")
	})
}

func TestQueuedRowsTimeOut(t *testing.T) {
	// A Hold of one hour keeps the first batch from ever counting as stuck, so the shard waits for
	// it.
	on(t, ackfusion.Config{Hold: time.Hour}, func(t *testing.T, b *bundle) {
		b.ack(row(1))
		first := b.next()
		r := b.ack(row(2), row(3))
		time.Sleep(maxWait)
		synctest.Wait()
		require.Equal(t, []ackfusion.Result{
			{State: ackfusion.Failed, Err: ackfusion.ErrOverloaded}, {State: ackfusion.Failed, Err: ackfusion.ErrOverloaded},
		}, r.results)
		first.respond(respond{})
	})
}

func TestClientDisconnect(t *testing.T) {
	on(t, ackfusion.Config{}, func(t *testing.T, b *bundle) {
		ctx, cancel := context.WithCancel(context.Background())
		var r request
		b.wg.Go(func() { r.results, r.err = b.fuser.Ack(ctx, []store.AckRow{row(1)}) })
		c := b.next()
		cancel()
		c.respond(respond{})
		require.Equal(t, committed(1), r.results)
		_, err := b.fuser.Ack(ctx, []store.AckRow{row(1)})
		require.ErrorIs(t, err, context.Canceled)
	})
}

// counting is a store that commits at once and records the rows.
type counting struct {
	running, most atomic.Int32
	rows, calls   atomic.Int64
}

func (c *counting) AckWhole(_ context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error) {
	c.most.Store(max(c.most.Load(), c.running.Add(1)))
	defer c.running.Add(-1)
	c.calls.Add(1)
	c.rows.Add(int64(len(rows)))
	out := make([]store.AckOutcome, len(rows))
	for i := range out {
		switch {
		case !wait && rand.IntN(4) == 0:
			out[i].Error = store.AckBusy
		default:
			out[i].OK = true
		}
	}
	return out, nil
}

func TestEveryRowGetsOneResult(t *testing.T) {
	t.Parallel()
	c := &counting{}
	gate, err := admission.New(admission.Config{Slots: 8}, noop.Meter{})
	require.NoError(t, err)
	f, err := ackfusion.New(ackfusion.Config{Shards: 3, MaxRows: 4}, ackfusion.Deps{
		Store: c, Admission: gate, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	var wg sync.WaitGroup
	for w := range 16 {
		wg.Go(func() {
			for i := range 200 {
				rows := make([]store.AckRow, 1+i%5)
				for k := range rows {
					rows[k] = store.AckRow{Group: "g", Worker: fmt.Sprint(w, " ", i), End: 1}
					binary.BigEndian.PutUint64(rows[k].PartitionID[8:], rand.Uint64N(50))
				}
				results, err := f.Ack(context.Background(), rows)
				if err != nil || len(results) != len(rows) {
					t.Error(err, results)
				}
				for _, v := range results {
					if v.State != ackfusion.Committed {
						t.Error(v)
					}
				}
			}
		})
	}
	wg.Wait()
	require.LessOrEqual(t, c.most.Load(), int32(8), "slots")
	t.Logf("%d rows in %d calls", c.rows.Load(), c.calls.Load())
}

func TestDirect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, ackfusion.Config{}, 8)
		d := &ackfusion.Direct{Store: b.store, Admission: b.gate}
		lost := context.DeadlineExceeded
		rejected := &pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "data exception"}
		aborted := &pgconn.PgError{Severity: "ERROR", Code: "40001", Message: "again"}
		var results []ackfusion.Result
		b.wg.Go(func() {
			results, _ = d.Ack(context.Background(), []store.AckRow{row(1), row(2), row(3), row(4)})
		})
		for _, a := range []respond{{err: aborted}, {}, {errors: map[byte]string{2: "no leased batch"}}, {err: lost}, {err: rejected}} {
			c := b.next()
			require.Len(t, c.rows, 1)
			require.True(t, c.wait)
			c.respond(a)
			time.Sleep(time.Second)
		}
		b.wg.Wait()
		require.Equal(t, []ackfusion.Result{
			{}, {State: ackfusion.Rejected}, {State: ackfusion.Unknown, Err: lost}, {State: ackfusion.Failed, Err: rejected},
		}, results)

		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_, err := d.Ack(ctx, []store.AckRow{row(1)})
		require.ErrorIs(t, err, context.Canceled)
	})
}

func BenchmarkAckOfOneBatch(b *testing.B) {
	gate, err := admission.New(admission.Config{Slots: 8}, noop.Meter{})
	require.NoError(b, err)
	f, err := ackfusion.New(ackfusion.Config{}, ackfusion.Deps{
		Store: &counting{}, Admission: gate, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(b, err)
	rows := []store.AckRow{row(1)}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := f.Ack(context.Background(), rows); err != nil {
			b.Fatal(err)
		}
	}
}

// acquire takes a slot if one is free.
func acquire(t *testing.T, g *admission.Gate) (release func(), ok bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	release, err := g.Acquire(ctx, admission.Push)
	return release, err == nil
}

func TestTheWaitForASlotCountsTowardsTheDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, ackfusion.Config{Shards: 1, Deadline: maxWait / 2}, 2)
		var releases []func()
		for range 2 {
			release, err := b.gate.Acquire(t.Context(), admission.Ack)
			require.NoError(t, err)
			releases = append(releases, release)
		}
		r := b.ack(row(1))
		time.Sleep(maxWait / 2)
		for _, release := range releases {
			release()
		}
		b.next().reply <- respond{err: pgdb.ErrPool}
		time.Sleep(time.Second) // the batch is still retried for minRetry
		b.next().reply <- respond{err: pgdb.ErrPool}
		b.wg.Wait()
		require.ErrorIs(t, r.results[0].Err, pgdb.ErrPool)
	})
}
