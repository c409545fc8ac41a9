package retention_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// It runs alone, because the open transactions of other tests on the server are old snapshots too.
func TestUpdatesStayOnTheirPageBesideAnOldSnapshot(t *testing.T) { //nolint:paralleltest // see above
	b, ctx := setupLeader(t), t.Context()
	fill := func(table string) int64 {
		return b.Count(`SELECT o.option_value::bigint FROM pg_class AS c, pg_options_to_table(c.reloptions) AS o
			WHERE c.oid = $1::text::regclass AND o.option_name = 'fillfactor'`, "queen."+table)
	}
	adjusted := func() []int64 {
		b.Exec(`SELECT pg_stat_force_next_flush()`)
		require.NoError(t, b.m.AdjustFillfactor(ctx))
		return []int64{fill("log_partitions"), fill("log_consumers")}
	}
	// moves updates every partition in 40 transactions, and returns how many of those updates have left their page.
	moves := func() (n int64) {
		for range 40 {
			n += b.Count(`WITH old AS (SELECT id, ctid FROM queen.log_partitions), new AS (UPDATE queen.log_partitions SET written_at = now() RETURNING id, ctid)
				SELECT count(*) FROM old JOIN new USING (id) WHERE (old.ctid::text::point)[0] <> (new.ctid::text::point)[0]`)
		}
		return n
	}
	create := func(from, to int) {
		b.Exec(`SELECT queen.log_provision_v1(array_agg('00000000-0000-0000-0000-000000000001'::uuid), array_agg('q'::text), array_agg('p' || i))
			FROM generate_series($1::int, $2::int) AS i`, from, to)
	}
	create(1, 200)
	usual := []int64{fill("log_partitions"), fill("log_consumers")}

	snapshot := b.Session()
	_, err := snapshot.Exec(ctx, `BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL idle_in_transaction_session_timeout = 0; LOCK queen.log_partitions IN ACCESS SHARE MODE; SELECT 1`)
	require.NoError(t, err)
	b.Exec(`DO $$ BEGIN FOR i IN 1..1001 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$`)
	require.Equal(t, usual, adjusted(), "a snapshot that keeps no versions changes nothing")

	b.Exec(`ALTER TABLE queen.log_partitions SET (autovacuum_enabled = off)`)
	before := moves()
	require.Equal(t, []int64{11, usual[1]}, adjusted())
	require.Less(t, moves(), before/4)

	// The table has 16,000 old versions now.
	create(201, 5000)
	require.Equal(t, []int64{11, usual[1]}, adjusted())
	create(5001, 5600)
	require.Equal(t, usual, adjusted(), "new rows would leave their pages empty")
	b.Exec(`DELETE FROM queen.log_partitions WHERE name <> 'p1'`)

	b.Exec(`ALTER TABLE queen.log_partitions SET (fillfactor = 90); ALTER TABLE queen.log_consumers SET (fillfactor = 10)`)
	require.Equal(t, []int64{90, 10}, adjusted(), "an operator's value stays")

	b.Exec(`ALTER TABLE queen.log_partitions SET (fillfactor = 70)`)
	require.Equal(t, []int64{11, 10}, adjusted())
	_, err = snapshot.Exec(ctx, `COMMIT`)
	require.NoError(t, err)
	require.Equal(t, []int64{usual[0], 10}, adjusted())
}
