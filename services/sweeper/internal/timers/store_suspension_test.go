package timers

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
	"github.com/queenmq/queen/services/sweeper/internal/staging"
)

// sweepBench calls what a sweeper calls. Its tests suspend someTenant.
type sweepBench struct{ *bench }

var sweepLimit = staging.StagedLimit{Rows: 100, Bytes: 1 << 20}

// dueWork is a statement that adds n timers, schedules, staged and delayed messages, a millisecond apart and due after an interval.
func dueWork(tenant uuid.UUID, n int, in string) string {
	return fmt.Sprintf(`WITH w AS (SELECT '%s'::uuid AS tenant, 'k' || g AS key, now() + '%s' + g * INTERVAL '1 ms' AS due FROM generate_series(1, %d) AS g),
		t AS (INSERT INTO queen.log_timers (tenant_id, queue, timer_key, deliver_at, txn, message_id, payload)
			SELECT tenant, 'q', key, due, key, gen_random_uuid(), '1' FROM w),
		s AS (INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, every_ms, payload, next_at) SELECT tenant, 'q', key, 1000, '1', due FROM w),
		d AS (INSERT INTO queen.log_staged_delayed (deliver_at, tenant_id, message_id, queue, "partition", payload)
			SELECT due, tenant, gen_random_uuid(), 'q', 'Default', '1' FROM w)
		INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", payload)
		SELECT queen.log_staged_shard_v1('q', 'Default'), tenant, gen_random_uuid(), 'q', 'Default', '1' FROM w`, tenant, in, n)
}

func setupSweep(t *testing.T, rows int) sweepBench {
	t.Helper()
	b := sweepBench{setup(t)}
	b.Exec(dueWork(someTenant, rows, "-1 hour"))
	return b
}

func (b sweepBench) resume() {
	b.Exec(`SELECT queen.tenants_resume_v1(ARRAY[$1::uuid])`, someTenant)
}

// probe lets the scans advance without waiting for their interval.
func (b sweepBench) probe() staging.StagedWork {
	b.T.Helper()
	b.Exec(`UPDATE queen.scan_starts SET advanced_at = advanced_at - INTERVAL '1 second' WHERE table_name = 'log_staged'`)
	work, err := b.staged.StagedProbe(b.T.Context())
	require.NoError(b.T, err)
	return work
}

// advance takes the two steps after which new starts have passed the rows of suspended tenants.
func (b sweepBench) advance() {
	b.probe()
	b.probe()
}

func (b sweepBench) read() []staging.StagedRow {
	b.T.Helper()
	rows, _, err := b.staged.StagedRead(b.T.Context(), sharding.From(0), nil, sweepLimit)
	require.NoError(b.T, err)
	return rows
}

// take returns how many timers, schedules, staged and delayed messages a sweeper gets, up to 100 of each.
func (b sweepBench) take() [4]int {
	b.T.Helper()
	staged := len(b.read())
	promoted, err := b.staged.StagedPromote(b.T.Context(), sweepLimit)
	require.NoError(b.T, err)
	return [4]int{len(b.claim(100)), int(b.Count(`SELECT count(*) FROM queen.log_schedules_lock_due_v1(100)`)), staged, promoted}
}

// versions changes whenever a row of someTenant does.
func (b sweepBench) versions() (out []string) {
	for _, table := range []string{"log_timers", "log_schedules", "log_staged", "log_staged_delayed"} {
		text, err := b.Query(`SELECT string_agg(ctid::text, '' ORDER BY ctid) FROM queen.`+table+` WHERE tenant_id = $1`, someTenant)
		require.NoError(b.T, err)
		out = append(out, text)
	}
	return out
}

// move stores each row as a segment.
func (b sweepBench) move(rows []staging.StagedRow) ([]store.PushVerdict, error) {
	segs, refs := make([]store.PushSegment, len(rows)), make([][]staging.StagedRef, len(rows))
	for i, r := range rows {
		segs[i], refs[i] = sqltest.Fresh(r.Queue, r.Partition, 1), []staging.StagedRef{r.StagedRef}
		segs[i].Tenant = r.Tenant
	}
	return b.staged.StagedMove(b.T.Context(), segs, refs, true)
}

