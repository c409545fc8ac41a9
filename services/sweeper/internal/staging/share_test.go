package staging

import (
	"fmt"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

const otherTenant = "00000000-0000-0000-0000-000000000002"

// stored returns the number of messages in the queues whose names match a pattern.
func (f *fixture) stored(pattern string) int {
	return value[int](f, `SELECT COALESCE(sum(p.last_offset + 1), 0) FROM queen.log_partitions AS p
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name LIKE $1`, pattern)
}

func TestABulkDelaysNoOtherQueueOrTenant(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		bulk    string
		foreign bool
	}{
		"many partitions":       {`'bulk', '1', 'p' || g`, false},
		"one partition":         {`'bulk', '1', 'p'`, false},
		"large payloads":        {`'bulk', to_jsonb(repeat('x', 200)), 'p'`, true},
		"many queues of tenant": {`'bulk' || g, '1', 'p'`, true},
	} {
		for _, delay := range []string{"-1 hour", "1 hour"} {
			t.Run(name+" in "+delay, func(t *testing.T) {
				f := setup(t)
				m := f.mover()
				m.limit = StagedLimit{Rows: 40, Bytes: 2000}
				// The small queue waits behind the bulk in one shard.
				m.shards.next = value[int16](f, `SELECT queen.log_staged_shard_v1('bulk', 'p')`)
				behind := value[string](f, `SELECT g::TEXT FROM generate_series(1, 5000) AS g
					WHERE queen.log_staged_shard_v1('small', g::TEXT) = $1 LIMIT 1`, m.shards.next)
				f.exec(`SELECT queen.send(`+c.bulk+`, deliver_at => now() + $1::TEXT::INTERVAL) FROM generate_series(1, 3200) AS g`, delay)
				f.exec(`SELECT queen.send('small', to_jsonb(g), $2, deliver_at => now() + $1::TEXT::INTERVAL) FROM generate_series(1, 15) AS g`, delay, behind)
				f.exec(`UPDATE queen.log_staged_delayed SET deliver_at = deliver_at - INTERVAL '2 hours'`)
				for _, table := range []string{"log_staged", "log_staged_delayed"} {
					f.exec(`UPDATE queen.`+table+` SET tenant_id = $1 WHERE queue = 'small' AND $2`, otherTenant, c.foreign)
				}
				require.NoError(t, m.pass(t.Context(), new(Report)).err)
				require.Equal(t, numbers(15), f.payloads("small", behind))
				if name == "large payloads" {
					require.Equal(t, 10, f.stored("bulk%"), "the bulk gets the bytes that are left")
				} else {
					require.Equal(t, 25, f.stored("bulk%"), "the bulk gets the rows that are left")
				}
			})
		}
	}
}

func TestBulksAdvanceEquallyAndInOrder(t *testing.T) {
	f := setup(t)
	m := f.mover()
	m.limit.Rows = 40
	for _, queue := range []string{"a", "b", "foreign"} {
		f.exec(`SELECT queen.send($1, to_jsonb(g / 3 + 1), 'p' || g % 3) FROM generate_series(0, 149) AS g`, queue)
	}
	f.exec(`UPDATE queen.log_staged SET tenant_id = $1 WHERE queue = 'foreign'`, otherTenant)
	require.NoError(t, m.pass(t.Context(), new(Report)).err)
	require.Equal(t, []int{10, 10, 20}, []int{f.stored("a"), f.stored("b"), f.stored("foreign")})
	require.Equal(t, 410, f.once(m).Moved)
	for _, queue := range []string{"a", "b", "foreign"} {
		for p := range 3 {
			require.Equal(t, numbers(50), f.payloads(queue, fmt.Sprint("p", p)))
		}
	}
}

