package staging

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

// numbers returns the numbers from 1 to n, separated by blanks.
func numbers(n int) string {
	texts := make([]string, n)
	for i := range texts {
		texts[i] = strconv.Itoa(i + 1)
	}
	return strings.Join(texts, " ")
}

func TestSendsArriveInOrderOfCallsAndCommits(t *testing.T) {
	f := setup(t)
	m := f.mover()
	commitLate := f.begin(`SELECT queen.send('q', '"late"')`)
	f.exec(`SELECT queen.send('q', to_jsonb(g)) FROM generate_series(1, 10) AS g`)
	f.exec(`BEGIN; SELECT queen.send('q', '"rolled back"'); ROLLBACK`)
	require.Equal(t, Report{Moved: 10}, f.once(m))
	commitLate()
	f.exec(`SELECT queen.send('q', '"last"')`)
	require.Equal(t, Report{Moved: 2}, f.once(m))
	require.Equal(t, numbers(10)+` "late" "last"`, f.payloads("q", "Default"))
	require.EqualValues(t, 12, f.announced.Load())

	// A deleted queue is created again, and a message keeps its ids and headers.
	f.exec(`DELETE FROM queen.queues`)
	id := value[uuid.UUID](f, `SELECT queen.send('q', '{"a": 1}', headers => '{"h": "v"}')`)
	f.exec(`SELECT queen.send('q', 'null', transaction_id => 'mine')`)
	require.Equal(t, Report{Moved: 2}, f.once(m))
	frames, _ := f.frames("q", "Default")
	require.Len(t, frames, 2)
	require.Equal(t, id, frames[0].MessageID)
	require.Equal(t, []string{id.String(), `{"h":"v"}`, "mine"}, []string{frames[0].TransactionID, string(frames[0].Headers), frames[1].TransactionID})
	require.Nil(t, frames[1].Headers)
}

func TestSweepersShareTheWorkInOrder(t *testing.T) {
	f := setup(t)
	const partitions = 5
	rounds := longtest.Pick(30, 2000)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	f.exec(`SELECT queen.send('q', '1', 'p' || p) FROM generate_series(1, $1::INT) AS p`, partitions)
	for i := range 3 {
		m := f.mover()
		m.poll, m.limit.Rows, m.lastSent = time.Millisecond, 7+10*i, time.Now()
		running.Go(func() { _ = m.Run(ctx) })
	}
	for i := range rounds {
		f.exec(`SELECT queen.send('q', to_jsonb(2 + 4 * $1::INT + n / $2), 'p' || n % $2 + 1) FROM generate_series(0, 4 * $2::INT - 1) AS n`, i, partitions)
	}
	f.until(f.mover(), 0)
	for p := range partitions {
		require.Equal(t, numbers(4*rounds+1), f.payloads("q", fmt.Sprint("p", p+1)))
	}
}

// A sweeper that continues with an old read, after a freeze or a lost response, stores nothing. That
// holds even if new rows have taken the places of the old ones.
func TestAnOldReadStoresNothing(t *testing.T) {
	f := setup(t)
	frozen := f.mover()
	f.exec(`SELECT queen.send('q', to_jsonb(g)) FROM generate_series(1, 3) AS g`)
	rows, _, err := frozen.db.StagedRead(t.Context(), sharding.From(0), nil, frozen.limit)
	require.NoError(t, err)
	require.Equal(t, Report{Moved: 3}, f.once(f.mover()))
	f.exec(`TRUNCATE queen.log_staged`)
	f.exec(`SELECT queen.send('q', to_jsonb(g)) FROM generate_series(4, 6) AS g`)
	v := &move{Mover: frozen}
	require.NoError(t, v.run(t.Context(), group(rows)))
	require.Zero(t, v.report)
	f.until(frozen, 0)
	require.Equal(t, numbers(6), f.payloads("q", "Default"))
}

func TestDelayedRowsTakeTheirPlaceWhenDue(t *testing.T) {
	f := setup(t)
	m := f.mover()
	m.limit.Rows = 2
	f.exec(`SELECT queen.send('q', to_jsonb(n), deliver_at => now() + hours * INTERVAL '1 hour')
		FROM (VALUES (5, 3), (2, 1), (3, 1), (4, 2), (6, 9), (1, -1)) AS v (n, hours)`)
	require.Equal(t, Report{Moved: 1}, f.once(m))
	f.exec(`UPDATE queen.log_staged_delayed SET deliver_at = deliver_at - INTERVAL '4 hours'`)
	require.Equal(t, Report{Promoted: 4, Moved: 4}, f.once(m))
	require.Equal(t, numbers(5), f.payloads("q", "Default"))
}

