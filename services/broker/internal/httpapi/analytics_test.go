package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/internal/wire"
)

// setupReports returns an API whose reports read a database of their own.
func setupReports(t *testing.T) (*bundle, *sqltest.Bench) {
	t.Helper()
	db := sqltest.New(t)
	return setup(t, func(d *parts) { d.reports.Store = reports.Database{DB: db.DB} }), db
}

func TestBadAnalyticsQueriesAreRejected(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for path, text := range map[string]string{
		"analytics/queue-lag?queue=q&from=2026-05-01T10:00:00Z&to=2026-05-01&to=x": "from must not be after to",
		"analytics/queue-ops?from=yesterday":                                       "from must be " + wire.TimeForms,
		"analytics/queue-ops?from=2016-01-01&to=2026-01-01":                        "from must be at most 2500 days before the end of the window",
		"analytics/queue-ops?queue=" + strings.Repeat("x", 256):                    "queue: longer than 255 characters",
		"analytics/retention?groupBy=Tasks":                                        "bad groupBy",
		"analytics/workload?groupBy=x":                                             "bad groupBy",
		"analytics/dlq-signatures":                                                 "queue required",
		"analytics/dlq-signatures?queue=q&limit=many":                              "limit must be a whole number from 1 to 1000",
		"analytics/worker-metrics?workerId=-1":                                     "workerId must be a whole number from 0 to 2147483647",
		"analytics/worker-metrics?workerId=x":                                      "workerId must be a whole number from 0 to 2147483647",
		"status?from=2016-01-01T00:00:00Z":                                         "from must be at most 2500 days before the end of the window",
		"status/analytics?interval=fortnight":                                      "interval must be one of hour, minute, day",
		"status/analytics?interval=minute&from=2026-01-01&to=2026-01-08":           "from must be at most 6 days before the end of the window",
		"status/queues?limit=0":                                                    "limit must be a whole number from 1 to 1000",
	} {
		b.want(http.MethodGet, "/api/v1/"+path, "", http.StatusBadRequest, fmt.Sprintf(`{"error":%q}`, text))
	}
	b.want(http.MethodPost, "/api/v1/partitions/changed", `{"entries":[{"queue":""}]}`, http.StatusBadRequest, `{"error":"entries[0].queue: a name is needed"}`)
}

func TestAnalyticsQueriesBecomeFilters(t *testing.T) {
	t.Parallel()
	b, db := setupReports(t)
	get := func(path string) map[string]any { return b.members(http.MethodGet, "/api/v1/"+path, "", http.StatusOK) }
	partition := db.Queued(sqltest.Fresh("a/b", "p", 1)).PartitionID
	db.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", error) SELECT $1, 'g', n, 'no' FROM generate_series(1, 1001) AS n`, partition)
	db.Exec(`INSERT INTO queen.queues (name) SELECT 'q' || n FROM generate_series(1, 200) AS n`)

	for query, sample := range map[string]float64{"": 200, "&limit=1001": 1000, "&limit=-5": 1} {
		require.Equal(t, sample, get("analytics/dlq-signatures?queue=a%2Fb" + query)["sample"], query)
	}
	for query, rows := range map[string]int{"": 20, "?limit=201": 200} {
		require.Len(t, get("analytics/partition-liveness" + query)["rows"], rows, query)
	}
	require.Equal(t, map[string]any{"from": "2026-05-01T08:00:00.000Z", "to": "2026-05-01T09:00:00.000Z"},
		get("analytics/queue-ops?queue=&whatever=1&from=2026-05-01T10:00:00%2B02:00&to=2026-05-01T09:00")["timeRange"])
	db.Exec(`INSERT INTO queen.retention_history (partition_id, retention_type, messages_deleted, executed_at) VALUES ($1, 'retention', 3, now() - INTERVAL '2 minutes')`, partition)
	require.Subset(t, get("analytics/retention?groupBy=queue")["rows"].([]any)[0], map[string]any{"key": "a/b", "totalMsgs": 3.0})
	require.Equal(t, "day", get("status/analytics?interval=day")["interval"])
	require.Equal(t, "a/b", get("status/queues/a%2Fb")["queue"].(map[string]any)["name"])
}

func TestChangedPartitionsUseTheConfiguredFloor(t *testing.T) {
	t.Parallel()
	b, db := setupReports(t)
	// The real function applies the floor only for a role from which sessions are hidden.
	db.Exec(`CREATE OR REPLACE FUNCTION queen.log_safe_time_v1(p_floor_ms BIGINT) RETURNS TABLE (r_at TIMESTAMPTZ, r_degraded BOOLEAN)
		LANGUAGE sql AS 'SELECT to_timestamp(p_floor_ms / 1000), TRUE'`)
	require.Equal(t, "1970-01-01T00:00:30.000000Z", b.members(http.MethodPost, "/api/v1/partitions/changed", `{}`, http.StatusOK)["safeTime"])
}
