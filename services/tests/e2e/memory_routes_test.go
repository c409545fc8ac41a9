package e2e_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/certtest"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// smallPodResponses is the budget for responses of a small pod, with its reserve.
	smallPodResponses = 72 << 20
	// connectionBuffer is the largest response that is not charged.
	connectionBuffer = 4 << 10
	stalledReaders   = 60
)

// largeAttempts get responses that grow with the stored data. {n} is the number of the reader.
func largeAttempts() []attempt {
	const pop = "consumerGroup=g{n}&subscriptionMode=all"
	return []attempt{
		{"GET /api/v1/messages/{partitionId}/{transactionId}", "", ""},
		{"GET /api/v1/partitions/messages/{offset}", "queue={queue}&partition=p", ""},
		{"GET /api/v1/partitions/messages", "queue={queue}&partition=p", ""},
		{"GET /api/v1/messages", "queue={queue}", ""},
		{"GET /api/v1/messages/search", "queue={queue}&contains=%22", ""},
		{"GET /api/v1/dlq", "", ""},
		{"GET /api/v1/traces/by-name/{traceName}", "", ""},
		{"GET /api/v1/traces/{partitionId}/{transactionId}", "", ""},
		{"GET /api/v1/kv/{ns}/{key}", "", ""},
		{"POST /api/v1/kv", "", `[{"op":"getPrefix","ns":"{ns}","prefix":"k"}]`},
		{"POST /api/v1/resources/kv/list", "", `{"namespace":"{ns}"}`},
		{"POST /api/v1/transaction", "", `{"operations":[],"kv":[{"op":"get","ns":"{ns}","key":"k"}]}`},
		{"GET /api/v1/timers/{queue}/{timerKey}", "", ""},
		{"GET /api/v1/schedules/{queue}/{key}", "", ""},
		{"POST /streams/v1/state/get", "", `{"query_id":"{queryId}","partition_id":"{partitionId}"}`},
		{"POST /api/v1/fetch", "", `{"entries":[{"queue":"{queue}","partition":"p","offset":0}]}`},
		{"GET /api/v1/pop/queue/{queue}", pop, ""},
		{"GET /api/v1/pop/queue/{queue}/partition/{partition}", pop, ""},
		{"GET /api/v1/pop", "namespace=shop&" + pop, ""},
		{"GET /api/v1/ephemeral/pop", "queue={queue}&group=g{n}", ""},
		{"GET /metrics/prometheus", "", ""},
	}
}

// attemptsWithoutTenant cover the routes that the attempts of a second tenant leave out.
func attemptsWithoutTenant() []attempt {
	all := []attempt{
		{"POST /auth/logout", "", ""},
		{"POST /api/v1/stats/refresh", "", `{}`},
		{"POST /api/v1/system/maintenance", "", `{"enabled":false}`},
		{"POST /api/v1/system/maintenance/pop", "", `{"enabled":false}`},
		{"POST /api/v1/system/tenants/{tenant}/suspend", "", ""},
		{"DELETE /api/v1/system/tenants/{tenant}", "", ""},
		{"POST /api/v1/system/tenants/{tenant}/resume", "", ""},
		{"POST /api/v1/system/ephemeral", "", `{"enabled":true}`},
		{"POST /api/v1/system/kv-timers", "", `{"kv":true}`},
	}
	for _, path := range strings.Fields(`/health /status /metrics /openapi.yaml /auth/me /auth/login /api/v1/status /api/v1/status/buffers
		/api/v1/analytics/system-metrics /api/v1/analytics/worker-metrics /api/v1/analytics/postgres-stats /api/v1/system/maintenance
		/api/v1/system/maintenance/pop /api/v1/system/ephemeral /api/v1/system/kv-timers
		/internal/api/shared-state/stats /api/v1/findings /api/v1/system/tenants /api/v1/system/tenants/{tenant}`) {
		all = append(all, attempt{route: "GET " + path})
	}
	return all
}

// stallingClient reads only the heads of responses. It uses HTTP/2 with a tiny window, so that no
// socket buffer takes a response from the broker.
type stallingClient struct {
	*http.Client
	url     string
	broker  *harness.Broker
	ops     *harness.Client
	ids     ownerIDs
	readers atomic.Int64
}

func (c *stallingClient) send(ctx context.Context, a attempt) (*http.Response, error) {
	method, path, _ := strings.Cut(a.route, " ")
	query := strings.ReplaceAll(a.query, "{n}", strconv.FormatInt(c.readers.Add(1), 10))
	req, err := http.NewRequestWithContext(ctx, method, c.url+strings.TrimSuffix(c.ids.fill(path+"?"+query), "?"), strings.NewReader(c.ids.fill(a.body)))
	if err != nil {
		return nil, err
	}
	identify(c.broker, req)
	return c.Do(req)
}

// memory returns the bytes charged for responses, and the number of requests that wait for more.
func (c *stallingClient) memory(t *testing.T) (charged, waiting int64) {
	t.Helper()
	for line := range strings.Lines(string(c.ops.Get(t, "/metrics").Body)) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch value, _ := strconv.ParseFloat(text, 64); name {
		case responseMemory:
			charged = int64(value)
		case "queen_http_waiting_response", `queen_pop_waiting_memory{budget="responses"}`:
			waiting += int64(value)
		}
	}
	return charged, waiting
}

func (c *stallingClient) awaitRelease(t *testing.T, a attempt) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, a.route+" returns its memory", func() bool {
		charged, waiting := c.memory(t)
		return charged+waiting == 0
	})
}

