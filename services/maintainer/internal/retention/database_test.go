package retention_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

// timeout bounds the wait for an expected event.
const timeout = 90 * time.Second

// replica returns a new Retention on the database.
func (b *bench) replica(cfg retention.Config) *retention.Retention {
	b.T.Helper()
	return retention.New(retention.OrDefaults(b.T, cfg), retention.Deps{DB: b.DB, Log: logtest.New(b.T), Meter: noop.Meter{}})
}

// once runs one pass and requires it to succeed.
func (b *bench) once(cfg retention.Config) retention.Report {
	b.T.Helper()
	report, err := b.replica(cfg).Once(b.T.Context())
	require.NoError(b.T, err)
	return report
}

// run starts replicas; they end with the returned function.
func (b *bench) run(replicas int, cfg retention.Config) (stop func()) {
	b.T.Helper()
	ctx, cancel := context.WithCancel(b.T.Context())
	var running sync.WaitGroup
	for range replicas {
		r := b.replica(cfg)
		running.Go(func() { _ = r.Run(ctx) })
		cfg.Interval += cfg.Interval / 7 // with equal intervals, the same replica would always win the lock
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// push stores segments of ten messages and a hundred bytes in a partition.
func (b *bench) push(queue, partition string, segments int) (pid uuid.UUID) {
	b.T.Helper()
	for range segments {
		s := sqltest.Fresh(queue, partition, 10)
		s.Blob = make([]byte, 100)
		pid = b.Queued(s).PartitionID
	}
	return pid
}

// age backdates all rows of a queue.
func (b *bench) age(queue string, by time.Duration) {
	b.T.Helper()
	const partitions = `(SELECT p.id FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1)`
	for _, set := range []string{
		`UPDATE queen.log_segments SET created_at = created_at - $2 * interval '1 s' WHERE partition_id IN ` + partitions,
		`UPDATE queen.log_txns SET created_at = created_at - $2 * interval '1 s' WHERE partition_id IN ` + partitions,
		`UPDATE queen.log_partitions SET created_at = created_at - $2 * interval '1 s', last_write_at = last_write_at - $2 * interval '1 s',
			oldest_live_at = oldest_live_at - $2 * interval '1 s', oldest_txn_at = oldest_txn_at - $2 * interval '1 s' WHERE id IN ` + partitions,
	} {
		b.Exec(set, queue, by.Seconds())
	}
}

func (b *bench) segments(pid uuid.UUID) int64 {
	b.T.Helper()
	return b.Count(`SELECT count(*) FROM queen.log_segments WHERE partition_id = $1`, pid)
}

func (b *bench) sidecar(pid uuid.UUID) int64 {
	b.T.Helper()
	return b.Count(`SELECT count(*) FROM queen.log_txns WHERE partition_id = $1`, pid)
}

// trace notes the statements of sessions as they begin.
type trace struct {
	mu         sync.Mutex // protects statements
	statements []string
}

func (tr *trace) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.statements = append(tr.statements, data.SQL)
	return ctx
}

func (tr *trace) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (tr *trace) forget() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.statements = nil
}

// of returns the statements that contain text.
func (tr *trace) of(text string) (out []string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, s := range tr.statements {
		if strings.Contains(s, text) {
			out = append(out, s)
		}
	}
	return out
}

