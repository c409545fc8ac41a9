package timers

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
	"github.com/queenmq/queen/services/sweeper/internal/kv"
)

// hooked wraps a store, records its calls and runs a hook before each fire.
type hooked struct {
	Database
	beforeFire func(segs []FireSegment)

	mu    sync.Mutex // protects fires
	fires []int      // blob bytes of each fire
}

func (h *hooked) TimersFire(ctx context.Context, segs []FireSegment) ([]FireResult, error) {
	if h.beforeFire != nil {
		h.beforeFire(segs)
	}
	out, err := h.Database.TimersFire(ctx, segs)
	h.mu.Lock()
	bytes := 0
	for _, s := range segs {
		bytes += len(s.Blob)
	}
	h.fires = append(h.fires, bytes)
	h.mu.Unlock()
	return out, err
}

// sweeper returns a sweeper on the bench's database.
func (s *bench) sweeper(cfg Config, change ...func(*hooked)) (*Sweeper, *hooked) {
	s.T.Helper()
	return s.measuredSweeper(cfg, noop.NewMeterProvider().Meter(""), change...)
}

func (s *bench) measuredSweeper(cfg Config, meter metric.Meter, change ...func(*hooked)) (*Sweeper, *hooked) {
	s.T.Helper()
	packer, err := segment.NewPacker(segment.DefaultLevel)
	require.NoError(s.T, err)
	h := &hooked{Database: s.calls}
	for _, c := range change {
		c(h)
	}
	sweeper, err := newSweeper(cfg, Deps{
		Packer: packer, Hints: NewHints(), Log: logtest.New(s.T), Meter: meter,
		Announce: func(_ uuid.UUID, queue, partition string, n int) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.announced[queue+"/"+partition] += n
		},
	}, h, kv.Database{DB: s.DB})
	require.NoError(s.T, err)
	return sweeper, h
}

func (s *bench) pending() int {
	s.T.Helper()
	return int(s.Count(`SELECT count(*) FROM queen.log_timers`))
}

// plan is one timer operation in the form that log_timers_apply_v1 takes.
type plan struct {
	Op          string `json:"op"`
	Queue       string `json:"queue"`
	Key         string `json:"timerKey"`
	Partition   string `json:"partition,omitempty"`
	DelayMs     int    `json:"delayMs"`
	Txn         string `json:"txn"`
	Payload     string `json:"payload"`
	PayloadZstd bool   `json:"payloadZstd,omitempty"`
	Encrypted   bool   `json:"encrypted,omitempty"`
}

func planned(key, payload string) plan {
	return plan{Op: "schedule", Queue: "q", Key: key, Txn: "txn-" + key, Payload: base64.StdEncoding.EncodeToString([]byte(payload))}
}

// schedule schedules timers and returns their message ids by key.
func (s *bench) schedule(sub string, plans ...plan) map[string]uuid.UUID {
	s.T.Helper()
	ops, err := json.Marshal(plans)
	require.NoError(s.T, err)
	var results []struct {
		TimerKey  string
		MessageID uuid.UUID
	}
	s.One([]any{&results}, `SELECT queen.log_timers_apply_v1($1, $2, NULLIF($3, ''))`, ops, store.DefaultTenant(), sub)
	ids := map[string]uuid.UUID{}
	for _, r := range results {
		ids[r.TimerKey] = r.MessageID
	}
	return ids
}

// insertDue inserts n overdue timers directly, spread over the partitions.
func (s *bench) insertDue(n, partitions int) { s.T.Helper(); backlog(s.T, s.DB, n, partitions) }

// log returns the stored messages by partition.
func (s *bench) log() map[string][]segment.Frame {
	s.T.Helper()
	type row struct {
		partition string
		n         int
		blob      []byte
	}
	var rows []row
	require.NoError(s.T, s.DB.Do(s.T.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		found, err := conn.Query(ctx, `SELECT p.name, (g.end_offset - g.base_offset + 1)::INT, g.blob FROM queen.log_segments g
			JOIN queen.log_partitions p ON p.id = g.partition_id ORDER BY p.name, g.base_offset`)
		if err != nil {
			return err
		}
		rows, err = pgx.CollectRows(found, func(r pgx.CollectableRow) (out row, err error) {
			return out, r.Scan(&out.partition, &out.n, &out.blob)
		})
		return err
	}))
	out := map[string][]segment.Frame{}
	for _, r := range rows {
		out[r.partition] = append(out[r.partition], frames(s.T, r.blob, r.n)...)
	}
	return out
}

