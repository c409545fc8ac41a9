package dedup_test

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"golang.org/x/sync/errgroup"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// TestMain lowers the number of cases per property test, because each is slow. The flag
// -rapid.checks overrides it.
func TestMain(m *testing.M) {
	flag.Parse()
	asked := false
	flag.Visit(func(f *flag.Flag) { asked = asked || f.Name == "rapid.checks" })
	if !asked {
		_ = flag.Set("rapid.checks", longtest.Pick("10", "40"))
	}
	os.Exit(pgtest.Main(m))
}

// world is a database that several caches share.
type world struct {
	db    *pgdb.DB
	store *store.Store
	mu    sync.Mutex
	clock time.Time // the caches' clock; it is frozen so that a busy machine does not trigger slowAfter
}

func newWorld(t testing.TB) *world {
	t.Helper()
	db := pgtest.New(t)
	return &world{db: db, store: store.New(db), clock: time.Now()}
}

func (w *world) now() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.clock
}

func (w *world) pass(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clock = w.clock.Add(d)
}

func (w *world) cache(t require.TestingT, bytes int64) *dedup.Cache {
	c, err := dedup.New(dedup.Config{Bytes: bytes, Wait: time.Minute}, dedup.Deps{
		Store: w.store, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler), Now: w.now,
	})
	require.NoError(t, err)
	return c
}

func (w *world) exec(t require.TestingT, sql string, args ...any) {
	require.NoError(t, w.db.Do(context.Background(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql, args...)
		return err
	}))
}

func (w *world) configure(t require.TestingT, queue string, window int) {
	_, err := sqlcall.ForAll(w.db).JSON(context.Background(), "test", sqltest.ConfigureQueue, queue, fmt.Sprintf(`{"dedupWindowSeconds": %d}`, window), store.DefaultTenant())
	require.NoError(t, err)
}

func hashOf(id uint64) []byte {
	r := rand.New(rand.NewPCG(id, 7))
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, r.Uint64()), r.Uint64())
}

func segmentOf(l dedup.Partition, ids []uint64) store.PushSegment {
	s := store.PushSegment{Tenant: l.Tenant, Queue: l.Queue, Partition: l.Partition, Count: len(ids), Blob: []byte{1}, Verified: store.VerifiedNone}
	for _, id := range ids {
		s.Hashes = append(s.Hashes, hashOf(id)...)
	}
	return s
}

func marked(s store.PushSegment, m dedup.Mark) store.PushSegment {
	s.PartitionID, s.Window, s.Verified, s.Suspects = m.PartitionID, m.Window, m.Verified, m.Suspects
	return s
}

// unreadable fails every read of a cache.
type unreadable struct{ dedup.Store }

func (unreadable) DedupStates(context.Context, []store.DedupQuery, int, int) ([]*store.DedupState, error) {
	return nil, io.ErrUnexpectedEOF
}

