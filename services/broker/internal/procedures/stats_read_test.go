package procedures_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

func (b *bench) queueID(queue string) string {
	b.t.Helper()
	return b.queueIDOf(store.DefaultTenant(), queue)
}

func (b *bench) queueIDOf(tenant uuid.UUID, queue string) (id string) {
	b.t.Helper()
	b.One([]any{&id}, `SELECT id::text FROM queen.queues WHERE name = $1 AND tenant_id = $2`, queue, tenant)
	return id
}

// refresh recomputes the statistics.
func (b *bench) refresh() {
	b.t.Helper()
	b.Exec(`SELECT queen.log_refresh_all_stats_v1()`)
}

func TestReadersShowRefreshedStatistics(t *testing.T) {
	t.Parallel()
	b := setup(t)
	read := func(doc []byte, err error) map[string]any {
		t.Helper()
		require.NoError(t, err)
		return object(t, doc)
	}
	list := func(f reports.StatusFilter) (names []string, first map[string]any) {
		t.Helper()
		f.Scope = sqlcall.WholeTenant(store.DefaultTenant())
		out := read(b.store.StatusQueues(t.Context(), f))
		require.Equal(t, map[string]any{"limit": float64(max(f.Limit, 0) + map[bool]int{true: 100}[f.Limit == 0]), "offset": float64(f.Offset)}, out["pagination"])
		names = []string{}
		for _, q := range out["queues"].([]any) {
			names = append(names, q.(map[string]any)["name"].(string))
			if first == nil {
				first = q.(map[string]any)
			}
		}
		return names, first
	}
	require.Equal(t, -1.0, read(b.statsOverview(t.Context(), store.DefaultTenant()))["statsAge"], "never reconciled")

	b.InsertStatsFixture("n.t")
	b.configure("m", `{"namespace": "n", "task": "u"}`, false)
	zero := map[string]any{"total": 0.0, "pending": 0.0, "processing": 0.0, "completed": 0.0, "deadLetter": 0.0}
	_, first := list(reports.StatusFilter{})
	require.Equal(t, zero, first["messages"], "zeros before the first refresh")
	b.refresh()
	b.Exec(`UPDATE queen.stats SET retained_bytes = 77 WHERE stat_type = 'queue' AND task = 't'`)

	names, first := list(reports.StatusFilter{})
	require.Equal(t, []string{"m", "n.t"}, names)
	require.Equal(t, zero, first["messages"])
	for name, f := range map[string]reports.StatusFilter{
		"by name": {Queue: "n.t"}, "by task": {Namespace: "n", Task: "t"}, "by page": {Limit: 1, Offset: 1},
	} {
		names, first = list(f)
		require.Equal(t, []string{"n.t"}, names, name)
	}
	requireMillis(t, first["createdAt"])
	delete(first, "createdAt")
	require.Equal(t, map[string]any{
		"id": b.queueID("n.t"), "name": "n.t", "namespace": "n", "task": "t", "partitions": 2.0, "retainedBytes": 77.0,
		"messages": map[string]any{"total": 9.0, "pending": 6.0, "processing": 2.0, "completed": 2.0, "deadLetter": 1.0},
	}, first)

	group := func(key, label string, queues, partitions, total, pending float64) map[string]any {
		return map[string]any{key: label, "queues": queues, "partitions": partitions, "messages": map[string]any{"total": total, "pending": pending}}
	}
	require.Equal(t, map[string]any{"namespaces": []any{group("namespace", "n", 2, 2, 9, 6)}}, read(b.store.Namespaces(t.Context(), sqlcall.WholeTenant(store.DefaultTenant()))))
	require.Equal(t, map[string]any{"tasks": []any{group("task", "t", 1, 2, 9, 6), group("task", "u", 1, 0, 0, 0)}}, read(b.store.Tasks(t.Context(), sqlcall.WholeTenant(store.DefaultTenant()))))
	require.Equal(t, map[string]any{"namespaces": []any{}}, read(b.store.Namespaces(t.Context(), sqlcall.WholeTenant(uuid.New()))))

	out := read(b.statsOverview(t.Context(), store.DefaultTenant()))
	require.Equal(t, []any{2.0, 2.0, 1.0, 2.0}, []any{out["queues"], out["partitions"], out["namespaces"], out["tasks"]})
	require.Equal(t, map[string]any{"total": 9.0, "pending": 6.0, "processing": 2.0, "completed": 2.0, "failed": nil, "deadLetter": 1.0}, out["messages"])
	require.Equal(t, map[string]any{"avg": 6.0, "median": 6.0, "min": 6.0, "max": 6.0}, out["lag"].(map[string]any)["offset"])
	require.InDelta(t, 0, out["statsAge"], 60)
	requireMillis(t, out["timestamp"])
	require.Equal(t, 0.0, read(b.statsOverview(t.Context(), uuid.New()))["queues"], "of another tenant")
}
