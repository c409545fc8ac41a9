package e2e_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// popAs pops with the header that names a worker.
func (o operator) popAs(header, path string) harness.Response {
	o.t.Helper()
	res, err := o.b.Call(o.t.Context(), http.MethodGet, path, nil, "Queen-Worker", header)
	require.NoError(o.t, err)
	return res
}

// rows returns some members of the rows of a list.
func (o operator) rows(route, list string, members ...string) (rows [][]any) {
	o.t.Helper()
	for _, row := range o.b.Get(o.t, groupPath(o.group, "queues", o.queue)+"/"+route).Object(o.t)[list].([]any) {
		var values []any
		for _, member := range members {
			values = append(values, row.(map[string]any)[member])
		}
		rows = append(rows, values)
	}
	return rows
}

func TestAGroupListsItsWorkers(t *testing.T) {
	t.Parallel()
	o := operator{t, harness.Start(t), "jobs", "g"}
	o.b.Configure(t, o.queue, `{"namespace":"shop"}`)
	const query = "consumerGroup=g&wait=true&leaseSeconds=600"
	pops := [][2]string{
		{"a first pop", harness.PopPath(o.queue, query)}, {"b later/pop é", harness.PopPath(o.queue, query)},
		{"c", harness.PopPartitionPath(o.queue, "c", query)}, {"d by label", "/api/v1/pop?namespace=shop&" + query}, {"", harness.PopPath(o.queue, query)},
	}
	want := [][]any{{nil, 1.0, "e"}}
	for i, pop := range pops {
		partition := string(rune('a' + i))
		o.b.PushEach(t, o.queue, partition, 1)
		require.Equal(t, http.StatusOK, o.popAs(url.PathEscape(pop[0]), pop[1]).Status)
		if pop[0] != "" {
			want = append(want, []any{pop[0], 1.0, partition})
		}
	}
	workers := func(query string) [][]any {
		return o.rows("workers"+query, "workers", "name", "partitions", "longestPartition")
	}
	require.Equal(t, want, workers(""))
	require.Equal(t, [][]any{{"a first pop"}, {"b later/pop é"}, {"c"}, {"d by label"}, {nil}}, o.rows("cursors?sort=name", "cursors", "worker"))
	require.NotNil(t, o.rows("cursors", "cursors", "leasedAt")[0][0])
	next := o.b.Get(t, groupPath("g", "queues", o.queue, "workers")+"?limit=1").Object(t)["next"].(string)
	require.Equal(t, want[1:3], workers("?limit=2&after="+url.QueryEscape(next)))

	longest := strings.Repeat("z", 200)
	harness.Eventually(t, time.Minute, "an idle worker is listed", func() bool {
		require.Equal(t, http.StatusNoContent, o.popAs(longest, harness.PopPath(o.queue, "consumerGroup=g")).Status)
		return len(workers("")) > len(want)
	})
	require.Equal(t, []any{longest, 0.0, nil}, workers("")[len(want)])
	for _, bad := range []string{longest + "z", "100%", "%FF", "a%1Bb"} {
		require.Contains(t, o.popAs(bad, harness.PopPath(o.queue, "consumerGroup=g")).String(), "Queen-Worker: must be", bad)
	}
	require.Empty(t, operator{t, o.b, o.queue, "other"}.rows("workers", "workers"))
	require.Equal(t, http.StatusNotFound, o.b.Get(t, groupPath("g", "queues", "missing", "workers")).Status)

	o.b.DB.ExpireLeases(t, o.queue)
	harness.Eventually(t, time.Minute, "workers that have gone are not listed", func() bool {
		o.b.DB.Exec(t, `UPDATE queen.consumer_polls SET workers = (SELECT jsonb_object_agg(key, now() - INTERVAL '16 seconds') FROM jsonb_each(workers))`)
		return len(workers("")) == 0
	})
}