func txns(frames []segment.Frame) (out []string) {
	for _, f := range frames {
		out = append(out, f.TransactionID)
	}
	return out
}

// once drains, prunes and measures.
func (s *bench) once(sweeper *Sweeper) Report {
	s.T.Helper()
	report, err := sweeper.Once(s.T.Context())
	require.NoError(s.T, err)
	return report
}

func TestTimersBecomeMessages(t *testing.T) {
	t.Parallel()
	s := setup(t)
	plain, secret, small := planned("a", `{"n": 1}`), planned("b", `{"n": 2}`), planned("c", "")
	secret.Encrypted, secret.Partition = true, "other"
	small.PayloadZstd, small.Payload = true, base64.StdEncoding.EncodeToString(compressed(t, `{"n": 3}`))
	later := planned("later", "{}")
	later.DelayMs = 3_600_000
	ids := s.schedule("producer-1", plain, secret, small, later)
	sweeper, _ := s.sweeper(defaults())
	report := s.once(sweeper)
	require.Equal(t, []int{3, 3, 3, 2}, []int{report.Due, report.Claimed, report.Fired, report.Segments})
	require.Equal(t, map[string][]segment.Frame{
		"Default": {
			{MessageID: ids["a"], TransactionID: "txn-a", ProducerSub: "producer-1", Payload: []byte(`{"n": 1}`)},
			{MessageID: ids["c"], TransactionID: "txn-c", ProducerSub: "producer-1", Payload: []byte(`{"n": 3}`)},
		},
		"other": {{MessageID: ids["b"], TransactionID: "txn-b", ProducerSub: "producer-1", Payload: []byte(`{"n": 2}`), Encrypted: true}},
	}, s.log())
	require.Equal(t, map[string]int{"q/Default": 2, "q/other": 1}, s.announced)
	require.Equal(t, 1, s.pending(), "the one that is due later")
}

func TestPartitionReceivesTimersInDueOrder(t *testing.T) {
	t.Parallel()
	timers := longtest.Pick(2000, 6000)
	for _, c := range []struct{ parallelism, claim, bytes, fires int }{
		{1, 200, 8 << 20, timers / 1000}, // many claims
		{4, 200, 8 << 20, timers / 1000},
		{4, 5000, 40_000, 10}, // one claim, delivered by many fires
	} {
		s := setup(t)
		s.insertDue(timers, 7)
		cfg := defaults()
		cfg.Parallelism, cfg.ClaimBatch, cfg.MaxFireBytes = c.parallelism, c.claim, int64(c.bytes)
		sweeper, h := s.sweeper(cfg)
		sweeper.perTenant = 100
		require.Equal(t, timers, s.once(sweeper).Fired)
		require.LessOrEqual(t, slices.Max(h.fires), c.bytes)
		require.GreaterOrEqual(t, s.Count(`SELECT count(DISTINCT xmin::TEXT) FROM queen.log_segments`), int64(c.fires), "each fire is a transaction")
		for partition, frames := range s.log() {
			var numbers []int
			for _, txn := range txns(frames) {
				var n int
				_, err := fmt.Sscanf(txn, "txn-%d", &n)
				require.NoError(t, err)
				numbers = append(numbers, n)
			}
			require.True(t, slices.IsSorted(numbers), "%+v: partition %s", c, partition)
		}
	}
}

// With one partition, all workers but one have nothing to do.
func TestWorkersWithoutAPartition(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.insertDue(20, 1)
	cfg := defaults()
	cfg.Parallelism = 4
	sweeper, _ := s.sweeper(cfg)
	require.Equal(t, 20, s.once(sweeper).Fired)
}