// blindCache returns a cache that verifies nothing.
func blindCache(t require.TestingT) *dedup.Cache {
	c, err := dedup.New(dedup.Config{Bytes: 1 << 20}, dedup.Deps{Store: unreadable{}, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	return c
}

// push submits a segment with its watermark, and notifies the cache if it was stored.
func (w *world) push(t require.TestingT, c *dedup.Cache, l dedup.Partition, s store.PushSegment) store.PushVerdict {
	v, err := w.store.PushBundle(context.Background(), []store.PushSegment{s}, store.WaitForLocks)
	require.NoError(t, err)
	if v[0].Status == store.PushQueued {
		c.Wrote(l, v[0].PartitionID, v[0].BaseOffset, v[0].CreatedAt, s.Hashes)
	}
	return v[0]
}

// model holds all rows of a partition with their ages, and predicts the result of a push.
type model struct {
	rows   []modelRow
	purged int64 // offsets below this were purged
	last   int64
}

type modelRow struct {
	base int64
	ids  []uint64
	age  int // seconds
}

// duplicates returns the ids that are already in the window, each with its lowest offset.
func (m *model) duplicates(ids []uint64, window int) (dups []store.Dup) {
	for i, id := range ids {
		for _, r := range m.rows {
			if r.age >= window || r.base < m.purged {
				continue
			}
			if at := slices.Index(r.ids, id); at >= 0 {
				dups = append(dups, store.Dup{Index: i, Offset: r.base + int64(at)})
				break
			}
		}
	}
	return dups
}

// requireDuplicates compares the reported duplicates with the expected ones. If an id is in more
// rows than a Mark can list, which requires the window to have been 0 for a while, a newer copy may
// be reported.
func (m *model) requireDuplicates(t require.TestingT, want, got []store.Dup, window int) {
	require.Len(t, got, len(want))
	for i, d := range want {
		require.Equal(t, d.Index, got[i].Index)
		if d.Offset == got[i].Offset {
			continue
		}
		copies, frames, found := m.copies(d.Offset, got[i].Offset, window)
		require.True(t, found, "offset %d holds no copy of the one at %d", got[i].Offset, d.Offset)
		require.True(t, copies > dedup.MaxSuspects || frames > dedup.MaxSuspectFrames,
			"offset %d in place of %d, though %d rows of %d frames could be listed", got[i].Offset, d.Offset, copies, frames)
	}
}

// copies counts the rows in the window that contain the id stored at the offset at, and their
// frames. found reports whether the offset other holds the same id.
func (m *model) copies(at, other int64, window int) (rows, frames int, found bool) {
	id, known := m.id(at)
	second, stored := m.id(other)
	for _, r := range m.rows {
		if r.age < window && r.base >= m.purged && slices.Contains(r.ids, id) {
			rows++
			frames += len(r.ids)
		}
	}
	return rows, frames, known && stored && id == second
}

// id returns the id stored at an offset.
func (m *model) id(offset int64) (id uint64, ok bool) {
	for _, r := range m.rows {
		if n := offset - r.base; n >= 0 && n < int64(len(r.ids)) {
			return r.ids[n], true
		}
	}
	return 0, false
}

// Four writers share a partition: two with a cache, one whose cache is too small, and one without.
// The window changes, rows age and are purged, and the partition is recreated. Every result must
// match the model, so no duplicate within the window is stored and no new id is rejected.
func TestCachesNeverChangeAResult(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	number := 0
	rapid.Check(t, func(t *rapid.T) {
		number++
		l := dedup.Partition{Tenant: store.DefaultTenant(), Queue: fmt.Sprint("q", number), Partition: "p"}
		caches := []*dedup.Cache{w.cache(t, 64<<20), w.cache(t, 64<<20), w.cache(t, 1), blindCache(t)}
		type waiting struct {
			cache *dedup.Cache
			ids   []uint64
			mark  dedup.Mark
		}
		var pending []waiting
		m := &model{last: -1}
		window := 3600
		var pid uuid.UUID
		nextID := uint64(0)
		draw := func() []uint64 {
			n := rapid.SampledFrom([]int{1, 1, 2, 5, 300, 5000}).Draw(t, "frames")
			ids := make([]uint64, 0, n)
			for range n {
				nextID++
				ids = append(ids, nextID)
			}
			if len(m.rows) > 0 && rapid.Bool().Draw(t, "resend") {
				r := m.rows[rapid.IntRange(0, len(m.rows)-1).Draw(t, "row")]
				ids[rapid.IntRange(0, n-1).Draw(t, "at")] = r.ids[rapid.IntRange(0, len(r.ids)-1).Draw(t, "id")]
			}
			if len(m.rows) > 0 && rapid.IntRange(0, 3).Draw(t, "whole") == 0 {
				ids = slices.Clone(m.rows[rapid.IntRange(0, len(m.rows)-1).Draw(t, "row")].ids)
			}
			return ids
		}
		submit := func(p waiting) {
			dups := m.duplicates(p.ids, window)
			v := w.push(t, p.cache, l, marked(segmentOf(l, p.ids), p.mark))
			if len(dups) > 0 {
				require.Equal(t, store.PushDuplicate, v.Status, "marked %v, %v", p.mark, dups)
				m.requireDuplicates(t, dups, v.Dups, window)
				return
			}
			require.Equal(t, store.PushQueued, v.Status, "rejected as %v", v.Dups)
			if v.PartitionID != pid {
				pid, m = v.PartitionID, &model{last: -1}
			}
			require.Equal(t, m.last+1, v.BaseOffset)
			m.rows = append(m.rows, modelRow{base: v.BaseOffset, ids: p.ids})
			m.last += int64(len(p.ids))
		}
		mark := func(t *rapid.T) waiting {
			p := waiting{cache: caches[rapid.IntRange(0, len(caches)-1).Draw(t, "cache")], ids: draw()}
			p.mark = p.cache.Mark(context.Background(), l, segmentOf(l, p.ids).Hashes)
			return p
		}
		t.Repeat(map[string]func(*rapid.T){
			"push":  func(t *rapid.T) { submit(mark(t)) },
			"again": func(t *rapid.T) { submit(mark(t)) },
			"mark":  func(t *rapid.T) { pending = append(pending, mark(t)) },
			"submit": func(t *rapid.T) {
				if len(pending) > 0 {
					submit(pending[0])
					pending = pending[1:]
				}
			},
			"configure": func(t *rapid.T) {
				window = rapid.SampledFrom([]int{0, 600, 3600, 7200}).Draw(t, "window")
				w.configure(t, l.Queue, window)
				if rapid.Bool().Draw(t, "announced") {
					caches[0].ForgetQueue(l.Tenant, l.Queue)
				}
			},
			"age": func(t *rapid.T) {
				w.exec(t, `UPDATE queen.log_txns SET created_at = created_at - interval '900 s' WHERE partition_id = $1`, pid)
				for i := range m.rows {
					m.rows[i].age += 900
				}
			},
			"purge": func(t *rapid.T) {
				upto := m.purged
				for _, r := range m.rows {
					if r.age > max(window, 900) {
						upto = max(upto, r.base+int64(len(r.ids)))
					}
				}
				m.purged = upto
				w.exec(t, `DELETE FROM queen.log_txns WHERE partition_id = $1 AND base_offset < $2`, pid, upto)
				w.exec(t, `UPDATE queen.log_partitions SET txns_start = $2 WHERE id = $1`, pid, upto)
			},
			"recreate": func(t *rapid.T) {
				if rapid.IntRange(0, 4).Draw(t, "really") > 0 {
					return
				}
				w.exec(t, `DELETE FROM queen.log_txns WHERE partition_id = $1`, pid)
				w.exec(t, `DELETE FROM queen.log_partitions WHERE id = $1`, pid)
				m = &model{last: -1}
			},
			"time": func(*rapid.T) { w.pass(31 * time.Second) },
			"":     func(*rapid.T) {},
		})
	})
}

// Brokers concurrently push ids from a small pool to one partition, and each id is stored once.
func TestBrokersThatRaceStoreEveryIDOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	l := dedup.Partition{Tenant: store.DefaultTenant(), Queue: "q", Partition: "p"}
	caches := []*dedup.Cache{w.cache(t, 1<<20), w.cache(t, 1<<20), w.cache(t, 1), blindCache(t)}
	ids := longtest.Pick[uint64](100, 400)
	var drawn sync.Map
	var writers errgroup.Group
	for n, c := range caches {
		writers.Go(func() error {
			rng := rand.New(rand.NewPCG(uint64(n), 1))
			for range longtest.Pick(15, 60) {
				todo := map[uint64]bool{}
				for range 1 + rng.IntN(20) {
					id := rng.Uint64N(ids)
					todo[id] = true
					drawn.Store(id, true)
				}
				for len(todo) > 0 { // resubmit without the duplicates
					var list []uint64
					for id := range todo {
						list = append(list, id)
					}
					s := segmentOf(l, list)
					v := w.push(t, c, l, marked(s, c.Mark(context.Background(), l, s.Hashes)))
					if v.Status == store.PushQueued {
						break
					}
					for _, d := range v.Dups {
						delete(todo, list[d.Index])
					}
				}
			}
			return nil
		})
	}
	require.NoError(t, writers.Wait())
	var stored, distinct int
	require.NoError(t, w.db.Do(t.Context(), "count", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `SELECT count(*), count(DISTINCT x.h) FROM queen.log_txns AS t, queen.log_unnest_hashes(t.hashes) AS x`).Scan(&stored, &distinct)
	}))
	require.Equal(t, distinct, stored)
	drawn.Range(func(any, any) bool { distinct--; return true })
	require.Zero(t, distinct)
}

