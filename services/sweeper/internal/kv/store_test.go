package kv_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/sweeper/internal/kv"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

type bench struct {
	*sqltest.Bench
	calls kv.Database
}

func setup(t *testing.T) *bench {
	t.Helper()
	b := sqltest.New(t)
	return &bench{b, kv.Database{DB: b.DB}}
}

func (b *bench) prune(rows int) kv.Expired {
	b.T.Helper()
	out, err := b.calls.KVExpire(b.T.Context(), sharding.From(0), rows)
	require.NoError(b.T, err)
	return out
}

// dead inserts n rows that expired a minute ago.
func (b *bench) dead(n int) {
	b.T.Helper()
	b.Exec(`INSERT INTO queen.kv (namespace, key, value, version, expires_at)
		SELECT 'n', 'dead' || g, '1', g, now() - INTERVAL '1 minute' - g * INTERVAL '1 second' FROM generate_series(1, $1::int) AS g`, n)
}

func TestKVPrune(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.Equal(t, kv.Expired{Done: true}, b.prune(10), "nothing at all")
	b.Exec(`INSERT INTO queen.kv (namespace, key, value, version, expires_at) VALUES ('n', 'live', '1', 1, NULL), ('n', 'ttl', '1', 1, now() + INTERVAL '1 hour')`)
	b.dead(25)
	first := b.prune(10)
	require.Equal(t, []any{10, false, 15, false}, []any{first.Deleted, first.Done, first.Unpruned, first.Capped})
	require.Greater(t, first.Lag, time.Minute)
	second := b.prune(20)
	require.Equal(t, []any{15, true, 0, time.Duration(0)}, []any{second.Deleted, second.Done, second.Unpruned, second.Lag}, "fewer than it may take")
	require.EqualValues(t, 2, b.Count(`SELECT count(*) FROM queen.kv`))
	b.dead(25)
	exact := b.prune(25)
	require.Equal(t, []any{25, false}, []any{exact.Deleted, exact.Done}, "as many as it may take, and there may be more")

	b.dead(100)
	capped := b.prune(11)
	require.Equal(t, []any{88, true}, []any{capped.Unpruned, capped.Capped}, "counted up to eight budgets")
	below := b.prune(11)
	require.Equal(t, []any{78, false}, []any{below.Unpruned, below.Capped})
	b.Exec(`DELETE FROM queen.kv`)
	b.dead(1100)
	require.Equal(t, 1000, b.prune(0).Deleted, "the usual budget")
	require.Equal(t, 100, b.prune(-1).Deleted)

	b.Exec(`INSERT INTO queen.kv (namespace, key, value, version, expires_at) VALUES ('n', 'edge', '1', 1, '2030-01-01T00:00:00Z')`)
	for instant, deleted := range map[string]float64{"2029-12-31T23:59:59.999999Z": 0, "2030-01-01T00:00:00Z": 1} {
		b.Exec(`UPDATE queen.kv SET expires_at = '2030-01-01T00:00:00Z'`)
		b.Exec(`INSERT INTO queen.kv (namespace, key, value, version, expires_at) VALUES ('n', 'edge', '1', 1, '2030-01-01T00:00:00Z') ON CONFLICT DO NOTHING`)
		out := b.Document(`SELECT queen.kv_expire_step_v1(ARRAY(SELECT g::smallint FROM generate_series(0, 63) AS g), $1::text::timestamptz, 10)`, instant)
		require.Equal(t, deleted, out["deleted"], instant)
	}
	for _, shards := range []string{`NULL`, `'{}'`} {
		b.dead(1)
		text, err := b.Query(`SELECT queen.kv_expire_step_v1(` + shards + `) - 'now'`)
		require.NoError(t, err)
		require.JSONEq(t, `{"deleted":0,"done":true,"unpruned":0,"unprunedCapped":false,"lagMs":0}`, text)
		b.Exec(`DELETE FROM queen.kv`)
	}
	b.dead(64)
	var shard int16
	b.One([]any{&shard}, `SELECT shard FROM queen.kv WHERE key = 'dead1'`)
	own := b.Count(`SELECT count(*) FROM queen.kv WHERE shard = $1`, shard)
	out, err := b.calls.KVExpire(t.Context(), []int16{shard}, 1000)
	require.NoError(t, err)
	require.EqualValues(t, own, out.Deleted, "its own shard alone")
}