func TestTheSharesAreFoundWithoutReadingTheBulk(t *testing.T) {
	f := setup(t)
	work := func(bulk int) int {
		for _, queue := range []string{"bulk", "small"} {
			f.exec(`SELECT queen.send($1, '1'), queen.send($1, '1', deliver_at => now() + INTERVAL '1 hour') FROM generate_series(1, $2::INT)`, queue, bulk)
			bulk = 10
		}
		f.exec(`UPDATE queen.log_staged SET shard = 0; UPDATE queen.log_staged_delayed SET deliver_at = deliver_at - INTERVAL '2 hours'`)
		f.exec(`BEGIN`)
		defer f.exec(`COMMIT`)
		const read = `SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_xact_user_tables WHERE relname IN ('log_staged', 'log_staged_delayed')`
		before := value[int](f, read)
		f.exec(`SELECT queen.log_staged_promote_v1(10, 1000), count(*) FROM queen.log_staged_read_v2('{0}', 10, 1000, NULL, NULL, NULL)`)
		return value[int](f, read) - before
	}
	for _, prepare := range []string{`SELECT`, `ANALYZE queen.log_staged, queen.log_staged_delayed`} {
		f.exec(`TRUNCATE queen.log_staged, queen.log_staged_delayed; DISCARD PLANS; ` + prepare)
		work(10)
		require.Less(t, work(3000), 200, prepare)
		f.exec(`ANALYZE queen.log_staged, queen.log_staged_delayed`)
		require.Less(t, work(10), 200, prepare)
	}
}

func TestThePartitionsOfAMoveAreShared(t *testing.T) {
	t.Parallel()
	var rows []StagedRow
	for queue, n := range map[string]int{"a": 50, "b": 50, "foreign": 60, "small": 2} {
		for i := range n {
			rows = append(rows, StagedRow{Tenant: uuid.UUID{byte(len(queue))}, Queue: queue, Partition: fmt.Sprint(i)})
		}
	}
	require.Len(t, share(group(rows), 162), 162)
	require.Len(t, share(group(rows), 161), 161)
	parts, counts := share(group(rows), 42), map[string]int{}
	for _, p := range parts {
		counts[p.Queue]++
	}
	require.Equal(t, map[string]int{"a": 10, "b": 10, "foreign": 20, "small": 2}, counts)
	require.Equal(t, "small", parts[0].Queue)
}

func TestAMoveIsBoundedInPartitions(t *testing.T) {
	f := setup(t)
	m := f.mover()
	f.exec(`SELECT queen.send('q', '1', 'p' || g) FROM generate_series(0, $1::INT) AS g`, BatchPartitions)
	require.True(t, m.pass(t.Context(), new(Report)).more)
	require.Equal(t, 1, f.staged())
	require.Equal(t, BatchPartitions, m.nextLimit().Rows)
	require.Equal(t, Report{Moved: 1}, f.once(m))
	require.Equal(t, BatchRows, m.nextLimit().Rows)
}

func TestADeletionDiscardsOnlyWhatWasCommittedBeforeIt(t *testing.T) {
	f := setup(t)
	m := f.mover()
	f.configure("q", `name = name`)
	commitLate := f.begin(`SAVEPOINT s; SELECT queen.send('q', '"late"')`)
	f.exec(`SELECT queen.send('q', '"old"', 'read'), queen.send('other', '1')`)
	read, _, err := m.db.StagedRead(t.Context(), sharding.From(0), nil, m.limit)
	require.NoError(t, err)
	f.exec(`SELECT queen.send('q', '"old"'), queen.send('q', '"old"', 'p', 't' || n, NULL, now() + INTERVAL '1 hour') FROM generate_series(1, 5100) AS n`)
	unlock := f.begin(`SELECT FROM queen.log_staged WHERE partition = 'read' FOR UPDATE`)
	f.exec(`SELECT queen.delete_queue_v1('q')`)
	unlock()
	require.Greater(t, f.staged(), 100, "the call is bounded")
	require.Equal(t, 1, value[int](f, `SELECT r_staged FROM queen.staging_metrics_v1(100000)`))
	require.NotContains(t, value[string](f, `SELECT queen.staging_backlog_v1($1, 100000, 10)::TEXT`, store.DefaultTenant()), `"q"`)

	commitLate()
	// The id of a message that is about to be discarded is free.
	id := value[string](f, `SELECT min(txn) FROM queen.log_staged_delayed`)
	f.exec(`SELECT queen.send('q', '"new"'), queen.send('q', '"later"', 'p', $1, NULL, now() + INTERVAL '1 hour')`, id)
	require.NoError(t, (&move{Mover: m}).run(t.Context(), group(read)))
	f.until(m, 0)
	require.Equal(t, `"late" "new"`, f.payloads("q", "Default"))
	require.Equal(t, []int{2, 1}, []int{f.stored("q"), f.stored("other")})
	require.Equal(t, `"later"`, value[string](f, `SELECT string_agg(payload, ' ') FROM queen.log_staged_delayed`))
}
