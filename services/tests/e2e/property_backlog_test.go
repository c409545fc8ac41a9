package e2e_test

import (
	"fmt"
	"net/http"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// report is the response of a route below /api/v1.
type report struct {
	*machine
	route string
	body  gjson.Result
}

func (s *machine) report(route string) report {
	a, err := s.b.Call(s.ctx, http.MethodGet, "/api/v1"+route, nil)
	require.NoError(s.rt, err)
	require.Equal(s.rt, http.StatusOK, a.Status, "%s: %s", route, a)
	return report{s, route, gjson.ParseBytes(a.Body)}
}

// at returns a part of the response. A number of a part that is missing counts as 0.
func (r report) at(path string, args ...any) report {
	path = fmt.Sprintf(path, args...)
	return report{r.machine, r.route + " " + path, r.body.Get(path)}
}

func (r report) is(path string, want int) report {
	require.EqualValues(r.rt, want, r.body.Get(path).Int(), "%s of %s: %s", path, r.route, r.body)
	return r
}

// lags requires a number to be the age of the oldest pending message of the readers.
func (r report) lags(path string, of ...reader) report {
	r.requireAge(r.body.Get(path).Float(), path+" of "+r.route, of)
	return r
}

// requireAge accepts any age that the message has had since the comparison began.
func (s *machine) requireAge(seconds float64, what string, of []reader) {
	var least, most float64
	for _, r := range of {
		if s.m.pending(r) == 0 {
			continue
		}
		var written time.Time
		require.NoError(s.rt, s.b.DB.Pool.QueryRow(s.ctx, `
			SELECT s.created_at FROM queen.log_segments s
			JOIN queen.log_partitions p ON p.id = s.partition_id JOIN queen.queues q ON q.id = p.queue_id
			WHERE q.name = $1 AND p.name = $2 AND $3 BETWEEN s.base_offset AND s.end_offset`, s.queue, r.partition, s.m.open(r)[0]).Scan(&written))
		least, most = max(least, s.compared.Sub(written).Seconds()-1), max(most, time.Since(written).Seconds())
	}
	require.True(s.rt, least <= seconds && seconds <= most, "%s is %v s, not between %v and %v", what, seconds, least, most)
}

// compareBacklog checks the routes that report pending messages or lag. The queue is the only one.
func (s *machine) compareBacklog() {
	// Brokers record polls up to a second late, which the model cannot follow.
	_, err := s.b.DB.Pool.Exec(s.ctx, `SELECT queen.consumer_polls_record_v1(ARRAY[tenant_id], '{__QUEUE_MODE__}', ARRAY[name::text], '{""}', '{""}', '{0}')
		FROM queen.queues WHERE name = $1`, s.queue)
	require.NoError(s.rt, err)
	s.compared = time.Now()
	s.post("/api/v1/stats/refresh", members{}, http.StatusOK, nil)
	b := s.m.queueBacklog()
	for route, path := range map[string]string{
		"/resources/queues":                       "queues.0.messages.pending",
		"/resources/queues/" + s.queue:            "totals.pending",
		"/resources/queues/" + s.queue + "/depth": "pending",
		"/resources/namespaces":                   "namespaces.0.messages.pending",
		"/resources/tasks":                        "tasks.0.messages.pending",
		"/status":                                 "messages.pending",
		"/status/queues":                          "queues.0.messages.pending",
		"/status/queues/" + s.queue:               "totals.messages.pending",
		"/analytics/partition-liveness":           "rows.0.pending",
		"/analytics/workload":                     "rows.0.now.pending",
	} {
		s.report(route).is(path, b.messages)
	}
	s.report("/resources/overview").is("messages.pending", b.messages).is("lag.offset.max", b.messages).lags("lag.time.max", b.behind...)
	s.report("/resources/queues?sort=pending").at("queues.0").is("messages.pending", b.messages).lags("lagSeconds", b.behind...)
	var towardsMaxSize int
	require.NoError(s.rt, s.b.DB.Pool.QueryRow(s.ctx,
		`SELECT (queen.queues_pending_v1(ARRAY[id]))[1] FROM queen.queues WHERE name = $1`, s.queue).Scan(&towardsMaxSize))
	if s.m.groupBacklog("__QUEUE_MODE__", false).messages == 0 { // maxSize leaves it out beside named groups
		require.Equal(s.rt, b.messages, towardsMaxSize)
	}

	for _, group := range s.m.groups {
		s.compareGroup(group)
	}
	for partition := range s.m.partitions {
		s.comparePartition(partition)
	}
}

func (s *machine) compareGroup(group string) {
	b, whole := s.m.groupBacklog(group, false), s.m.groupBacklog(group, true)
	s.report("/consumer-groups").at("#(name==%q)", group).
		is("totalLag", b.messages).is("partitionsWithLag", len(b.behind)).lags("maxTimeLag", b.behind...)
	s.report("/resources/consumer-groups?queue="+s.queue).at("groups.#(name==%q)", group).
		is("pending", b.messages).is("partitionsPending", len(b.behind)).lags("lagSeconds", b.behind...)
	s.report("/resources/queues/"+s.queue+"/depth?group="+group).is("pending", whole.messages).is("partitionsWithWork", whole.withWork)
	var preview struct{ Skipped int }
	s.post(s.route(reader{"", group}, "seek-preview"), members{"toEnd": true}, http.StatusOK, &preview)
	require.Equal(s.rt, whole.messages, preview.Skipped)

	details, cursors := s.report("/consumer-groups/"+group), s.report("/consumer-groups/"+group+"/queues/"+s.queue+"/cursors")
	details.is("*.partitions.#(offsetLag>0)#|#", len(b.behind))
	cursors.is("cursors.#(pending>0)#|#", len(b.behind))
	for _, r := range b.behind {
		if !s.m.peek(r).stored {
			s.m.seen["backlog without a cursor"]++
		}
		details.at("*.partitions.#(partition==%q)", r.partition).is("offsetLag", s.m.pending(r)).lags("timeLagSeconds", r)
		cursors.at("cursors.#(partition==%q)", r.partition).is("pending", s.m.pending(r)).lags("lagSeconds", r)
	}
}

func (s *machine) comparePartition(partition string) {
	all, slowest := reader{partition, everyGroup}, s.m.slowest(partition, s.m.wanted)
	pending := s.m.pending(all)
	detail := s.report("/resources/queues/"+s.queue+"/partitions/"+partition).is("pending", pending).lags("lagSeconds", all)
	paused := 0
	for _, group := range s.m.groups {
		if r := (reader{partition, group}); s.m.reads(r) {
			detail.at("groups.#(consumerGroup==%q)", group).is("pending", s.m.pending(r))
			if s.m.paused(r) {
				paused++
			}
		}
	}
	s.report("/resources/partitions?name="+partition).at("partitions.0").is("pending", pending).is("pausedGroups", paused)

	query, counts := "?queue="+s.queue+"&partition="+partition, map[string]int{}
	byTime := s.report("/messages" + query + "&limit=1000&from=2001-01-01")
	byOffset := s.statusesByOffset(query)
	for offset := s.m.start[partition]; offset <= s.m.last(partition); offset++ {
		status := byOffset[int64(offset)]
		require.Equal(s.rt, status, byTime.at("messages.#(offset==%d).status", offset).body.Str)
		if offset == s.m.wanted(slowest) {
			require.Equal(s.rt, status, s.report(fmt.Sprint("/partitions/messages/", offset, query)).at("status").body.Str)
		}
		counts[status]++
		if offset >= s.m.wanted(slowest) && !s.m.passes(all, offset) {
			require.Contains(s.rt, []string{"pending", "processing", "dead_letter"}, status, "offset %d of %v", offset, slowest)
		} else if status != "dead_letter" {
			require.Equal(s.rt, "completed", status, "offset %d of %v", offset, slowest)
		}
	}
	listed := func(status string) int {
		return int(s.report("/messages?limit=1000&from=2001-01-01&status="+status).at("messages.#(partition==%q)#|#", partition).body.Int())
	}
	for _, status := range []string{"completed", "pending", "processing"} {
		require.Equal(s.rt, counts[status], listed(status), status)
	}
}

// statusesByOffset lists a partition to its end, because a page ends early if reading it takes long.
func (s *machine) statusesByOffset(query string) map[int64]string {
	statuses := map[int64]string{}
	for start := ""; ; {
		page := s.report("/partitions/messages" + query + start).body
		for _, m := range page.Get("messages").Array() {
			statuses[m.Get("offset").Int()] = m.Get("status").Str
		}
		if page.Get("nextStart").Type == gjson.Null {
			return statuses
		}
		start = "&start=" + page.Get("nextStart").Raw
	}
}

// compareAged ends a sequence. It makes the messages old, and a thousand times as far apart, so that
// an age in whole seconds tells which message it belongs to.
func (s *machine) compareAged() {
	s.pushTo("unread") // no group has a cursor here
	s.exec(`WITH q AS (SELECT id, now() - interval '1 hour' AS at FROM queen.queues WHERE name = $1),
		subscriptions AS (
			UPDATE queen.consumer_groups_metadata SET subscription_timestamp = q.at - (now() - subscription_timestamp) * 1000
			FROM q WHERE queue_id = q.id AND subscription_mode = 'new'),
		partitions AS (
			UPDATE queen.log_partitions p SET oldest_live_at = q.at - (now() - oldest_live_at) * 1000 FROM q WHERE queue_id = q.id RETURNING p.id)
		UPDATE queen.log_segments SET created_at = q.at - (now() - created_at) * 1000 FROM q WHERE partition_id IN (SELECT id FROM partitions)`)
	s.compareBacklog()
	for _, group := range s.m.groups {
		b := s.m.groupBacklog(group, false)
		rows := s.report("/consumer-groups/lagging?minLagSeconds=60").at("#(consumer_group==%q)#", group).is("#", len(b.behind))
		for _, r := range b.behind {
			rows.at("#(partition_name==%q)", r.partition).is("offset_lag", s.m.pending(r)).lags("time_lag_seconds", r)
		}
	}
	s.compareMetrics()
}

// compareMetrics starts a maintainer, because it polls at its start and then only rarely.
func (s *machine) compareMetrics() {
	t := s.rt.test
	maintainer := harness.StartMaintainer(t, s.b.DB)
	defer maintainer.Kill()
	gauge := func(name, group string) (value float64) {
		harness.Eventually(t, modelTimeout, name+" "+group, func() bool {
			for _, series := range harness.Families(t, maintainer.Client)[name].GetMetric() {
				if hasLabelValue(series, s.queue) && (group == "" || hasLabelValue(series, group)) {
					value = series.GetGauge().GetValue()
					return true
				}
			}
			return false
		})
		return value
	}
	all := s.m.queueBacklog()
	require.EqualValues(s.rt, all.messages, gauge("queen_queue_pending_messages", ""))
	s.requireAge(gauge("queen_queue_oldest_pending_seconds", ""), "the metric", all.behind)
	for _, group := range s.m.groups {
		if b := s.m.groupBacklog(group, false); b.messages > 0 {
			require.EqualValues(s.rt, b.messages, gauge("queen_consumer_group_lag_messages", group), group)
			require.EqualValues(s.rt, b.withWork, gauge("queen_consumer_group_lag_partitions", group), group)
		}
	}
}

func hasLabelValue(series *dto.Metric, value string) bool {
	for _, label := range series.GetLabel() {
		if label.GetValue() == value {
			return true
		}
	}
	return false
}