func TestAHandlerThatHangsIsReported(t *testing.T) {
	t.Parallel()
	o := operator{t, harness.StartOne(t), "exports", "g"}
	o.b.PushTogether(t, o.queue, "p", 3)
	messages := o.popAs("pod-1", harness.PopPartitionPath(o.queue, "p", "consumerGroup=g&batch=3&leaseSeconds=120")).Object(t)["messages"].([]any)
	first := messages[0].(map[string]any)
	runFor := func(interval string) {
		o.b.DB.Exec(t, `UPDATE queen.log_consumers SET lease_acquired_at = now() - $1::interval, progress_at = NULL`, interval)
		require.Equal(t, true, o.b.Post(t, "/api/v1/lease/"+first["leaseId"].(string)+"/extend", `{"seconds":120}`).Object(t)["success"])
	}
	stuck := func() [][]any { return o.rows("stuck", "partitions", "state", "worker", "offset") }

	runFor("1 minute")
	require.Empty(t, stuck())
	require.Empty(t, freshFindings(t, o.b.Client, "").kinds("groups"))
	report := freshFindings(t, o.b.Client, "maxLagMs=0")
	require.Equal(t, []string{"long-running " + o.queue}, report.kinds("groups"), "it is not advised to add consumers")
	require.Equal(t, "warning", report.Status)

	runFor("121 seconds")
	require.Equal(t, [][]any{{"running", "pod-1", 0.0}}, stuck())
	require.Equal(t, [][]any{{"leased", true}}, o.rows("cursors", "cursors", "state", "longRunning"))
	require.Equal(t, [][]any{{"pod-1", 1.0}}, o.rows("workers", "workers", "name", "longRunning"))
	require.Contains(t, o.b.Get(t, "/api/v1/findings?fresh=true&maxLagMs=1").String(), `worker \"pod-1\" has acknowledged nothing for 2m`)

	o.requireResponse("ack", first, http.StatusOK, `"success":true`)
	require.Empty(t, stuck(), "progress ends it")

	runFor("1 hour")
	o.do("p", "skip", `{"offset":1}`)
	require.Contains(t, o.b.DLQ(t, o.queue, "")[0].ErrorMessage, "the handler ran for 36")
	require.Empty(t, stuck())
}

func TestAHandlerThatHangsAfterItsSQLAckIsReported(t *testing.T) {
	t.Parallel()
	o := operator{t, harness.StartOne(t), "exports", "g"}
	o.b.PushTogether(t, o.queue, "p", 1)
	m := o.popAs("pod-1", harness.PopPartitionPath(o.queue, "p", "consumerGroup=g")).Object(t)["messages"].([]any)[0].(map[string]any)
	o.b.DB.Exec(t, `UPDATE queen.log_consumers SET lease_acquired_at = now() - INTERVAL '2 minutes', lease_expires_at = now() - INTERVAL '1 minute'`)
	stuck := func() [][]any { return o.rows("stuck", "partitions", "state", "worker") }
	require.Empty(t, stuck(), "the lease has only expired")

	// This is the lock that queen.ack has taken while the lease was live.
	tx, err := o.b.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(t.Context()) }()
	_, err = tx.Exec(t.Context(), `SAVEPOINT s; UPDATE queen.log_consumers SET committed = 0 WHERE worker_id = '`+m["leaseId"].(string)+`'; RELEASE s`)
	require.NoError(t, err)
	for range 2 { // before and after a later transaction has ended
		require.Equal(t, [][]any{{"running", "pod-1"}}, stuck())
		o.b.PushEach(t, "other", "p", 1)
	}
	require.Contains(t, o.rows("stuck", "partitions", "lastError")[0][0], "still open")
	require.Equal(t, [][]any{{"pod-1", 1.0}}, o.rows("workers", "workers", "name", "longRunning"))
	require.Contains(t, freshFindings(t, o.b.Client, "maxLagMs=0").kinds("groups"), "long-running "+o.queue)

	require.NoError(t, tx.Rollback(t.Context()))
	o.b.PushEach(t, "other", "p", 1)
	require.Empty(t, stuck())
}

func TestABatchThatWasNotBegunIsNoDelivery(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.b.PushTogether(t, o.queue, "p", 2)
	for _, step := range []struct {
		query, failure string
		attempt        float64
	}{{"concurrent=true", "", 1}, {"concurrent=true", "interrupted", 1}, {"concurrent=true", "", 2}, {"concurrent=false", "", 2}, {"concurrent=true", "", 3}} {
		first := o.popObjects(harness.PopPartitionPath(o.queue, "p", o.query("batch=2&"+step.query)))[0]
		require.Equal(t, step.attempt, first["deliveryAttempt"], step)
		first["status"], first["error"] = "retry", step.failure
		o.requireResponse("ack", first, http.StatusOK, `"success":true`)
	}
}
