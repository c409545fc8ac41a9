package timers

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

// BenchmarkDrain drains a backlog in 100 partitions, once with the real pass and once with a
// sequential baseline that uses the same claim size. Set QUEEN_TEST_PG_URL for realistic results,
// because the test server runs without fsync.
func BenchmarkDrain(b *testing.B) {
	for _, size := range []int{200, 1000} {
		b.Run(fmt.Sprintf("claims of %d", size), func(b *testing.B) {
			db := pgtest.New(b)
			cfg := defaults()
			cfg.ClaimBatch = size
			s := quietSweeper(b, cfg, db)
			var pass, peer time.Duration
			const timers = 50_000
			for b.Loop() {
				backlog(b, db, timers, 100)
				began := time.Now()
				r, err := s.drainAll(b.Context())
				pass += time.Since(began)
				require.NoError(b, err)
				require.Equal(b, timers, r.Fired)

				backlog(b, db, timers, 100)
				began = time.Now()
				drainSequentially(b, s, size)
				peer += time.Since(began)
			}
			b.ReportMetric(float64(timers*b.N)/pass.Seconds(), "timers/s")
			b.ReportMetric(float64(timers*b.N)/peer.Seconds(), "peer-timers/s")
			b.ReportMetric(peer.Seconds()/pass.Seconds(), "ratio")
		})
	}
}

// BenchmarkDrainByTwo compares draining a backlog with one sweeper and with two.
func BenchmarkDrainByTwo(b *testing.B) {
	db := pgtest.New(b)
	sweepers := []*Sweeper{quietSweeper(b, defaults(), db), quietSweeper(b, defaults(), db)}
	var alone, together time.Duration
	const timers = 50_000
	for b.Loop() {
		for n, took := range map[int]*time.Duration{1: &alone, 2: &together} {
			backlog(b, db, timers, 100)
			var fired atomic.Int64
			var running errgroup.Group
			began := time.Now()
			for _, s := range sweepers[:n] {
				running.Go(func() error {
					r, err := s.drainAll(b.Context())
					fired.Add(int64(r.Fired))
					return err
				})
			}
			require.NoError(b, running.Wait())
			*took += time.Since(began)
			require.EqualValues(b, timers, fired.Load())
		}
	}
	b.ReportMetric(float64(timers*b.N)/alone.Seconds(), "timers/s")
	b.ReportMetric(float64(timers*b.N)/together.Seconds(), "two-timers/s")
	b.ReportMetric(alone.Seconds()/together.Seconds(), "ratio")
}

// drainSequentially claims, packs and fires one batch at a time.
func drainSequentially(b *testing.B, s *Sweeper, size int) {
	for {
		claimed, err := s.db.TimersClaim(b.Context(), TimerClaim{
			Shards: sharding.From(0), Lease: time.Minute, Rows: size, PerTenant: timersPerTenant,
		})
		require.NoError(b, err)
		if len(claimed) == 0 {
			return
		}
		batch := make([]*claimedTimer, len(claimed))
		for i := range claimed {
			batch[i] = &claimedTimer{ClaimedTimer: claimed[i]}
		}
		batches, _, _ := s.builder.build(batch)
		for _, v := range batches {
			_, err := s.db.TimersFire(b.Context(), v.segments())
			require.NoError(b, err)
		}
	}
}

func quietSweeper(tb testing.TB, cfg Config, db *pgdb.DB) *Sweeper {
	tb.Helper()
	packer, err := segment.NewPacker(segment.DefaultLevel)
	require.NoError(tb, err)
	s, err := New(cfg, Deps{
		DB: db, Packer: packer, Hints: NewHints(), Log: slog.New(slog.DiscardHandler), Meter: noop.NewMeterProvider().Meter(""),
		Announce: func(uuid.UUID, string, string, int) {},
	})
	require.NoError(tb, err)
	return s
}

// backlog inserts overdue timers, spread over partitions.
func backlog(tb testing.TB, db *pgdb.DB, timers, partitions int) {
	tb.Helper()
	for _, sql := range []string{
		fmt.Sprintf(`INSERT INTO queen.log_timers (queue, timer_key, "partition", deliver_at, txn, message_id, payload)
			SELECT 'q', 'order-' || g, 'part-' || g %% %d, now() - INTERVAL '10 second' + g * INTERVAL '1 us', 'txn-' || g, gen_random_uuid(),
				convert_to('{"n":' || g || ',"text":"' || repeat('x', 180) || '"}', 'UTF8') FROM generate_series(1, %d) AS g`, partitions, timers),
		`VACUUM ANALYZE queen.log_timers`,
	} {
		require.NoError(tb, db.Do(tb.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, sql)
			return err
		}))
	}
}

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }
