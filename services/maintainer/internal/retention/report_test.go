package retention

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
)

func TestDryRunDeletesNothingAndTakesNoLock(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour, maxWait: 3 * time.Hour})
		partitions := b.addPartitions(q, 3, 10, 4*time.Hour) // all too old
		partitions[0].consumed = 4                           // the consumed rule deletes these four first
		partitions[1].txns = ago(3, time.Hour)
		b.db.dead, b.db.metrics = 1500, 2500
		young := b.addPartitions(q, 1, 5, 2*time.Hour)[0]
		young.consumed = 5
		b.db.holder = &fakeSession{db: b.db} // another replica is the leader
		report := b.must(b.DryRun(t.Context()))
		require.Equal(t, Phase{Name: PhaseRetention, Queues: 1, Partitions: 2, Segments: 9, Messages: 90, Bytes: 900, Unconsumed: 2}, report.Phase(PhaseRetention))
		require.Equal(t, Phase{Name: PhaseTxns, Queues: 1, Partitions: 1, Rows: 3}, report.Phase(PhaseTxns))
		require.Equal(t, Phase{Name: PhaseEviction, Queues: 1, Partitions: 3, Segments: 26, Messages: 260, Bytes: 2600}, report.Phase(PhaseEviction))
		require.Equal(t, Phase{Name: PhaseCleanup, Partitions: 1500, Rows: 1500}, report.Phase(PhaseCleanup))
		require.Equal(t, Phase{Name: PhaseMetrics, Rows: 2500}, report.Phase(PhaseMetrics))
		require.Equal(t, []Queue{{ID: q.id, Name: "q", Segments: 9, Messages: 90, Bytes: 900, SidecarRows: 3, Evicted: 260, Unconsumed: 2}}, report.Queues)
		require.Equal(t, 35, q.left())
		require.Empty(t, b.db.named("TryLock", "RetentionStep", "TxnsStep", "EvictStep", "CleanupStep", "PurgeMetrics", "WalkStep", "ClockDue"))
	})
}

func TestDryRunSkipsDisabledCleanup(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		b.db.dead = 3
		report := b.must(b.DryRun(t.Context()))
		require.Zero(t, report.Phase(PhaseCleanup).Rows)
		require.Empty(t, b.db.named("ForecastCleanup"))
	})
}

func TestDryRunThatTakesLongCountsNothingTwice(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		q := b.queue(fakeQueue{completed: time.Hour})
		for _, l := range b.addPartitions(q, 2500, 2, 2*time.Hour)[:500] {
			l.consumed = 2
		}
		b.db.cost["RetentionPage"] = RecheckMin + time.Second
		report := b.must(b.DryRun(t.Context()))
		p := report.Phase(PhaseRetention)
		require.EqualValues(t, 500, p.Partitions)
		require.EqualValues(t, 1000, p.Segments)
		require.EqualValues(t, 2000, p.Unconsumed)
		require.Len(t, b.db.named("RetentionPage"), 3)
	})
}

func TestDryRunReturnsErrors(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		b.addPartitions(b.queue(fakeQueue{all: time.Hour}), 1, 1, 2*time.Hour)
		for _, name := range []string{"Plan", "RetentionPage", "Forecast", "ForecastCleanup", "ForecastMetrics"} {
			b.db.fail(errBroken, name)
			_, err := b.DryRun(t.Context())
			require.ErrorIs(t, err, errBroken, name)
		}
		b.db.down = errLost
		_, err := b.DryRun(t.Context())
		require.ErrorIs(t, err, errLost)
	})
}

func TestQueuesOfAReportAreInOrder(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		for _, name := range []string{"b", "a", "c", "a"} { // two tenants use the name "a"
			b.addPartitions(b.queue(fakeQueue{name: name, all: time.Hour}), 1, 1, 2*time.Hour)
		}
		report := b.once()
		var names []string
		for _, q := range report.Queues {
			names = append(names, q.Name)
			require.EqualValues(t, 1, q.Segments)
		}
		require.Equal(t, []string{"a", "a", "b", "c"}, names)
		require.Negative(t, int(report.Queues[0].ID[15])-int(report.Queues[1].ID[15]))
	})
}