// requireCharged stalls one reader, and returns the size of its response.
func (c *stallingClient) requireCharged(t *testing.T, a attempt) int64 {
	t.Helper()
	res, err := c.send(t.Context(), a.withReceiver(t))
	require.NoError(t, err)
	require.Contains(t, []int{200, 201, 204, 404}, res.StatusCode, "%s must be a valid request", a.route)
	require.GreaterOrEqual(t, res.ContentLength, int64(0), a.route)
	if res.ContentLength > connectionBuffer && a.route != "GET /openapi.yaml" { // a constant
		charged, _ := c.memory(t)
		require.GreaterOrEqual(t, charged, res.ContentLength, a.route)
		defer c.awaitRelease(t, a)
	}
	require.NoError(t, res.Body.Close())
	return res.ContentLength
}

// requireBounded stalls many readers at once, until each has a response or the broker makes them wait.
func (c *stallingClient) requireBounded(t *testing.T, a attempt, size int64) {
	t.Helper()
	defer c.awaitRelease(t, a)
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	var served atomic.Int64
	for range stalledReaders {
		readers.Go(func() {
			if res, err := c.send(ctx, a); err == nil {
				assert.Contains(t, []int{200, 429, 503}, res.StatusCode, a.route)
				served.Add(1)
				<-ctx.Done()
				_ = res.Body.Close()
			}
		})
	}
	until := time.Now().Add(longtest.Pick(0, 5*time.Second))
	// On a slow machine, the last readers get a 503 after they have waited a minute for their turn.
	harness.Eventually(t, 2*time.Minute, a.route+" serves or holds back its readers", func() bool {
		all := served.Load() == stalledReaders
		charged, waiting := c.memory(t)
		require.LessOrEqual(t, charged, smallPodResponses*3/2+size, a.route) // pops and fetches wait once it is overdrawn by half
		return all || waiting > 0 && time.Now().After(until)
	})
	res, err := c.send(t.Context(), attempt{route: "GET /health"})
	require.NoError(t, err)
	_, _ = io.Copy(io.Discard, res.Body)
	require.Equal(t, http.StatusOK, res.StatusCode)
}

// The described routes are those of the router: TestDescriptionNamesTheRoutesOfTheRouter compares them.
func TestEveryRouteKeepsStalledReadersWithinTheBudget(t *testing.T) {
	t.Parallel()
	const q = "shop.orders"
	b, payload, value := startSmallPod(t), incompressible(longtest.Pick(2<<20, 15<<20)), incompressible(60_000)
	others := slices.Concat(attemptsWithoutTenant(), attemptsToRead(), attemptsByID(), attemptsByName())
	for _, route := range describedRoutes(t, b.Client) {
		require.True(t, slices.ContainsFunc(append(largeAttempts(), others...), func(a attempt) bool { return a.route == route }), "add an attempt for %s", route)
	}

	grantStreams(t, b, harness.Tenant())
	b.Configure(t, q, `{"namespace":"shop"}`)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: "dead", Payload: payload})
	dead := b.Pop(t, q, "consumerGroup=g&subscriptionMode=all")
	b.AckOK(t, "g", dead.Acks("dlq")...)
	c := &stallingClient{broker: b, ids: ownerIDs{dead.PartitionID, dead.LeaseID, b.DLQ(t, q, "")[0].ID, registerQuery(t, b.Client, "totals", q)}}
	ca := certtest.NewCA(t)
	cert := ca.Issue(t, "127.0.0.1")
	c.url, c.ops = b.RestartWithTLS(t, "QUEEN_TLS_CERT="+cert.CertFile, "QUEEN_TLS_KEY="+cert.KeyFile)
	c.Client = clientOverTLS(t, 2, ca.Trust(cert))
	c.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 1 << 10}
	for _, a := range []attempt{
		{"POST /streams/v1/cycle", "", `{"query_id":"{queryId}","partition_id":"{partitionId}","state_ops":[{"type":"upsert","key":"k","value":"` + value + `"}]}`},
		{"POST /api/v1/traces", "", `{"partitionId":"{partitionId}","transactionId":"{transactionId}","traceNames":["{traceName}"],"data":"` + value + `"}`},
		{"POST /api/v1/ephemeral/push", "", `{"queue":"{queue}","messages":[{"payload":"` + payload + `"}]}`},
		{"POST /api/v1/timers", "", scheduleTimer("{queue}", "{timerKey}", "3600000", payload[:1_000_000])},
		{"PUT /api/v1/schedules/{queue}/{key}", "", `{"everyMs":3600000,"payload":"` + payload[:1_000_000] + `"}`},
		{"PUT /api/v1/kv/{ns}/{key}", "", `{"value":"` + value + `","forever":true}`},
	} {
		c.requireCharged(t, a)
	}
	for i := range longtest.Pick(0, 64) {
		c.requireCharged(t, attempt{fmt.Sprint("PUT /api/v1/kv/{ns}/k", i), "", `{"value":"` + value + `","forever":true}`})
	}

	for _, a := range largeAttempts() {
		size := c.requireCharged(t, a)
		require.Greater(t, size, int64(connectionBuffer), a.route)
		if size*stalledReaders > longtest.Pick[int64](smallPodResponses, 0) {
			c.requireBounded(t, a, size)
		}
		if longtest.Pick(false, !harness.Race()) {
			t.Logf("%s: %d bytes, peak %d MiB", a.route, size, b.PeakMemory(t)>>20)
			require.Less(t, b.PeakMemory(t), int64(smallPodMemory+1024*(96-8)<<10+len(payload)), "the formula under TLS")
		}
	}
	for _, a := range others {
		c.requireCharged(t, a)
	}
}