// history inserts the sidecar rows of a long window directly.
func (w *world) history(t require.TestingT, l dedup.Partition, rows, frames int) uuid.UUID {
	v := w.push(t, blindCache(t), l, segmentOf(l, []uint64{1}))
	const chunk = 20_000 // rows per statement
	for from := 0; from < rows; from += chunk {
		w.exec(t, `INSERT INTO queen.log_txns
			SELECT $1, 1 + g * $3::INT, (g + 1) * $3::INT, now() - interval '600 s' + make_interval(secs => 600.0 * g / $2::INT),
				(SELECT string_agg(decode(md5((g * 10000::BIGINT + i)::TEXT), 'hex'), '') FROM generate_series(1, $3::INT) AS i WHERE g >= 0)
			FROM generate_series($4::INT, $5::INT) AS g`, v.PartitionID, rows, frames, from, min(from+chunk, rows)-1)
	}
	w.exec(t, `UPDATE queen.log_txns SET created_at = now() - interval '600 s' WHERE partition_id = $1 AND base_offset = 0`, v.PartitionID)
	w.exec(t, `UPDATE queen.log_partitions SET last_offset = $2 WHERE id = $1`, v.PartitionID, rows*frames)
	w.exec(t, `ANALYZE queen.log_txns`)
	return v.PartitionID
}

