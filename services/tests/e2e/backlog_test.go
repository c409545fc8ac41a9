package e2e_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const backlogPath = "/api/v1/analytics/backlog"

func TestBacklogOverTime(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	read := func(query string) object { return readAs[object](t, b, backlogPath+query) }
	require.Equal(t, object{"trend": "unknown", "pending": nil, "points": []any{}}, part(read(""), "trend", "pending", "points"))
	require.Equal(t, http.StatusNotFound, b.Get(t, backlogPath+"?queue=a").Status)

	b.PushTogether(t, "a", "p", 30)
	b.PushTogether(t, "b", "p", 5)
	postOK(t, b, "/api/v1/stats/refresh", "")
	require.Equal(t, []any{35.0, 30.0}, []any{read("")["pending"], read("?queue=a")["pending"]})
	b.AckOK(t, "", b.Pop(t, "b", "batch=5").Acks("completed")...)
	postOK(t, b, "/api/v1/stats/refresh", "")
	require.Equal(t, []any{30.0, "empty"}, []any{read("")["pending"], read("?queue=b")["trend"]})

	// record replaces the history of the queue a with samples at an interval, the last one some time ago.
	record := func(pending []int, every, ago string) {
		b.DB.Exec(t, `DELETE FROM queen.backlog_samples`)
		last := harness.Value[string](t, b.DB, `SELECT (now() - $1::TEXT::INTERVAL)::TEXT`, ago)
		for i, n := range pending {
			b.DB.Exec(t, `UPDATE queen.stats SET pending_messages = $1 WHERE queue_id = (SELECT id FROM queen.queues WHERE name = 'a')`, n)
			b.DB.Exec(t, `SELECT queen.backlog_sample_v1($1::TEXT::TIMESTAMPTZ - $2::INT * $3::TEXT::INTERVAL)`, last, len(pending)-1-i, every)
		}
	}
	for name, c := range map[string]struct {
		pending           []int
		every, ago, trend string
		catchUp           any
	}{
		"draining":          {[]int{900, 800, 700}, "10s", "0s", "shrinking", 70.0},
		"after a burst":     {[]int{0, 0, 900, 800, 700}, "10s", "0s", "shrinking", 70.0},
		"uneven":            {[]int{900, 500, 600}, "10s", "0s", "shrinking", 40.0},
		"rare refreshes":    {[]int{200, 100}, "3min", "4min", "shrinking", 180.0},
		"one dip":           {[]int{100, 300, 290}, "10s", "0s", "growing", nil},
		"stopped consumer":  {[]int{900, 700, 700, 700}, "30s", "0s", "steady", nil},
		"late consumer":     {[]int{4000, 4000, 4000, 4000, 3800, 3300}, "10s", "0s", "shrinking", 66.0},
		"first fall":        {[]int{0, 900, 900, 900, 800}, "10s", "0s", "shrinking", 80.0},
		"long batches":      {[]int{900, 900, 700, 700, 500, 500, 300}, "10s", "0s", "shrinking", 30.0},
		"between batches":   {[]int{900, 600, 650, 700, 500, 550, 600}, "10s", "0s", "shrinking", 120.0},
		"large and slow":    {[]int{90020, 90010, 90000}, "10s", "0s", "shrinking", 90000.0},
		"unchanged for 24s": {[]int{940, 700, 700}, "24s", "0s", "shrinking", 140.0},
		"unchanged for 25s": {[]int{940, 700, 700}, "25s", "0s", "steady", nil},
		"unread burst":      {[]int{0, 900, 900, 900, 900}, "10s", "0s", "steady", nil},
		"growing again":     {[]int{900, 600, 300, 320, 340, 360}, "10s", "0s", "growing", nil},
		"varying by 5%":     {[]int{980, 1030, 1000}, "10s", "0s", "steady", nil},
		"varying by more":   {[]int{979, 1030, 1000}, "10s", "0s", "growing", nil},
		"one sample":        {[]int{5}, "10s", "0s", "unknown", nil},
		"no maintainer":     {[]int{5, 0}, "10s", "6min", "unknown", nil},
	} {
		record(c.pending, c.every, c.ago)
		got := read("?queue=a")
		require.Equal(t, []any{c.trend, c.catchUp}, []any{got["trend"], got["catchUpSeconds"]}, name)
		require.Len(t, got["points"], len(c.pending), name)
	}

	record([]int{5, 5}, "2 days", "29 days")
	b.DB.Exec(t, `SELECT queen.backlog_sample_v1(at) FROM generate_series(now() - INTERVAL '3 hours', now(), '10 seconds') AS at`)
	require.Equal(t, 1, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.backlog_samples WHERE sampled_at < now() - INTERVAL '1 day'`))
	// 16 minutes at 10 seconds, the rest of two hours at a minute, and an hour at 5 minutes, for the queue and the total.
	require.InDelta(t, 2*(96+104+12), harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.backlog_counts`), 8)
}