func TestSweepersPassOverASuspendedTenant(t *testing.T) {
	t.Parallel()
	for _, suspended := range []int{1, 100, 101} {
		t.Run(fmt.Sprint(suspended, " suspended"), func(t *testing.T) {
			t.Parallel()
			b := setupSweep(t, 150)
			b.Exec(`SELECT queen.tenants_suspend_v1(ARRAY(SELECT gen_random_uuid() FROM generate_series(2, $1)), 'split')`, suspended)
			b.Suspend(someTenant)
			before := b.versions()
			require.Nil(t, b.due(10).Next)
			require.Zero(t, b.take())

			// These rows exceed a batch, which is then shared among tenants.
			b.Exec(dueWork(store.DefaultTenant(), 150, "-1 minute"))
			require.Equal(t, 150, b.due(1000).Due)
			for _, r := range b.read() {
				require.Equal(t, store.DefaultTenant(), r.Tenant)
			}
			require.Equal(t, [4]int{100, 100, 100, 100}, b.take())
			require.Equal(t, before, b.versions())
		})
	}
}

func TestSweepersLeaveWhatTheyTookBeforeASuspension(t *testing.T) {
	t.Parallel()
	b := setupSweep(t, 3)
	claimed, staged := b.claim(2), b.read()[0]
	first, second := claimed[:1], claimed[1:]
	b.Exec(dueWork(store.DefaultTenant(), 1, "-2 hours"))
	other := b.claim(1)
	b.Suspend(someTenant)
	before := b.versions()

	fired := b.fire(bundled(first)[0], bundled(other)[0])
	require.Equal(t, []bool{false, true}, []bool{fired[0].Fired, fired[1].Fired})
	require.Zero(t, b.fail(TimerFailure{MaxAttempts: 1}, first...).Failed)
	require.NoError(t, b.calls.TimersResume(t.Context(), time.Hour))
	b.Exec(`SELECT queen.log_timers_dlq_v1(ARRAY[$1::uuid], '{q}', '{k3}', '{1}', '{failed}', 0)`, someTenant)
	moved, err := b.move(append(b.read(), staged))
	require.NoError(t, err)
	require.Equal(t, []store.PushStatus{store.PushQueued, staging.PushStale}, []store.PushStatus{moved[0].Status, moved[1].Status})
	stored, err := b.staged.StagedDeadLetter(t.Context(), staged.StagedRef, []byte("1"), "", "failed")
	require.NoError(t, err)
	require.False(t, stored)
	require.Equal(t, before, b.versions())
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.queues WHERE tenant_id = $1`, someTenant))

	b.resume()
	require.False(t, b.fire(bundled(second)...)[0].Fired, "it would overtake the first")
	require.Equal(t, []string{"k1", "k2", "k3"}, timerKeys(b.claim(10)))
	b.resume()
	require.Empty(t, b.claim(10), "an active tenant keeps its claims")
}

// The suspension commits after the call's own check and before that of its push.
func TestSweepersStoreForOthersDespiteASuspensionInMidCall(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(sweepBench, []ClaimedTimer, []staging.StagedRow) error{
		"fire": func(b sweepBench, timers []ClaimedTimer, _ []staging.StagedRow) error {
			_, err := b.calls.TimersFire(b.T.Context(), bundled(timers))
			return err
		},
		"move": func(b sweepBench, _ []ClaimedTimer, rows []staging.StagedRow) error {
			for {
				if _, err := b.move(rows); !sqlcall.Locked(err) {
					return err
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupSweep(t, 1)
			b.Exec(dueWork(store.DefaultTenant(), 1, "-1 minute"))
			timers, rows, done := b.claim(10), b.read(), make(chan error, 1)
			b.WhileRunning(`LOCK queen.log_partitions; SELECT queen.tenants_suspend_v1('{`+someTenant.String()+`}', 'operator')`, func() {
				go func() { done <- call(b, timers, rows) }()
			})
			require.NoError(t, <-done)
			require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_segments`))
			require.Zero(t, b.Count(`SELECT count(*) FROM queen.queues WHERE tenant_id = $1`, someTenant))
		})
	}
}

func TestSweepersAreAwaitedByASuspension(t *testing.T) {
	t.Parallel()
	b := setupSweep(t, 1)
	for _, call := range []string{
		`log_timers_claim_v2('{0}')`, `log_timers_fail_v1('{}', '{}', '{}', '{}')`, `log_timers_dlq_v1('{}', '{}', '{}', '{}', '{}')`,
		`log_timers_resume_v1(1)`, `log_schedules_lock_due_v1(1)`, `log_staged_promote_v1(1, 1)`, `kv_usage_step_v1('{0}')`,
		`log_staged_dlq_v1(shard, id, '1', NULL, 'failed') FROM queen.log_staged`,
	} {
		b.Inside("SELECT queen."+call, func() {
			b.Suspend(someTenant)
			require.False(t, b.AwaitWriters(someTenant, 0), call)
		})
		b.resume()
	}
}