// Invariant no-dedup-scan-under-lock: Mark reads a long window while another transaction holds the
// partition lock, and leaves SQL almost nothing to search, whether or not the window fits the
// budget.
func TestNoWindowIsScannedUnderTheLock(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	l := dedup.Partition{Tenant: store.DefaultTenant(), Queue: "q", Partition: "p"}
	rows, frames := longtest.Pick(400, 2000), 100
	pid := w.history(t, l, rows, frames)
	for name, bytes := range map[string]int64{"warm": 64 << 20, "suppressed": 1} {
		c := w.cache(t, bytes)
		s := segmentOf(l, []uint64{1_000_000, 1})
		var m dedup.Mark
		require.NoError(t, w.db.Do(t.Context(), "hold", func(ctx context.Context, conn *pgx.Conn) error {
			tx, err := conn.Begin(ctx)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback(ctx) }()
			if _, err := tx.Exec(ctx, `SELECT FROM queen.log_partitions WHERE id = $1 FOR UPDATE`, pid); err != nil {
				return err
			}
			m = c.Mark(ctx, l, s.Hashes)
			return nil
		}))
		require.Equal(t, dedup.Mark{PartitionID: pid, Window: 3600, Verified: int64(rows * frames), Suspects: []int64{0}}, m, name)
		v := w.push(t, c, l, marked(s, m))
		require.Equal(t, store.PushDuplicate, v.Status)
		require.Equal(t, []store.Dup{{Index: 1}}, v.Dups)
	}
}

// Invariant dedup-memory: the duration of the push call is an upper bound on its lock time. The
// test takes the fastest of several calls, to exclude noise from the machine.
func TestTinyBudgetHoldsTheLockUnderFiftyMilliseconds(t *testing.T) {
	longtest.Skip(t)
	t.Parallel()
	w := newWorld(t)
	l := dedup.Partition{Tenant: store.DefaultTenant(), Queue: "q", Partition: "p"}
	w.history(t, l, 5000, 100)
	c := w.cache(t, 1)
	const limit = 50 * time.Millisecond
	held := limit
	for n := uint64(0); n < 10 && held >= limit; n++ {
		ids := make([]uint64, 100)
		for i := range ids {
			ids[i] = 1_000_000*(n+1) + uint64(i)
		}
		s := segmentOf(l, ids)
		s = marked(s, c.Mark(t.Context(), l, s.Hashes))
		began := time.Now()
		require.Equal(t, store.PushQueued, w.push(t, c, l, s).Status)
		held = time.Since(began)
	}
	require.Less(t, held, limit)
}

// BenchmarkHydrate loads a window of ten minutes at 4000 messages per second.
func BenchmarkHydrate(b *testing.B) {
	for _, frames := range []int{8, 100} {
		b.Run(fmt.Sprint("rows of ", frames), func(b *testing.B) {
			w := newWorld(b)
			l := dedup.Partition{Tenant: store.DefaultTenant(), Queue: "q", Partition: "p"}
			w.history(b, l, 2_400_000/frames, frames)
			for b.Loop() {
				c := w.cache(b, 64<<20)
				if m := c.Mark(b.Context(), l, hashOf(5)); m.Verified < 2_390_000 {
					b.Fatal(m)
				}
			}
		})
	}
}
