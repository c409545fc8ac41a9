package procedures_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// reads counts a transaction's accesses to a table and to its TOAST table.
type reads struct{ scans, rows, chunks int64 }

func readsOf(ctx context.Context, tx pgx.Tx, table string) (r reads, err error) {
	err = tx.QueryRow(ctx, `SELECT s.seq_scan, s.idx_tup_fetch, coalesce(t.idx_tup_fetch, 0)
		FROM pg_catalog.pg_stat_xact_user_tables AS s
		JOIN pg_catalog.pg_class AS c ON c.oid = s.relid
		LEFT JOIN pg_catalog.pg_stat_xact_all_tables AS t ON t.relid = c.reltoastrelid
		WHERE s.schemaname = 'queen' AND s.relname = $1`, table).Scan(&r.scans, &r.rows, &r.chunks)
	return r, err
}

// The test counts the rows and TOAST chunks that pops read from a long partition. The session
// first uses plans made while the tables were empty, and then plans based on statistics.
func TestPopReadsLittleMoreThanItDelivers(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	blob := make([]byte, 10_000) // six chunks
	_, _ = rand.Read(blob)
	const chunks = 6
	size := longtest.Pick(300, 3000) // segments of a deep partition, and idle partitions of a queue
	byName := func(queue, group string, budget int, mode, from string) string {
		return fmt.Sprintf(`SELECT r_blob FROM queen.log_pop_search_v1('%s', '%s', 'w', FALSE, %d, 0, 60, TRUE, 1, '%s', '%s', NULL, FALSE,
			NULL, NULL, NULL, 0, '%s', 'deep', '', '', FALSE)`, store.DefaultTenant(), group, budget, mode, from, queue)
	}
	pops := []struct {
		name, call string
		rows       int64 // delivered segments
	}{
		{"one message", `SELECT r_blob FROM queen.log_pop_v1('q', 'deep', 'g1', 1, 60, 'w', TRUE)`, 1},
		{"one message, by a search", byName("q", "g2", 1, "all", ""), 1},
		{"seven segments", byName("q", "g3", 70, "all", ""), 7},
		{"list", `SELECT blobs FROM queen.log_pop_list_v1('q', 'g4', ARRAY['deep', 'deeper'], 70, 60, 'w', TRUE, 2, 'all', '')`, 7},
		{"wildcard", `SELECT blobs FROM queen.log_pop_wildcard_bin_v1('q', 'g5', 10, 60, 'w', TRUE, 1, 'all', '')`, 1},
		{"delayed", byName("delayed", "g6", 10, "all", ""), 1},
		{"since a time before everything", byName("q", "g10", 10, "all", "2000-01-01"), 1},
		{"new, far from the head", byName("q", "g7", 10, "new", ""), 0},
		{"since a time after everything", byName("q", "g8", 10, "all", "2099-01-01"), 0},
	}
	const leasing = `SELECT r_blob FROM queen.log_pop_list_v4('00000000-0000-0000-0000-000000000001', 'g9', 'w', FALSE, 2, 100000, 0, FALSE, 0, NULL, NULL,
		NULL, FALSE, NULL, NULL, NULL, 0, 'q', '{deep,deeper}', NULL, FALSE)`
	const push = `SELECT queen.log_push_multi_v1(ARRAY['names', 'names'], ARRAY['%s', '%s'], ARRAY[1, 1],
		ARRAY[substr(sha256(''), 1, 16), substr(sha256(''), 1, 16)], ARRAY[-2, -2], ARRAY['1', '1']::bytea[])`
	for _, queue := range []string{"q", "delayed"} {
		for _, partition := range []string{"deep", "deeper"} {
			b.lay(queue, partition)
		}
	}
	b.option("delayed", "delayed_processing", 60)
	b.registered("q", "g9")
	// A sequential scan is the cheapest plan for a table that is known to be empty.
	b.Exec(`ANALYZE queen.log_segments, queen.log_consumers, queen.log_partitions`)
	session, err := b.db.Session(t.Context())
	require.NoError(t, err)
	defer func() { _ = session.Close(context.WithoutCancel(t.Context())) }()
	run := func(call string) (before, after reads) {
		tx, err := session.Begin(t.Context())
		require.NoError(t, err)
		defer func() { _ = tx.Commit(t.Context()) }()
		before, err = readsOf(t.Context(), tx, "log_segments")
		require.NoError(t, err)
		rows, err := tx.Query(t.Context(), call)
		require.NoError(t, err)
		rows.Close()
		require.NoError(t, rows.Err())
		after, err = readsOf(t.Context(), tx, "log_segments")
		require.NoError(t, err)
		return before, after
	}
	for _, p := range pops {
		for range 3 { // plans are made on empty tables
			run(p.call)
		}
	}
	for range 3 {
		b.rowsRead(session, "log_partitions", leasing)
		run(fmt.Sprintf(push, "a", "b"))
	}
	b.Exec(`INSERT INTO queen.log_segments
		SELECT p.id, g * 10, g * 10 + 9, now() - interval '1 hour', $1 FROM queen.log_partitions AS p, generate_series(0, $2::int - 1) AS g WHERE p.name LIKE 'deep%'`, blob, size)
	b.Exec(`UPDATE queen.log_partitions SET last_offset = 10 * $1::int - 1, last_write_at = now() WHERE name LIKE 'deep%'`, size)
	popAll := func(known string) {
		b.Exec(`DELETE FROM queen.log_consumers WHERE consumer_group IN ('g7', 'g8', 'g10')`)
		b.Exec(`DELETE FROM queen.consumer_watermarks`)
		for _, p := range pops {
			before, after := run(p.call)
			name := p.name + ", statistics of " + known
			assert.Zero(t, after.scans-before.scans, "%s: sequential scans", name)
			assert.LessOrEqual(t, after.rows-before.rows, 3*p.rows+15, "%s: rows read", name)
			// Each delivered blob is read once, plus one chunk for its header.
			assert.LessOrEqual(t, after.chunks-before.chunks, p.rows*(chunks+1), "%s: chunks read", name)
			assert.GreaterOrEqual(t, after.chunks-before.chunks, p.rows*chunks, "%s: delivered", name)
		}
		assert.Less(t, b.rowsRead(session, "log_segments", leasing), int64(20), "leasing, statistics of %s: rows read", known)
	}
	popAll("an empty table")
	b.Exec(`ANALYZE queen.log_segments`)
	popAll("deep partitions")
	run(fmt.Sprintf(push, "a", "b")) // replans the push while there are still few partitions
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, last_write_at)
		SELECT q.id, 'idle-' || g, 'epoch' FROM queen.queues AS q, generate_series(1, $1::int) AS g`, size)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group)
		SELECT id, 'g9' FROM queen.log_partitions ON CONFLICT DO NOTHING`)
	for _, call := range []string{pops[3].call, leasing, fmt.Sprintf(push, "c", "d")} {
		for _, table := range []string{"log_partitions", "log_consumers"} {
			require.Less(t, b.rowsRead(session, table, call), int64(20), "%s: rows of %s", call, table)
		}
	}
	// If most partitions have few segments, fetching and sorting all segments looks cheap.
	b.Exec(`ANALYZE queen.log_partitions`)
	b.Exec(`UPDATE queen.log_partitions SET queue_id = (SELECT id FROM queen.queues WHERE name = 'names'), name = 'shallow-' || id
		WHERE name LIKE 'idle-%' AND queue_id = (SELECT id FROM queen.queues WHERE name = 'q')`)
	for _, each := range []int{1, 9, 20} {
		b.Exec(`INSERT INTO queen.log_segments
			SELECT p.id, g, g, now(), '1' FROM generate_series(1, $1::int) AS g, queen.log_partitions AS p
			WHERE p.name LIKE 'shallow-%' ON CONFLICT DO NOTHING`, each)
		b.Exec(`ANALYZE queen.log_segments`)
		popAll(fmt.Sprintf("partitions of %d segments", each))
	}
}

// rowsRead returns the number of rows of a table that a call reads. The call is rolled back.
func (b *popBench) rowsRead(session *pgx.Conn, table, call string) int64 {
	b.t.Helper()
	tx, err := session.Begin(b.t.Context())
	require.NoError(b.t, err)
	defer func() { _ = tx.Rollback(b.t.Context()) }()
	before, err := readsOf(b.t.Context(), tx, table)
	require.NoError(b.t, err)
	_, err = tx.Exec(b.t.Context(), call)
	require.NoError(b.t, err)
	after, err := readsOf(b.t.Context(), tx, table)
	require.NoError(b.t, err)
	require.Equal(b.t, before.scans, after.scans, "sequential scans of %s", table)
	return after.rows - before.rows
}