func TestBrokenPayloadIsDeadLettered(t *testing.T) {
	t.Parallel()
	s := setup(t)
	broken := planned("broken", "no zstd")
	broken.PayloadZstd = true
	s.schedule("", planned("a", "1"), broken, planned("z", "2"))
	cfg := defaults()
	cfg.MaxAttempts, cfg.BackoffMin, cfg.BackoffMax = 3, time.Hour, time.Hour
	sweeper, _ := s.sweeper(cfg)
	for range 2 {
		require.Equal(t, 1, s.once(sweeper).Failed)
		require.Equal(t, []string{"txn-a"}, txns(s.log()["Default"]), "the later timer waits")
		s.Exec(`UPDATE queen.log_timers SET claimed_until = now()`)
	}
	require.Equal(t, 1, s.once(sweeper).DeadLettered)
	require.Zero(t, s.pending())
	require.Equal(t, []string{"txn-a", "txn-z"}, txns(s.log()["Default"]))
	require.EqualValues(t, 1, s.Count(`SELECT count(*) FROM queen.log_dlq WHERE consumer_group = '__timer__' AND "offset" = -1 AND retry_count = 3
		AND transaction_id = 'txn-broken' AND error LIKE 'decompress the payload:%' AND payload = '{"$raw": "bm8genN0ZA=="}'`))
}

// A queue with an over-long name cannot be created, so its timers can be neither fired nor
// dead-lettered.
func TestInvalidQueueNameDoesNotBlockOtherTimers(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.insertDue(10, 2)
	s.Exec(`UPDATE queen.log_timers SET queue = repeat('q', 300) WHERE timer_key IN ('order-3', 'order-4')`)
	cfg := defaults()
	cfg.MaxAttempts, cfg.BackoffMin, cfg.BackoffMax = 2, ms, ms
	sweeper, _ := s.sweeper(cfg)
	require.Equal(t, 8, s.once(sweeper).Fired)
	for s.Count(`SELECT min(attempts) FROM queen.log_timers`) < 3 {
		report := s.once(sweeper)
		require.Zero(t, report.Fired+report.DeadLettered)
	}
	require.Equal(t, 2, s.pending(), "nothing is lost")
	require.EqualValues(t, 2, s.Count(`SELECT count(*) FROM queen.log_timers WHERE claim_token IS NULL AND last_error <> ''`))
}

// exactlyOnce checks that every timer has become one message.
func (s *bench) exactlyOnce(n int) {
	s.T.Helper()
	require.Zero(s.T, s.pending())
	seen := map[string]bool{}
	for _, frames := range s.log() {
		for _, txn := range txns(frames) {
			require.False(s.T, seen[txn], "twice: %s", txn)
			seen[txn] = true
		}
	}
	require.Len(s.T, seen, n)
}

func TestStoppedSweeperReleasesItsTimers(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.insertDue(2000, 20)
	ctx, cancel := context.WithCancel(t.Context())
	firing := 0
	sweeper, _ := s.sweeper(defaults(), func(h *hooked) {
		h.beforeFire = func(segs []FireSegment) {
			for _, s := range segs {
				firing += len(s.Keys)
			}
			// The next batch is claimed while this one is fired.
			for s.Count(`SELECT count(*) FROM queen.log_timers WHERE claim_token IS NOT NULL`) <= int64(firing) {
				require.NoError(t, t.Context().Err())
			}
			cancel()
		}
	})
	require.NoError(t, sweeper.Run(ctx))
	require.Equal(t, 2000-firing, s.pending(), "the fire that was under way is finished")
	require.Zero(t, s.Count(`SELECT count(*) FROM queen.log_timers WHERE claim_token IS NOT NULL OR visible_at > now() OR attempts > 0`))
	other, _ := s.sweeper(defaults())
	require.Equal(t, 2000-firing, s.once(other).Fired)
	s.exactlyOnce(2000)
}

func TestClaimLimitsTimersPerTenant(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.insertDue(2000, 1)
	s.Exec(`INSERT INTO queen.log_timers (tenant_id, queue, timer_key, deliver_at, txn, message_id, payload)
		SELECT '00000000-0000-0000-0000-0000000000aa', 'q', 'k' || g, now(), 't' || g, gen_random_uuid(), '' FROM generate_series(1, 64) g`)
	cfg := defaults()
	cfg.PassMaxRows = 100
	sweeper, _ := s.sweeper(cfg)
	sweeper.perTenant = 1
	_, _ = sweeper.pass(t.Context())
	left := s.Count(`SELECT count(*) FROM queen.log_timers WHERE tenant_id = '00000000-0000-0000-0000-0000000000aa'`)
	require.Less(t, left, int64(64), "a new tenant is served despite another's backlog")
}