// Expiry skips locked rows and keeps rows that were rewritten.
func TestKVPruneSkipsLockedRows(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.dead(3)
	b.Inside(`UPDATE queen.kv SET expires_at = now() + INTERVAL '1 hour' WHERE key = 'dead2'`, func() {
		out := b.prune(10)
		require.Equal(t, []any{2, true, 1}, []any{out.Deleted, out.Done, out.Unpruned}, "the held one is counted")
		require.Greater(t, out.Lag, time.Minute)
	})
	require.Equal(t, kv.Expired{Done: true}, b.prune(10))
	require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.kv WHERE key = 'dead2'`))
}

// Sweeper steps read little more than they process, even with plans made on empty tables, or with their statistics.
func TestKVSweepStepsReadLittle(t *testing.T) {
	t.Parallel()
	sweepStepsReadLittle(t, `SELECT`)
	sweepStepsReadLittle(t, `VACUUM ANALYZE queen.log_timers, queen.kv`)
}

func sweepStepsReadLittle(t *testing.T, whileEmpty string) {
	t.Helper()
	b := setup(t)
	session := b.Session()
	const shards = `ARRAY(SELECT g::smallint FROM generate_series(0, 63) AS g)`
	calls := []struct {
		table, call string
		rows        int64
	}{
		{"kv", `SELECT queen.kv_expire_step_v1(` + shards + `, NULL, 5)`, 200},
		{"kv", `SELECT queen.kv_expire_step_v1(` + shards + `, '2000-01-01T00:00:00Z', 5)`, 0},
		{"log_timers", `SELECT queen.log_timers_due_v1(` + shards + `, '2000-01-01T00:00:00Z')`, 64},
		{"log_timers", `SELECT queen.log_timers_due_v1(` + shards + `, NULL, 10)`, 90},
		{"log_timers", `SELECT count(*) FROM queen.log_timers_claim_v2(` + shards + `, '2000-01-01T00:00:00Z')`, 0},
		{"log_timers", `SELECT count(*) FROM queen.log_timers_claim_v2(` + shards + `, NULL, 1000, 10)`, 64*8 + 40}, // reads the earliest rows of every shard
		{"log_timers", `SELECT queen.log_timers_fire_v1(ARRAY['00000000-0000-0000-0000-000000000001'::uuid], ARRAY['q'], ARRAY['p'], ARRAY[1],
			ARRAY['0123456789abcdef'::bytea], ARRAY[''::bytea], ARRAY['k7'], ARRAY[1], ARRAY['00000000-0000-0000-0000-000000000001'::uuid])`, 4},
		{"log_timers", `SELECT queen.log_timers_fail_v1(ARRAY['00000000-0000-0000-0000-000000000001'::uuid], ARRAY['q'], ARRAY['k7'], ARRAY['00000000-0000-0000-0000-000000000001'::uuid])`, 4},
		{"log_timers", `SELECT queen.log_timers_dlq_v1(ARRAY['00000000-0000-0000-0000-000000000001'::uuid], ARRAY['q'], ARRAY['k8'], ARRAY['1'::jsonb], ARRAY['e'], 0)`, 6},
		{"log_timers", `SELECT queen.log_timers_apply_v1('[{"op":"cancel","queue":"q","timerKey":"k9"},{"op":"schedule","queue":"q","timerKey":"k10","delayMs":5,"txn":"t","payload":""}]', '00000000-0000-0000-0000-000000000001')`, 8},
		{"log_timers", `SELECT queen.log_timers_peek_v1('00000000-0000-0000-0000-000000000001', 'q', 'k9')`, 1},
		{"log_timers", `SELECT queen.log_timers_list_v1('00000000-0000-0000-0000-000000000001', 'q', 'k5', 3)`, 10},
		{"log_timers", `SELECT queen.log_timers_count_v1('00000000-0000-0000-0000-000000000001', 'q', 'k50')`, 20},
	}
	for _, c := range calls {
		_, err := session.Exec(t.Context(), c.call)
		require.NoError(t, err, c.call)
	}
	b.Exec(`DELETE FROM queen.log_timers`)
	b.Exec(whileEmpty)
	b.Exec(`INSERT INTO queen.kv (namespace, key, value, version, expires_at) SELECT 'n', 'k' || g, '1', g, now() - INTERVAL '1 day' FROM generate_series(1, 5000) AS g`)
	// The claimed timer is the earliest of its partition, as after a claim. That stays recent, however long the test takes.
	b.Exec(`INSERT INTO queen.log_timers (queue, timer_key, deliver_at, txn, message_id, payload, claim_token, claimed_until, updated_at)
		SELECT 'q', 'k' || g, now() - CASE WHEN g = 7 THEN 2 ELSE 1 END * INTERVAL '1 day', 't', gen_random_uuid(), '',
			CASE WHEN g = 7 THEN '00000000-0000-0000-0000-000000000001'::uuid END,
			CASE WHEN g = 7 THEN now() + INTERVAL '1 day' END, now() + INTERVAL '1 day' FROM generate_series(1, 5000) AS g`)
	for _, c := range calls {
		reads := b.ReadsOf(session, []string{c.table}, c.call)[c.table]
		require.Zero(t, reads.Scans, c.call)
		require.LessOrEqual(t, reads.Rows, c.rows, c.call)
	}
}

func (b *bench) usageNow(tenants int) kv.Usage {
	b.T.Helper()
	usage, err := b.calls.KVMeasure(b.T.Context(), sharding.From(5), tenants)
	require.NoError(b.T, err)
	return usage
}

func TestKVUsage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.Equal(t, kv.Usage{Tenants: []kv.TenantUsage{}, Scale: 1}, b.usageNow(0))

	one, two, three := uuid.UUID{15: 11}, uuid.UUID{15: 12}, uuid.UUID{15: 13}
	b.Exec(`INSERT INTO queen.kv (tenant_id, namespace, key, value, version, expires_at) SELECT $1, 'n', 'k' || g, to_jsonb(repeat('x', 100)), g,
		CASE WHEN g > 20 THEN now() - INTERVAL '1 s' WHEN g > 10 THEN now() + INTERVAL '1 h' END FROM generate_series(1, 30) AS g`, one)
	b.Exec(`INSERT INTO queen.log_timers (tenant_id, queue, timer_key, deliver_at, txn, message_id, payload) SELECT $1, 'q', 'k' || g,
		'2030-01-01T00:00:00Z'::timestamptz + g * INTERVAL '1 s', 't', gen_random_uuid(), '\x0102' FROM generate_series(1, 5) AS g`, two)
	b.Exec(`INSERT INTO queen.kv (tenant_id, namespace, key, value, version) VALUES ($1, 'n', 'k', '1', 1)`, three)
	b.Exec(`INSERT INTO queen.kv_quota (tenant_id, enabled, max_rows, max_bytes, max_timers) VALUES ($1, TRUE, 60, 1, NULL), ($2, FALSE, NULL, NULL, 1), ($3, TRUE, 0, 30, NULL)`, one, two, three)
	bytes := b.Count(`SELECT sum(pg_column_size(value)) FROM queen.kv WHERE tenant_id = $1 AND (expires_at IS NULL OR expires_at > now())`, one)
	small := b.Count(`SELECT pg_column_size(value) FROM queen.kv WHERE tenant_id = $1`, three)
	usage := b.usageNow(10)
	require.False(t, usage.Sampled)
	require.Len(t, usage.Tenants, 3)
	oldest := time.Date(2030, 1, 1, 0, 0, 1, 0, time.UTC)
	require.Equal(t, kv.TenantUsage{Tenant: one, KVRows: 20, KVBytes: bytes, KVQuotaRatio: 0.3333}, usage.Tenants[0], "live keys; rows count before bytes")
	require.Equal(t, kv.TenantUsage{Tenant: two, TimerRows: 5, TimerBytes: 10, TimerOldest: &oldest}, usage.Tenants[1], "a quota that is switched off")
	require.Equal(t, one, b.usageNow(1).Tenants[0].Tenant, "the largest")
	require.Len(t, b.usageNow(1).Tenants, 1)
	require.InDelta(t, float64(small)/30, usage.Tenants[2].KVQuotaRatio, 0.0001, "bytes where rows are not limited")
	require.EqualValues(t, 3, b.Count(`SELECT count(*) FROM queen.kv_usage`))

	b.Exec(`DELETE FROM queen.kv`)
	b.Exec(`DELETE FROM queen.log_timers`)
	empty := b.usageNow(10)
	require.Equal(t, []kv.TenantUsage{{Tenant: one}, {Tenant: two}, {Tenant: three}}, empty.Tenants, "who has emptied itself")
	require.EqualValues(t, 3, b.Count(`SELECT count(*) FROM queen.kv_usage WHERE kv_rows = 0 AND kv_bytes = 0 AND timer_rows = 0 AND timer_bytes = 0 AND timer_oldest IS NULL`))
}

// A measurement never overwrites a newer one.
func TestKVUsageDoesNotGoBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(`INSERT INTO queen.kv (namespace, key, value, version) VALUES ('n', 'k', '1', 1)`)
	b.usageNow(10)
	b.Exec(`UPDATE queen.kv_usage SET kv_rows = 77, computed_at = now() + INTERVAL '1 h'`)
	b.usageNow(10)
	require.EqualValues(t, 77, b.Count(`SELECT kv_rows FROM queen.kv_usage`))
	b.Exec(`UPDATE queen.kv_usage SET computed_at = now() - INTERVAL '1 h'`)
	b.usageNow(10)
	require.EqualValues(t, 1, b.Count(`SELECT kv_rows FROM queen.kv_usage`))
}

// Above 200,000 keys, usage of keys and timers is estimated from eight shards.
func TestKVUsageSamples(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(`ALTER TABLE queen.kv SET (autovacuum_enabled = off)`) // autovacuum would correct the estimates set below
	b.Exec(`INSERT INTO queen.kv (namespace, key, value, version) SELECT 'n', 'k' || g, '1', g FROM generate_series(1, 2000) AS g`)
	b.Exec(`INSERT INTO queen.log_timers (queue, timer_key, deliver_at, txn, message_id, payload)
		SELECT 'q', 'k' || g, now(), 't', gen_random_uuid(), '\x01' FROM generate_series(1, 1000) AS g`)
	small := uuid.UUID{15: 9}
	b.Exec(`INSERT INTO queen.kv (tenant_id, namespace, key, value, version) SELECT $1, 'n', 'k' || g, '1', g FROM generate_series(1, 500) AS g WHERE hashtextextended('k' || g, 0) & 63 >= 8 LIMIT 3`, small)
	b.Exec(`INSERT INTO queen.kv_usage (tenant_id, kv_rows) VALUES ($1, 99)`, small)
	kept := b.Count(`SELECT count(*) FROM queen.kv WHERE shard < 8 AND tenant_id <> $1`, small)
	timers := b.Count(`SELECT count(*) FROM queen.log_timers WHERE shard < 8`)
	for estimate, sampled := range map[string]bool{"-1": false, "200000": false, "200001": true} {
		b.Exec(`UPDATE pg_class SET reltuples = ` + estimate + ` WHERE oid = 'queen.kv'::regclass`)
		usage := b.usageNow(10)
		require.Equal(t, sampled, usage.Sampled, estimate)
		require.Equal(t, int64(3), usage.Tenants[1].KVRows, "too small for the sample, and exact")
		if !sampled {
			require.Equal(t, []any{int64(2000), int64(1000), 1.}, []any{usage.Tenants[0].KVRows, usage.Tenants[0].TimerRows, usage.Scale}, estimate)
			continue
		}
		require.Equal(t, []any{8 * kept, 8 * timers, 8 * timers, 8.}, []any{usage.Tenants[0].KVRows, usage.Tenants[0].TimerRows, usage.Tenants[0].TimerBytes, usage.Scale})
	}
	b.Exec(`UPDATE pg_class SET reltuples = 1e6 WHERE oid = 'queen.kv'::regclass`)
	for shards, want := range map[string]string{
		"0, 7":    `{"sampled": false, "scale": 1}`, // eight shards are counted exactly
		"0, 8":    `{"sampled": true, "scale": 1.125}`,
		"40, 59":  `{"sampled": true, "scale": 2.5}`,
		"0, -1":   `{"sampled": false, "scale": 1}`,
		"63, 63":  `{"sampled": false, "scale": 1}`,
		"10, 200": `{"sampled": true, "scale": 23.875}`,
	} {
		text, err := b.Query(`SELECT queen.kv_usage_step_v1(ARRAY(SELECT g::smallint FROM generate_series(` + shards + `) AS g)) - '{now,tenants}'::text[]`)
		require.NoError(t, err)
		require.JSONEq(t, want, text, shards)
	}
}

// Two sweepers that measure at once do not deadlock.
func TestKVUsageConcurrently(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(`INSERT INTO queen.kv (tenant_id, namespace, key, value, version) SELECT gen_random_uuid(), 'n', 'k', '1', g FROM generate_series(1, 300) AS g`)
	errs := make(chan error, 4)
	for range cap(errs) {
		go func() {
			var err error
			for range 10 {
				if err == nil {
					_, err = b.calls.KVMeasure(t.Context(), sharding.From(0), 1)
				}
			}
			errs <- err
		}()
	}
	for range cap(errs) {
		require.NoError(t, <-errs)
	}
	require.EqualValues(t, 300, b.Count(`SELECT count(*) FROM queen.kv_usage WHERE kv_rows = 1`))
}

func TestSweepTables(t *testing.T) {
	t.Parallel()
	b := setup(t)
	empty, err := b.calls.SweepTables(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"kv", "log_timers"}, []string{empty[0].Table, empty[1].Table})
	b.dead(1000)
	full, err := b.calls.SweepTables(t.Context())
	require.NoError(t, err)
	require.Greater(t, full[0].Bytes, empty[0].Bytes)
	require.Equal(t, empty[1].Bytes, full[1].Bytes)
	require.GreaterOrEqual(t, full[0].Dead, int64(0))
}

func TestSweepTablesIsEmptyIfTheServerWithholdsSizes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(`ALTER FUNCTION pg_total_relation_size RENAME TO withheld`)
	defer b.Exec(`ALTER FUNCTION pg_catalog.withheld RENAME TO pg_total_relation_size`)
	sizes, err := b.calls.SweepTables(t.Context())
	require.NoError(t, err)
	require.Empty(t, sizes)
}