func TestSweepersReportNothingOfASuspendedTenant(t *testing.T) {
	t.Parallel()
	b := setupSweep(t, 2)
	b.fire(bundled(b.claim(1))...)
	b.Exec(`SELECT queen.log_staged_dlq_v1(shard, id, '1', NULL, 'failed') FROM queen.log_staged LIMIT 1`)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group) SELECT id, 'g' FROM queen.log_partitions`)
	b.Exec(`UPDATE queen.log_schedules SET retry_at = now() WHERE schedule_key = 'k1'`)
	counts := []string{
		`SELECT count(*) FROM queen.queue_backlogs_v1(10)`,
		`SELECT count(*) FROM queen.queue_dead_letters_v1(10)`,
		`SELECT count(*) FROM queen.group_lag_page_v2('00000000-0000-0000-0000-000000000000', 10, 10)`,
		`SELECT jsonb_array_length(queen.kv_usage_step_v1(ARRAY(SELECT generate_series(0, 63)::smallint)) -> 'tenants')`,
		`SELECT count(*) FROM queen.kv_usage`,
		`SELECT (queen.staging_backlog_v1('` + someTenant.String() + `', 1, 1) -> 'capped')::boolean::int`,
	}
	b.Suspend(someTenant)
	require.Equal(t, map[string]any{"r_staged": 0., "r_staged_seconds": 0., "r_schedule_seconds": 0.}, b.Document(`SELECT to_jsonb(queen.staging_metrics_v1(10))`))
	require.Equal(t, map[string]any{"suspending": map[string]any{"operator": 1.}}, b.Document(`SELECT queen.suspended_counts_v1()`))
	require.Equal(t, staging.StagedWork{Shards: []int16{}}, b.probe())
	for _, count := range counts {
		require.Zero(t, b.Count(count), count)
	}
	b.resume()
	for _, count := range counts {
		require.Positive(t, b.Count(count), count)
	}
}

// rowsRead returns how many rows of the sweepers' tables a statement reads.
func (b *bench) rowsRead(statement string) int64 {
	b.T.Helper()
	const read = `SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_xact_user_tables
		WHERE relname IN ('log_timers', 'log_schedules', 'log_staged', 'log_staged_delayed')`
	var before, after int64
	require.NoError(b.T, b.DB.Do(b.T.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		batch := new(pgx.Batch)
		batch.Queue(read).QueryRow(func(r pgx.Row) error { return r.Scan(&before) })
		batch.Queue(statement)
		batch.Queue(read).QueryRow(func(r pgx.Row) error { return r.Scan(&after) })
		return conn.SendBatch(ctx, batch).Close()
	}))
	return after - before
}

func TestSweepersReadASuspendedBacklogOnlyOnce(t *testing.T) {
	t.Parallel()
	for _, statistics := range []string{`SELECT`, `ANALYZE queen.log_timers, queen.log_schedules, queen.log_staged, queen.log_staged_delayed`} {
		b, later := setupSweep(t, 3000), uuid.New()
		b.Exec(dueWork(later, 3000, "1 hour"))
		b.Exec(statistics)
		b.Suspend(someTenant)
		require.True(t, b.AwaitWriters(someTenant, time.Minute))
		b.Suspend(later)
		require.GreaterOrEqual(t, b.rowsRead(claimAll), int64(3000))
		b.advance()
		const shards = `ARRAY(SELECT generate_series(0, 63)::smallint)`
		b.Inside(`SELECT pg_advisory_xact_lock(737005, 0)`, func() { // keeps the hourly reading out of the counts
			for _, call := range []string{
				`log_timers_due_v1(` + shards + `)`, `log_timers_claim_v2(` + shards + `)`, `log_timers_claim_v2(` + shards + `, p_per_tenant => 1)`,
				`log_staged_probe_v1()`, `log_staged_read_v2(` + shards + `, 10, 1000, NULL, NULL, NULL)`, `log_staged_promote_v1(10, 1000)`,
				`log_schedules_lock_due_v1(10)`, `staging_metrics_v1(10)`, `staging_backlog_v1(gen_random_uuid(), 10, 10)`,
			} {
				require.Less(t, b.rowsRead("SELECT queen."+call), int64(100), call)
			}
		})
		require.Less(t, b.rowsRead(`SELECT queen.tenants_resume_v1('{`+someTenant.String()+`}')`), int64(4100))
		require.Equal(t, [4]int{100, 100, 100, 100}, b.take())
	}
}

func TestSweepersFindRowsBehindTheStartOfAScan(t *testing.T) {
	t.Parallel()
	for name, add := range map[string]func(b sweepBench){
		"resumed": sweepBench.resume,
		"overdue": func(b sweepBench) { b.Exec(dueWork(store.DefaultTenant(), 2, "-100 years")) },
		"committed late": func(b sweepBench) {
			b.Inside(dueWork(store.DefaultTenant(), 2, "0"), func() {
				newer := uuid.New()
				b.Suspend(newer)
				b.Exec(dueWork(newer, 1, "0"))
				b.Exec(`SELECT pg_sleep(1.1)`) // a start stays a second behind the clock
				for range 3 {
					b.probe()
				}
			})
		},
	} {
		for probes := range 2 {
			t.Run(fmt.Sprint(name, probes), func(t *testing.T) {
				t.Parallel()
				b := setupSweep(t, 2)
				b.Suspend(someTenant)
				require.True(t, b.AwaitWriters(someTenant, time.Minute))
				b.Suspend(uuid.New())
				b.advance()
				add(b)
				for range probes {
					b.probe()
				}
				require.Equal(t, [4]int{2, 2, 2, 2}, b.take())
			})
		}
	}
}

// passAllRows is a statement that moves the starts too far.
const passAllRows = `UPDATE queen.scan_starts SET starts = array_fill(settled, ARRAY[cardinality(starts)])`

func TestSweepersIgnoreStartsFromAnotherTimeOrServer(t *testing.T) {
	t.Parallel()
	for _, change := range []string{
		`advanced_at = now() + INTERVAL '1 hour'`, `advanced_at = now() - INTERVAL '301 seconds'`, `server_started_at = '2020-01-01Z'`,
	} {
		for advances := range 2 {
			b := setupSweep(t, 2)
			b.Suspend(uuid.New())
			b.advance()
			b.Exec(passAllRows)
			require.Zero(t, b.take())
			b.Exec(`UPDATE queen.scan_starts SET ` + change)
			for range advances {
				b.advance()
			}
			require.Equal(t, [4]int{2, 2, 2, 2}, b.take(), change)
		}
	}
}

func TestSweepersReadAShardFromItsBeginningEveryMinute(t *testing.T) {
	t.Parallel()
	b := setupSweep(t, 1000)
	b.Suspend(uuid.New())
	b.advance()
	b.Exec(passAllRows + `, advanced_at = now() - INTERVAL '4 minutes'`)
	require.Empty(t, b.claim(1))
	b.probe()
	require.NotEmpty(t, b.claim(1))
}

func TestSweepersFindRowsThatCommitDuringAResume(t *testing.T) {
	t.Parallel()
	b := sweepBench{setup(t)}
	b.Suspend(uuid.New())
	b.Suspend(someTenant)
	b.Inside(`SELECT queen.tenants_resume_v1('{`+someTenant.String()+`}')`, func() {
		b.Exec(dueWork(someTenant, 2, "-1 hour")) // as by a transaction that the suspension was still waiting for
		b.advance()
	})
	require.Equal(t, [4]int{2, 2, 2, 2}, b.take())
}

func TestSweepersFindRowsWhoseWriterSawNoStarts(t *testing.T) {
	t.Parallel()
	overdue := dueWork(store.DefaultTenant(), 2, "-1 hour")
	for name, write := range map[string]func(b sweepBench){
		"uncommitted starts": func(b sweepBench) {
			b.Suspend(someTenant)
			b.Inside(`SELECT queen.scan_advance_v1()`, func() {
				b.resume()
				b.Exec(overdue)
				b.Suspend(someTenant)
			})
		},
		"old snapshot": func(b sweepBench) {
			require.NoError(b.T, b.DB.Do(b.T.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`)
				require.NoError(b.T, err)
				b.Suspend(someTenant)
				b.advance()
				_, err = conn.Exec(ctx, overdue+`; COMMIT`)
				return err
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := sweepBench{setup(t)}
			write(b)
			b.advance()
			require.Equal(t, [4]int{2, 2, 2, 2}, b.take())
		})
	}
}

func TestSweepersThatAreDownGetNoMoreRewinds(t *testing.T) {
	t.Parallel()
	b := setupSweep(t, 1)
	rewinds := func(lastStep string) int64 {
		b.Exec(`UPDATE queen.scan_starts SET advanced_at = now() - $1::text::interval`, lastStep)
		b.Exec(`UPDATE queen.log_timers SET deliver_at = deliver_at - INTERVAL '1 hour'`)
		return b.Count(`SELECT count(*) FROM queen.scan_rewinds`)
	}
	b.Suspend(uuid.New())
	require.Zero(t, rewinds("0"), "no sweeper has run")
	b.advance()
	require.Zero(t, rewinds("601 seconds"))
	require.EqualValues(t, 1, rewinds("9 minutes"))
}