func TestPhasesOnADatabase(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Configure("aged", `{"retentionEnabled": true, "retentionSeconds": 3600}`)
	b.Configure("consumed", `{"retentionEnabled": true, "completedRetentionSeconds": 3600}`)
	b.Configure("evicted", `{"maxWaitTimeSeconds": 3600}`)
	partitions := map[string]uuid.UUID{}
	for _, queue := range []string{"aged", "consumed", "evicted", "kept"} {
		partitions[queue] = b.push(queue, "p", 5)
		b.age(queue, 2*time.Hour)
		b.push(queue, "p", 2)
	}
	b.Cursor(partitions["consumed"], "fast", 69)
	b.Cursor(partitions["consumed"], "slow", 29)
	unread := b.push("consumed", "unread", 4)
	b.age("consumed", 2*time.Hour)

	planned, err := b.replica(retention.Config{}).DryRun(t.Context())
	require.NoError(t, err)
	report := b.once(retention.Config{BatchSize: 2})
	for queue, left := range map[string]int64{"aged": 2, "consumed": 4, "evicted": 2, "kept": 7} {
		require.Equal(t, left, b.segments(partitions[queue]), queue)
	}
	require.EqualValues(t, 4, b.segments(unread))
	for queue, left := range map[string]int64{"aged": 2, "consumed": 0, "evicted": 2, "kept": 2} {
		require.Equal(t, left, b.sidecar(partitions[queue]), queue)
	}
	kept := report.Phase(retention.PhaseRetention)
	require.EqualValues(t, 8, kept.Segments)
	require.EqualValues(t, 80, kept.Messages)
	require.EqualValues(t, 800, kept.Bytes)
	require.EqualValues(t, 1, kept.Unconsumed, "the unread partition")
	require.EqualValues(t, 5, report.Phase(retention.PhaseEviction).Segments)
	require.EqualValues(t, 5+7+4+5+5, report.Phase(retention.PhaseTxns).Rows)
	for _, name := range []string{retention.PhaseRetention, retention.PhaseEviction} {
		require.Equal(t, report.Phase(name).Segments, planned.Phase(name).Segments)
		require.Equal(t, report.Phase(name).Messages, planned.Phase(name).Messages)
		require.Equal(t, report.Phase(name).Bytes, planned.Phase(name).Bytes)
	}
	// A slow step is followed by smaller ones, so the number of steps varies.
	require.EqualValues(t, 20, b.Count(`SELECT max(messages_deleted) FROM queen.retention_history`), "a row for each step of two segments at most")
	require.EqualValues(t, 80+50, b.Count(`SELECT sum(messages_deleted) FROM queen.retention_history`))

	b.trace.forget()
	report = b.once(retention.Config{})
	require.False(t, report.Deleted())
	require.Empty(t, b.trace.of("_step_v1"), "nothing is due but what is held")
}