// measured returns another replica on the database, and the reader of its metrics.
func (b *fixture) measured() (*Retention, *sdkmetric.ManualReader) {
	reader := sdkmetric.NewManualReader()
	deps := Deps{Log: b.log, Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("t")}
	return newRetention(b.cfg, deps, b.db.open, b.db.ledLatest), reader
}

// traced returns another replica on the database, and the recorder of its spans.
func (b *fixture) traced() (*Retention, *tracetest.SpanRecorder) {
	spans := tracetest.NewSpanRecorder()
	deps := Deps{Log: b.log, Meter: sdkmetric.NewMeterProvider().Meter("t"), Tracers: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))}
	return newRetention(b.cfg, deps, b.db.open, b.db.ledLatest), spans
}

func TestMetricsOfAPass(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		r, reader := b.measured()
		_, partitions := b.busy()
		l := r.newLeader()
		b.must(l.pass(t.Context()))
		got := telemetrytest.Values(t, reader)
		for name, want := range map[string]float64{
			"queen.retention.cycles outcome=swept":           1,
			"queen.retention.segments phase=retention":       4,
			"queen.retention.messages phase=retention":       40,
			"queen.retention.bytes phase=retention":          400,
			"queen.retention.segments phase=eviction":        1,
			"queen.retention.messages phase=eviction":        10,
			"queen.retention.sidecar_rows":                   5,
			"queen.retention.partitions":                     7,
			"queen.retention.metrics_rows":                   11,
			"queen.retention.repaired_watermarks":            3,
			"queen.retention.leader":                         1,
			"queen.retention.held_lanes":                     2,
			"queen.retention.oldest_due":                     6 * 3600,
			"queen.retention.cycle.duration":                 1,
			"queen.retention.phase.duration phase=retention": 1,
			"queen.retention.phase.duration phase=metrics":   1,
		} {
			require.InDelta(t, want, got[name], 0.01, name)
		}

		partitions[1].locked = true
		b.db.queues[0].all = time.Hour
		b.must(l.pass(t.Context()))
		time.Sleep(time.Minute)
		require.InDelta(t, 60+2, telemetrytest.Values(t, reader)["queen.retention.since_success"], 2)
		b.db.fail(errLost, "Plan")
		_, err := l.pass(t.Context())
		require.Error(t, err)
		got = telemetrytest.Values(t, reader)
		require.Zero(t, got["queen.retention.leader"], "it does not know")
		require.NotContains(t, got, "queen.retention.oldest_due")
		require.NotContains(t, got, "queen.retention.held_lanes")
		require.GreaterOrEqual(t, got["queen.retention.since_success"], 60.0)
		b.db.hook = nil
		b.db.queues = nil
		b.must(l.pass(t.Context()))
		b.must(l.evict(t.Context()))
		b.db.holder = &fakeSession{db: b.db}
		_, err = l.pass(t.Context())
		require.ErrorIs(t, err, ErrNotLeader)
		got = telemetrytest.Values(t, reader)
		for name, want := range map[string]float64{
			"queen.retention.cycles outcome=swept":          2,
			"queen.retention.cycles outcome=failed":         1,
			"queen.retention.cycles outcome=idle":           1,
			"queen.retention.cycles outcome=skipped":        1,
			"queen.retention.eviction_turns":                1,
			"queen.retention.step_timeouts phase=retention": 1,
			"queen.retention.leader":                        0,
			"queen.retention.since_success":                 0,
		} {
			require.InDelta(t, want, got[name], 0.01, name)
		}
		require.NotContains(t, got, "queen.retention.oldest_due", "only the leader exports it")
		require.NotContains(t, got, "queen.retention.held_lanes")
	})
}