func TestTheDedupWindowApplies(t *testing.T) {
	f := setup(t)
	m := f.mover()
	send := func(queue string, ids ...string) {
		f.exec(`SELECT queen.send($1, to_jsonb(id), transaction_id => NULLIF(id, '-')) FROM unnest($2::TEXT[]) AS id`, queue, ids)
	}
	f.configure("off", `dedup_window_seconds = 0`)
	send("new", "a", "b", "a", "-", "-")
	send("off", "a", "a")
	require.Equal(t, Report{Moved: 6, Duplicates: 1}, f.once(m))
	send("new", "b", "c", "c", "a")
	send("off", "a")
	require.Equal(t, Report{Moved: 2, Duplicates: 3}, f.once(m))
	send("new", "c")
	require.Equal(t, Report{Duplicates: 1}, f.once(f.mover()), "another sweeper")
	require.Equal(t, `"a" "b" "-" "-" "c"`, f.payloads("new", "Default"))
	require.Equal(t, `"a" "a" "a"`, f.payloads("off", "Default"))

	f.configure("off", `dedup_window_seconds = 60`)
	send("off", "a")
	require.Equal(t, Report{Duplicates: 1}, f.once(m), "the window was switched on")
	f.exec(`UPDATE queen.log_txns SET created_at = created_at - INTERVAL '2 hours'`)
	send("new", "a")
	require.Equal(t, Report{Moved: 1}, f.once(m), "the window has passed")
	require.Zero(t, f.staged())
}

func TestADelayedSendThatIsADuplicateWhenDueBecomesADeadLetter(t *testing.T) {
	f := setup(t)
	f.keys = envelope.NewKeyring(key(t, "a"))
	m := f.mover()
	f.configure("q", `encryption_enabled = TRUE`)
	f.exec(`SELECT queen.grant_application(current_user, allow_plaintext => true)`)
	f.exec(`SELECT queen.send('q', '1', transaction_id => 'stored')`)
	require.Equal(t, Report{Moved: 1}, f.once(m))
	f.exec(`SELECT queen.send('q', '2', transaction_id => 'staged')`)
	f.exec(`SELECT queen.send('q', to_jsonb(n), transaction_id => id, deliver_at => now() + INTERVAL '1 minute')
		FROM (VALUES (3, 'new'), (8, 'stored'), (4, NULL), (9, 'staged'), (5, 'last')) AS v (n, id)`)
	f.exec(`UPDATE queen.log_staged_delayed SET deliver_at = now()`)
	f.exec(`SELECT queen.send('q', '7', transaction_id => 'stored', deliver_at => now() - INTERVAL '1 second')`)

	require.Equal(t, Report{Promoted: 5, Moved: 4, DeadLettered: 3}, f.until(m, 0))
	require.Equal(t, numbers(5), f.payloads("q", "Default"))
	require.Equal(t, []string{"staged", "stored", "stored"}, value[[]string](f, `SELECT array_agg(transaction_id ORDER BY transaction_id) FROM queen.log_dlq
		WHERE consumer_group = '__send__' AND key_id IS NOT NULL AND error LIKE 'duplicate transaction id%'`))
}

// The watermark that goes to SQL covers the whole window, also after the window has grown.
func TestTheWindowIsNotScannedUnderTheLock(t *testing.T) {
	f := setup(t)
	f.exec(`SELECT queen.send('q', '1', transaction_id => 't' || g) FROM generate_series(1, 600) AS g`)
	f.once(f.mover())
	m := f.mover()
	f.exec(`SELECT queen.send('q', '1', transaction_id => 'next'), queen.send('q', '1', 'without ids')`)
	for _, window := range []int{3600, 7200} {
		f.configure("q", fmt.Sprint("dedup_window_seconds = ", window))
		rows, _, err := m.db.StagedRead(t.Context(), sharding.From(0), nil, m.limit)
		require.NoError(t, err)
		parts := group(rows)
		require.NoError(t, m.describe(t.Context(), parts))
		got := map[string][2]int64{}
		for _, p := range parts {
			require.NoError(t, m.pack(t.Context(), p))
			got[p.Partition.Partition] = [2]int64{p.segment.Verified, int64(p.segment.Window)}
		}
		require.Equal(t, map[string][2]int64{"Default": {599, int64(window)}, "without ids": {store.VerifiedMinted, 0}}, got)
	}
}

