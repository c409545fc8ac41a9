package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

func TestProcedureResultsPassUnchanged(t *testing.T) {
	t.Parallel()
	b := setup(t)
	// The status depends on the route and on the members of the result, not on its text.
	for result, status := range map[string]struct{ lookup, other int }{
		`{"configured":true}`:                           {200, 200},
		`{ "error" : null, "x": 1 }`:                    {200, 200},
		`{"error":"Queue not found"}`:                   {404, 500},
		`{"error":"any other text","a":[1]}`:            {404, 500},
		`{"error":"not found","invalid":"ttl"}`:         {400, 400},
		`{"nested":{"error":"not found"}}`:              {200, 200},
		`[1,2]`:                                         {200, 200},
		`not json`:                                      {200, 200},
		`{"deleted":false,"message":"Queue not found"}`: {200, 200},
	} {
		b.configure = func(string, json.RawMessage, bool) (json.RawMessage, error) { return json.RawMessage(result), nil }
		b.queues = func(string, string) (json.RawMessage, error) { return json.RawMessage(result), nil }
		b.want("GET", "/api/v1/resources/queues/q", "", status.lookup, result)
		b.want("POST", "/api/v1/configure", `{"queue":"q"}`, status.other, result)
		b.want("GET", "/api/v1/resources/queues", "", status.other, result)
		b.want("DELETE", "/api/v1/resources/queues/q", "", status.other, result)
	}
}

func TestChangedQueuesAreAnnounced(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.call("POST", "/api/v1/configure", `{"queue":"one"}`)
	b.call("DELETE", "/api/v1/resources/queues/two", "")
	b.configure = func(string, json.RawMessage, bool) (json.RawMessage, error) {
		return json.RawMessage(`{"error":"refused"}`), nil
	}
	b.call("POST", "/api/v1/configure", `{"queue":"three"}`)
	require.Equal(t, []string{"one", "two deleted"}, b.changed)
}

func TestCallErrorsNameTheCall(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for cause, text := range map[error]string{
		errors.New("boom"):                      "%s failed: boom",
		fmt.Errorf("acquire: %w", pgdb.ErrPool): "pool",
	} {
		status := 500
		if text == "pool" {
			status = 503
		}
		response := func(verb string) string {
			if text == "pool" {
				return unreachable
			}
			return fmt.Sprintf(`{"error":"`+text+`"}`, verb)
		}
		b.configure = func(string, json.RawMessage, bool) (json.RawMessage, error) { return nil, cause }
		b.queues = func(string, string) (json.RawMessage, error) { return nil, cause }
		b.dlq = func(store.DLQFilter) (json.RawMessage, error) { return nil, cause }
		b.want("POST", "/api/v1/configure", `{"queue":"q"}`, status, response("configure"))
		b.want("GET", "/api/v1/resources/queues", "", status, response("queue list"))
		b.want("GET", "/api/v1/resources/queues/q", "", status, response("queue lookup"))
		b.want("DELETE", "/api/v1/resources/queues/q", "", status, response("queue delete"))
		b.want("GET", "/api/v1/dlq", "", status, response("dlq lookup"))
	}
}

func TestDLQFilters(t *testing.T) {
	t.Parallel()
	b := setup(t)
	seen := make(chan store.DLQFilter, 1)
	b.dlq = func(f store.DLQFilter) (json.RawMessage, error) {
		seen <- f
		return json.RawMessage(`{}`), nil
	}
	at := time.Date(2026, 3, 1, 8, 0, 0, 0, time.UTC)
	for query, want := range map[string]store.DLQFilter{
		"":                                     {Limit: 100},
		"?queue=q&consumerGroup=g&partition=p": {Queue: "q", ConsumerGroup: "g", Partition: "p", Limit: 100},
		"?limit=5&offset=10":                   {Limit: 5, Offset: 10},
		"?limit=&offset=&from=&to=":            {Limit: 100},
		"?limit=0":                             {Limit: 0},
		"?limit=1000000":                       {Limit: 1000},
		"?from=2026-03-01T08:00:00Z":           {Limit: 100, From: at},
		"?from=2026-03-01T09:00:00%2B01:00":    {Limit: 100, From: at},
		"?from=2026-03-01T09:00:00+01:00":      {Limit: 100, From: at},
		"?to=2026-03-01T08:00":                 {Limit: 100, To: at},
		"?to=2026-03-01T08:00:00.000":          {Limit: 100, To: at},
		"?to=2026-03-01&unknown=1":             {Limit: 100, To: at.Add(-8 * time.Hour)},
	} {
		res, body := b.call("GET", "/api/v1/dlq"+query, "")
		require.Equal(t, http.StatusOK, res.StatusCode, "%s: %s", query, body)
		want.Scope = sqlcall.WholeTenant(store.DefaultTenant())
		require.Equal(t, want, <-seen, query)
	}
}

func TestHealthPingsTheDatabase(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.want("GET", "/health", "", http.StatusOK,
		`{"status":"healthy","database":"connected","version":"1.2.3"}`)
	b.ping = func(ctx context.Context) error {
		_, bounded := ctx.Deadline()
		require.True(t, bounded)
		return errors.New("gone")
	}
	b.want("GET", "/health", "", http.StatusServiceUnavailable,
		`{"status":"unhealthy","database":"disconnected","version":"1.2.3"}`)
	b.want("GET", "/status", "", http.StatusOK, `{"status":"ok"}`)
}

func TestCountersCountRequestsAndMessages(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.call("POST", "/api/v1/push", `{"items":[{"queue":"q","payload":1},{"queue":"q","payload":2}]}`)
	res, body := b.call("GET", "/metrics", "")
	require.Equal(t, http.StatusOK, res.StatusCode)
	require.Regexp(t, `^\{"uptime":\d{1,2},"requests":\{"total":2\},"messages":\{"total":2\},`+
		`"database":\{"poolSize":7,"idleConnections":3\},"memory":\{"rss":[1-9]\d{5,}\}\}$`, body)
}

func TestRequestMetricsHaveBoundedLabels(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.call("GET", "/api/v1/pop/queue/one", "")
	b.call("GET", "/api/v1/pop/queue/two", "")
	b.call("PUT", "/api/v1/push", "")
	b.call("BREW", "/made/up", "")
	b.call("POST", "/api/v1/push", "{")
	res, body := b.call("GET", "/metrics/prometheus", "")
	require.Equal(t, http.StatusOK, res.StatusCode)
	require.Equal(t, "text/plain; version=0.0.4; charset=utf-8", res.Header.Get("Content-Type"))
	var counts []string
	for line := range strings.Lines(body) {
		if strings.HasPrefix(line, "http_server_request_duration_seconds_count") {
			counts = append(counts, strings.TrimSpace(strings.TrimPrefix(line, "http_server_request_duration_seconds_count")))
		}
	}
	require.ElementsMatch(t, []string{
		`{http_request_method="GET",http_route="/api/v1/pop/queue/:queue",status_class="2xx"} 2`,
		`{http_request_method="PUT",http_route="/api/v1/push",status_class="4xx"} 1`,
		`{http_request_method="other",http_route="unmatched",status_class="4xx"} 1`,
		`{http_request_method="POST",http_route="/api/v1/push",status_class="4xx"} 1`,
	}, counts)
	require.Contains(t, body, "\nhttp_server_active_requests 1\n")
	require.Contains(t, body, "\nqueen_http_inflight_body_bytes 0\n")
}