func TestDueGaugeReportsWhenCapped(t *testing.T) {
	t.Parallel()
	reader := sdkmetric.NewManualReader()
	m := newMetrics(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test"))
	for _, due := range []Due{{Due: 2000, Capped: true}, {Due: 3}} {
		m.probed(t.Context(), due)
		got := telemetrytest.Values(t, reader)
		require.EqualValues(t, due.Due, got["queen.timers.due"])
		require.Equal(t, due.Capped, got["queen.timers.due_capped"] == 1)
	}
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	s := setup(t)
	reader := sdkmetric.NewManualReader()
	meters := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
	cfg := defaults()
	cfg.MaxAttempts = 1
	sweeper, _ := s.measuredSweeper(cfg, meters.Meter("test"))

	idle := telemetrytest.Values(t, reader)
	for _, name := range []string{
		"queen.timers.due", "queen.timers.due_capped", "queen.timers.oldest_late", "queen.timers.claimed", "queen.timers.fired result=fired",
		"queen.timers.fired result=stale", "queen.timers.fire_failures class=transient",
		"queen.timers.fire_failures class=permanent", "queen.timers.fire_failures class=configuration", "queen.timers.fire_failures class=lost",
		"queen.timers.dlq", "queen.timers.poisoned", "queen.timers.isolations", "queen.timers.fire_lag_tenants_dropped", "queen.sweeper.cycles", "queen.sweeper.probes",
		"queen.sweeper.empty_claims", "queen.sweeper.sleeps band=idle", "queen.sweeper.sleeps band=work", "queen.sweeper.sleeps band=next",
		"queen.sweeper.sleeps band=empty_claim", "queen.sweeper.pressure", "queen.kv.expired_not_pruned", "queen.kv.expiry_lag",
		"queen.kv.pruned", "queen.kv.usage.tenants", "queen.kv.usage.sampled", "queen.sweeper.upkeep outcome=shed,phase=prune",
		"queen.sweeper.upkeep.off phase=rollup", "queen.sweeper.table.size table=kv", "queen.sweeper.table.dead_rows table=log_timers",
		"queen.sweeper.cycle phase=fire", "queen.sweeper.cycle phase=prune", "queen.sweeper.cycle phase=rollup", "queen.sweeper.sleep",
		"queen.sweeper.rows phase=fire", "queen.sweeper.phase_skipped phase=fire", "queen.sweeper.skip_locked phase=prune",
		"queen.timers.fire_lag quantile=0.99,tenant=" + store.DefaultTenant().String(),
	} {
		require.Contains(t, idle, name, "exposed when idle")
		require.Zero(t, idle[name], name)
	}
	require.EqualValues(t, 1, idle["queen.timers.fire_enabled"])

	s.insertDue(30, 3)
	s.Exec(`INSERT INTO queen.kv (namespace, key, value, version, expires_at) SELECT 'n', 'k' || g, '1', g, now() - INTERVAL '1 hour' FROM generate_series(1, 5) g`)
	broken := planned("broken", "no zstd")
	broken.PayloadZstd = true
	s.schedule("", broken)
	later := planned("later", "12345")
	later.DelayMs = 3_600_000
	s.schedule("", later)
	s.once(sweeper)
	got := telemetrytest.Values(t, reader)
	tenant := " tenant=" + store.DefaultTenant().String()
	for name, want := range map[string]float64{
		"queen.timers.claimed": 31, "queen.timers.fired result=fired": 30, "queen.timers.lateness": 30, "queen.timers.poisoned": 1, "queen.sweeper.rows phase=fire": 31, "queen.sweeper.rows phase=prune": 5, "queen.sweeper.rows phase=rollup": 1, "queen.timers.fire_failures class=permanent": 1,
		"queen.timers.dlq": 1, "queen.timers.due": 0, "queen.kv.pruned": 5, "queen.kv.expired_not_pruned": 0,
		"queen.kv.usage.tenants": 1, "queen.timers.usage.rows" + tenant: 1, "queen.timers.usage.bytes" + tenant: 5,
		"queen.kv.usage.rows" + tenant: 0, "queen.kv.usage.ratio" + tenant: 0, "queen.sweeper.upkeep outcome=done,phase=rollup": 1,
	} {
		require.Equal(t, want, got[name], name)
	}
	require.Positive(t, got["queen.sweeper.table.size table=kv"])
	require.Positive(t, got["queen.sweeper.table.size table=log_timers"])
	require.Greater(t, idle["queen.sweeper.upkeep.age phase=rollup"]+10, got["queen.sweeper.upkeep.age phase=rollup"])
}