func TestABatchIsBoundedInRowsAndBytes(t *testing.T) {
	f := setup(t)
	s := Database{f.db}
	f.exec(`SELECT queen.send('q', to_jsonb(repeat('x', 98)), deliver_at => now() + INTERVAL '1 hour') FROM generate_series(1, 12)`)
	f.exec(`UPDATE queen.log_staged_delayed SET deliver_at = now()`)
	cases := []struct{ rows, bytes, want int }{{3, 1000, 3}, {9, 200, 2}, {9, 201, 3}, {9, 1, 1}}
	for _, c := range cases {
		n, err := s.StagedPromote(t.Context(), StagedLimit{Rows: c.rows, Bytes: c.bytes})
		require.NoError(t, err)
		require.Equal(t, c.want, n, c)
	}
	for _, c := range append(cases, struct{ rows, bytes, want int }{10, 901, 9}) {
		rows, cut, err := s.StagedRead(t.Context(), sharding.From(0), nil, StagedLimit{Rows: c.rows, Bytes: c.bytes})
		require.NoError(t, err)
		require.Len(t, rows, c.want, c)
		require.Equal(t, c.want < 9, cut, c)
	}
}

func TestTheLargestPayloadsAreMovedOneAtATime(t *testing.T) {
	f := setup(t)
	size := longtest.Pick(BatchBytes, 16<<20)
	f.exec(`SELECT queen.send('q', to_jsonb(repeat('x', $1 - 2))) FROM generate_series(1, 2)`, size)
	require.Equal(t, Report{Moved: 2}, f.once(f.mover()))
	require.Equal(t, 2, value[int](f, `SELECT count(*) FROM queen.log_segments`))
	require.Len(t, f.payloads("q", "Default"), 2*size+1)
}

func TestProbeOfAnEmptyTableSearchesItOnce(t *testing.T) {
	f := setup(t)
	f.exec(`BEGIN`)
	defer f.exec(`COMMIT`)
	const scans = `SELECT seq_scan + idx_scan FROM pg_stat_xact_user_tables WHERE relname = 'log_staged'`
	before := value[int](f, scans)
	f.exec(`SELECT queen.log_staged_probe_v1()`)
	require.Equal(t, 1, value[int](f, scans)-before)
}

// The plans are made on empty tables, with and without statistics. Later they must still read only
// the rows that they need.
func TestPlansDoNotScanTheTables(t *testing.T) {
	f := setup(t)
	const many = 3000
	work := func() int {
		f.exec(`BEGIN`)
		defer f.exec(`COMMIT`)
		const read = `SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_xact_user_tables WHERE relname IN ('log_staged', 'log_staged_delayed')`
		before := value[int](f, read)
		f.exec(`SELECT queen.log_staged_probe_v1(), queen.log_staged_promote_v1(10, 1000), queen.log_staged_dlq_v1(0::SMALLINT, -1, '1', NULL, '')`)
		f.exec(`SELECT queen.log_staged_move_v1(ARRAY[$1::UUID], '{q}', '{Default}', '{0}', NULL, NULL, NULL, NULL, NULL, NULL, NULL,
				ARRAY[queen.log_staged_shard_v1('q', 'Default')], ARRAY[count(*)::INT], array_agg(r_place), array_agg(r_id), array_agg(1), FALSE)
			FROM queen.log_staged_read_v2(ARRAY[queen.log_staged_shard_v1('q', 'Default')], 10, 1000, ARRAY[$1::UUID], '{other}', '{p}')`, store.DefaultTenant())
		return value[int](f, read) - before
	}
	for _, prepare := range []string{`SELECT`, `ANALYZE queen.log_staged, queen.log_staged_delayed`} {
		f.exec(`TRUNCATE queen.log_staged, queen.log_staged_delayed; DISCARD PLANS; ` + prepare)
		for range 7 { // PostgreSQL chooses a generic plan after five calls
			work()
		}
		f.exec(`SELECT queen.send('q', '1'), queen.send('q', '1', deliver_at => now() + INTERVAL '1 hour') FROM generate_series(1, $1::INT)`, many)
		require.Less(t, work(), 100, prepare)
		require.Equal(t, many-10, f.staged())
		f.exec(`ANALYZE queen.log_staged, queen.log_staged_delayed`)
		require.Less(t, work(), 100, prepare)
	}
}