func TestCleanupPurgeAndRescanOnADatabase(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Configure("q", `{"retentionEnabled": true, "retentionSeconds": 60}`)
	emptied := b.push("q", "emptied", 3)
	b.age("q", 40*24*time.Hour)
	b.push("young", "p", 1)
	wrong := b.push("q", "wrong", 2)
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = NULL WHERE id = $1`, wrong)
	b.Exec(`INSERT INTO queen.retention_history (partition_id, messages_deleted, retention_type, executed_at)
		VALUES (gen_random_uuid(), 1, 'retention', now() - interval '91 days')`)

	report := b.once(retention.Config{Cleanup: true})
	require.EqualValues(t, 3, report.Phase(retention.PhaseRetention).Segments)
	require.EqualValues(t, 1, report.Phase(retention.PhaseCleanup).Rows, "what a phase has just emptied goes in the same cycle")
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_partitions WHERE id = $1`, emptied))
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.retention_history WHERE executed_at < now() - interval '90 days'`))
	require.EqualValues(t, 1, report.Phase(retention.PhaseMetrics).Rows)
	require.EqualValues(t, 1, report.Phase(retention.PhaseRescan).Rows)

	b.age("q", time.Hour)
	report = b.once(retention.Config{Cleanup: true})
	require.Zero(t, b.segments(wrong), "repaired, and so found")
	require.Empty(t, report.Phase(retention.PhaseCleanup).Partitions, "within the minute")
}

// Some partitions fail and the rescan position is invalid. The leader must still do all other work.
func TestPassContinuesAfterDatabaseErrors(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Configure("q", `{"retentionEnabled": true, "retentionSeconds": 60}`)
	b.Configure("evicted", `{"maxWaitTimeSeconds": 60}`)
	const bad = 15
	for i := range bad {
		b.push("q", fmt.Sprint("bad", i), 1)
	}
	b.Exec(`UPDATE queen.log_segments SET blob = 'bad'`)
	free, evicted := b.push("q", "free", 1), b.push("evicted", "p", 1)
	b.age("q", time.Hour)
	b.age("evicted", time.Hour)
	b.Exec(`CREATE FUNCTION public.refuse() RETURNS TRIGGER LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION 'refused'; END $$;`)
	b.Exec(`CREATE TRIGGER refuse BEFORE DELETE ON queen.log_segments FOR EACH ROW WHEN (OLD.blob = 'bad') EXECUTE FUNCTION public.refuse()`)
	b.Exec(`INSERT INTO queen.system_state (key, value) VALUES ('maintenance_position:retention_walk_deep', '"nowhere"')`)
	b.Exec(`INSERT INTO queen.retention_history (retention_type, executed_at) SELECT 'retention', now() - interval '91 days' FROM generate_series(1, 1000)`)

	report, err := b.replica(retention.Config{BatchSize: 100}).Once(t.Context())
	require.ErrorContains(t, err, "refused")
	require.ErrorContains(t, err, "rescan from retention_walk_deep")
	require.Zero(t, b.segments(free))
	require.Zero(t, b.segments(evicted))
	require.EqualValues(t, bad, report.Phase(retention.PhaseRetention).Failed)
	require.EqualValues(t, 1000, report.Phase(retention.PhaseMetrics).Rows)
	require.EqualValues(t, 1, report.Phase(retention.PhaseRescan).Failed)

	b.Exec(`DROP TRIGGER refuse ON queen.log_segments`)
	b.Exec(`DELETE FROM queen.system_state WHERE key LIKE 'maintenance_clock:%'`)
	report = b.once(retention.Config{})
	require.EqualValues(t, bad, report.Phase(retention.PhaseRetention).Segments)
	require.NotZero(t, report.Phase(retention.PhaseRescan).Partitions)
}

// guard records, for each deletion, whether its session held the advisory lock.
const guard = `
	CREATE TABLE public.deletions (backend INT, held BOOLEAN);
	CREATE FUNCTION public.note_deletion() RETURNS TRIGGER LANGUAGE plpgsql AS $$
	BEGIN
		INSERT INTO public.deletions SELECT pg_backend_pid(), EXISTS (SELECT FROM pg_catalog.pg_locks
			WHERE locktype = 'advisory' AND objid = 737001 AND granted AND pid = pg_backend_pid());
		RETURN NULL;
	END $$;
	CREATE TRIGGER note_deletion AFTER INSERT ON queen.retention_history FOR EACH ROW EXECUTE FUNCTION public.note_deletion()`

const terminateLeader = `SELECT count(pg_terminate_backend(pid)) FROM pg_locks WHERE locktype = 'advisory' AND objid = 737001 AND granted
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`

// The test repeatedly terminates the leader's session while three replicas are running.
func TestTerminatedLeadersNeverDeleteWithoutTheLock(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(guard)
	b.Configure("q", `{"retentionEnabled": true, "retentionSeconds": 60}`)
	partitions, segments := 20, longtest.Pick(15, 50)
	for i := range partitions {
		b.push("q", fmt.Sprint(i), segments)
	}
	b.age("q", time.Hour)
	stop := b.run(3, retention.Config{Interval: 20 * time.Millisecond, BatchSize: 1})
	defer stop()
	for terminated := int64(0); terminated < longtest.Pick[int64](3, 8); {
		before := b.Count(`SELECT count(*) FROM public.deletions`)
		if before == int64(partitions*segments) {
			break // the replicas have finished, so no further deletion will follow
		}
		require.Eventually(t, func() bool { return b.Count(`SELECT count(*) FROM public.deletions`) > before }, timeout, time.Millisecond)
		terminated += b.Count(terminateLeader)
	}
	require.Eventually(t, func() bool { return b.Count(`SELECT count(*) FROM queen.log_segments`) == 0 }, timeout, 200*time.Millisecond)
	stop()
	require.Zero(t, b.Count(`SELECT count(*) FROM public.deletions WHERE NOT held`), "a session deleted without the lock")
	require.EqualValues(t, partitions*segments, b.Count(`SELECT count(*) FROM public.deletions`))
	require.EqualValues(t, 10*partitions*segments, b.Count(`SELECT sum(messages_deleted) FROM queen.retention_history`), "each once")
}