func TestLeaderGaugeDropsWhenAnotherReplicaLeads(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		r, reader := b.measured()
		other, _ := b.measured()
		gauge := func() float64 { return telemetrytest.Values(t, reader)["queen.retention.leader"] }

		b.must(r.newLeader().pass(t.Context()))
		b.must(other.Once(t.Context()))
		require.EqualValues(t, 1, gauge(), "run-once does not count")

		b.must(other.newLeader().pass(t.Context()))
		require.Zero(t, gauge())
		require.Contains(t, telemetrytest.Values(t, reader), "queen.retention.oldest_due", "alerts need it between this replica's cycles")

		b.db.down = errLost
		require.EqualValues(t, 1, gauge(), "without the database, the replica's own last attempt counts")
	})
}

func TestSeriesExistFromTheStart(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		_, reader := b.measured()
		time.Sleep(time.Minute)
		got := telemetrytest.Values(t, reader)
		require.InDelta(t, 60, got["queen.retention.since_success"], 0.01, "from the start on")
		delete(got, "queen.retention.since_success")
		var names []string
		for name, value := range got {
			require.Zero(t, value, name)
			names = append(names, strings.TrimPrefix(name, "queen.retention."))
		}
		want := []string{"leader", "eviction_turns", "sidecar_rows", "partitions", "deleted_queue_rows", "traces", "metrics_rows", "repaired_watermarks"}
		for _, outcome := range []string{outcomeFailed, outcomeIdle, outcomeSkipped, outcomeSwept} {
			want = append(want, "cycles outcome="+outcome)
		}
		for _, p := range phases {
			want = append(want, "step_timeouts phase="+p.name, "step_failures phase="+p.name)
		}
		for _, p := range []string{PhaseRetention, PhaseEviction} {
			want = append(want, "segments phase="+p, "messages phase="+p, "bytes phase="+p)
		}
		require.ElementsMatch(t, want, names)
	})
}

func TestSpansOfAPass(t *testing.T) {
	bubble(t, Config{Cleanup: true}, func(t *testing.T, b *fixture) {
		r, spans := b.traced()
		b.db.fail(errLost, "Position")
		_, err := r.Once(t.Context())
		require.Error(t, err)
		var names, failed []string
		for _, s := range spans.Ended() {
			names = append(names, s.Name())
			if s.Status().Description != "" {
				failed = append(failed, s.Name())
			}
		}
		require.Equal(t, []string{
			"retention retention", "retention txns", "retention eviction", "retention cleanup", "retention metrics", "retention walk",
			"retention deletion", "retention traces", "retention cycle",
		}, names)
		require.Equal(t, []string{"retention walk", "retention cycle"}, failed)
	})
}

func TestAStepIsASpanThatNamesItsPartition(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		_, partitions := b.busy()
		r, spans := b.traced()
		b.must(r.Once(t.Context()))
		byName := map[string]sdktrace.ReadOnlySpan{}
		for _, s := range spans.Ended() {
			byName[s.Name()] = s
		}
		step, phase := byName["retention lane step"], byName["retention retention"]
		require.Equal(t, phase.SpanContext().SpanID(), step.Parent().SpanID())
		require.Equal(t, byName["retention cycle"].SpanContext().SpanID(), phase.Parent().SpanID())
		require.Subset(t, step.Attributes(), []attribute.KeyValue{
			attribute.String("messaging.destination.name", "q"), attribute.String("queen.partition_id", partitions[0].id.String()), attribute.Int("queen.rows", 4),
		})
		require.Subset(t, phase.Attributes(), []attribute.KeyValue{attribute.Int("queen.segments", 4), attribute.Int("queen.messages", 40), attribute.Int("queen.lanes.held", 2)})
		require.Contains(t, byName, "txns lane step")
		require.Contains(t, byName, "eviction lane step")
	})
}
