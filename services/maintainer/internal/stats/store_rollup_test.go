package stats_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// keys lists the keys of the statistics rows of one kind.
func (b *bench) keys(kind string) (keys []string) {
	b.T.Helper()
	b.One([]any{&keys}, `SELECT coalesce(array_agg(stat_key ORDER BY stat_key), '{}') FROM queen.stats WHERE stat_type = $1`, kind)
	return keys
}

func TestRollupsAddUpTheQueuesOfEachTenant(t *testing.T) {
	t.Parallel()
	b := setup(t)
	other := uuid.New()
	theirs := func(s store.PushSegment) store.PushSegment { s.Tenant = other; return s }
	b.Push(sqltest.Fresh("n.t.a", "p", 3), sqltest.Fresh("n.t.a", "r", 1), sqltest.Fresh("n.u.b", "p", 2), theirs(sqltest.Fresh("n.t.a", "p", 1)))
	b.Configure("plain", `{}`)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed)
		SELECT p.id, 'g', 0 FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = 'n.u.b'`)

	sum := b.refresh()
	require.Equal(t, []int64{4, 4, 3, 4}, []int64{sum.Queues, sum.Partitions, sum.Namespaces, sum.Tasks})
	ours := store.DefaultTenant().String()
	require.Equal(t, counts{Children: 2, Total: 6, Pending: 5, Completed: 1}, b.counts("namespace", ours+":n"))
	require.Equal(t, counts{Children: 1}, b.counts("namespace", ours+":"), "a queue without a label")
	require.Equal(t, counts{Children: 1, Total: 1, Pending: 1}, b.counts("namespace", other.String()+":n"))
	require.Equal(t, counts{Children: 1, Total: 4, Pending: 4}, b.counts("task", ours+":t"))
	require.Equal(t, counts{Children: 1, Total: 2, Pending: 1, Completed: 1}, b.counts("task", ours+":u"))
	require.Equal(t, counts{Children: 4, Total: 7, Pending: 6, Completed: 1}, b.counts("system", "global"), "children are partitions")

	var tenant, namespace string
	b.One([]any{&tenant, &namespace}, `SELECT tenant_id::text, namespace FROM queen.stats WHERE stat_key = $1 AND stat_type = 'namespace'`, other.String()+":n")
	require.Equal(t, []string{other.String(), "n"}, []string{tenant, namespace})
	var avg, median, low, high int64
	b.One([]any{&avg, &median, &low, &high}, `SELECT avg_offset_lag, median_offset_lag, min_offset_lag, max_offset_lag FROM queen.stats WHERE stat_type = 'system'`)
	require.Equal(t, []int64{2, 1, 1, 4}, []int64{avg, median, low, high}, "of the queues that have something pending")
}

func TestRollupsOfUnusedLabelsAreDeleted(t *testing.T) {
	t.Parallel()
	b := setup(t)
	ours := store.DefaultTenant().String()
	b.Configure("q", `{"namespace": "old", "task": "t"}`)
	b.Configure("r", `{"namespace": "n", "task": "gone"}`)
	b.refresh()
	require.Equal(t, []string{ours + ":n", ours + ":old"}, b.keys("namespace"))

	b.Configure("q", `{"namespace": "new", "task": "t"}`)
	b.Exec(`SELECT queen.delete_queue_v1($1)`, "r")
	b.refresh()
	require.Equal(t, []string{ours + ":new"}, b.keys("namespace"))
	require.Equal(t, []string{ours + ":t"}, b.keys("task"))
	require.Len(t, b.keys("queue"), 1)
	require.Equal(t, []string{"global"}, b.keys("system"))

	b.Exec(`SELECT queen.delete_queue_v1($1)`, "q")
	b.refresh()
	require.Empty(t, append(b.keys("namespace"), b.keys("task")...))
	require.Equal(t, counts{}, b.counts("system", "global"))
}

// A deleted queue's previous values are dropped with it, so the deletion does not distort the rate
// of the remaining queues.
func TestDeletedQueueDoesNotAffectRates(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Push(sqltest.Fresh("n.a", "p", 3), sqltest.Fresh("n.b", "p", 1))
	b.refresh()
	b.Queued(sqltest.Fresh("n.b", "p", 2))
	b.Exec(`SELECT queen.delete_queue_v1($1)`, "n.a")
	b.refresh()
	var total, before int64
	b.One([]any{&total, &before}, `SELECT total_messages, prev_total FROM queen.stats WHERE stat_type = 'namespace'`)
	require.Equal(t, []int64{3, 1}, []int64{total, before})
}
