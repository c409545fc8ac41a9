package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// startFetch sends a fetch that waits for a minute, and returns a function that waits for its response.
func startFetch(ctx context.Context, t *testing.T, b *harness.Broker, entries ...string) func() harness.Response {
	t.Helper()
	var a harness.Response
	done := make(chan error, 1)
	go func() {
		var err error
		a, err = b.Call(ctx, http.MethodPost, fetchPath, []byte(fetchBody(60_000, entries...)))
		done <- err
	}()
	return func() harness.Response {
		t.Helper()
		require.NoError(t, <-done)
		return a
	}
}

func awaitFetches(t *testing.T, b *harness.Broker, n int) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, fmt.Sprint(n, " fetches wait"), func() bool { return b.Metric(t, "queen_fetch_waiting") == float64(n) })
}

func TestWaitingFetches(t *testing.T) {
	t.Parallel()
	const places = 12 // three fetches
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, NoMesh: true, Env: []string{fmt.Sprint("QUEEN_MAX_PARKED_POPS=", places)}}).Broker
	ctx := t.Context()
	b.Configure(t, "q", `{}`)
	began := time.Now()
	require.Equal(t, "0 of [0,0)", entriesOf(t, b.Post(t, fetchPath, fetchBody(50, fetchAt("q", "p", 0))))[0].summary())
	require.GreaterOrEqual(t, time.Since(began), 50*time.Millisecond)

	t.Log("the first message of a partition reaches every fetch and a parked pop")
	one, two := startFetch(ctx, t, b, fetchAt("q", "other", 0), fetchAt("q", "p", 0)), startFetch(ctx, t, b, fetchAt("q", "p", 0))
	awaitFetches(t, b, 2)
	w := park(ctx, b, harness.PopPartitionPath("q", "p", "wait=true&timeout=30000"))
	b.PushEach(t, "q", "p", 1)
	require.Equal(t, []string{"1 of [0,1)", "1 of [0,1)"}, []string{entriesOf(t, one())[1].summary(), entriesOf(t, two())[0].summary()})
	require.Len(t, w.wait(t).Messages, 1)

	t.Log("a write that nothing announces is found")
	other := b.Sibling(t)
	one = startFetch(ctx, t, b, fetchAt("q", "p", 1))
	awaitFetches(t, b, 1)
	other.PushEach(t, "q", "p", 1)
	require.Equal(t, "1 of [0,2)", entriesOf(t, one())[0].summary())

	t.Log("delayedProcessing hides a message until its time has passed")
	b.Configure(t, "delayed", `{"delayedProcessing":3600}`)
	b.PushEach(t, "delayed", "p", 2)
	require.Equal(t, "0 of [0,2)", fetchNow(t, b, fetchAt("delayed", "p", 0))[0].summary())
	one = startFetch(ctx, t, b, fetchAt("delayed", "p", 0))
	awaitFetches(t, b, 1)
	b.DB.Exec(t, `UPDATE queen.log_segments SET created_at = created_at - INTERVAL '2 hours' WHERE base_offset = 0`)
	require.Equal(t, "1 of [0,2)", entriesOf(t, one())[0].summary())

	t.Log("pop maintenance withholds records until it ends")
	postOK(t, b, "/api/v1/system/maintenance/pop", `{"enabled":true}`)
	a := b.Post(t, fetchPath, fetchBody(0, fetchAt("q", "p", 0)))
	require.Equal(t, []any{"0 of [0,2)", true}, []any{entriesOf(t, a)[0].summary(), a.Object(t)["paused"]})
	one = startFetch(ctx, t, b, fetchAt("q", "p", 0))
	awaitFetches(t, b, 1)
	postOK(t, b, "/api/v1/system/maintenance/pop", `{"enabled":false}`)
	require.Equal(t, "2 of [0,2)", entriesOf(t, one())[0].summary())

	t.Log("waiting is limited, and ends with the client, the queue and the broker")
	leaving, leave := context.WithCancel(ctx)
	defer leave()
	startFetch(leaving, t, b, fetchAt("q", "p", 2))
	one, two = startFetch(ctx, t, b, fetchAt("delayed", "p", 2)), startFetch(ctx, t, b, fetchAt("q", "p", 2))
	awaitFetches(t, b, 3)
	require.Equal(t, http.StatusTooManyRequests, b.Post(t, fetchPath, fetchBody(1000, fetchAt("q", "p", 2))).Status)
	require.Len(t, entriesOf(t, b.Post(t, fetchPath, fetchBody(1000, fetchAt("q", "p", 1))))[0].Records, 1)
	leave()
	awaitFetches(t, b, 2)
	b.DeleteQueue(t, "delayed")
	require.Equal(t, "UNKNOWN_TOPIC_OR_PARTITION", entriesOf(t, one())[0].summary())
	b.Terminate(t)
	require.Equal(t, "0 of [0,2)", entriesOf(t, two())[0].summary())
}

func TestWaitingFetchesShareTheirRechecks(t *testing.T) {
	t.Parallel()
	b, n := harness.StartOne(t), longtest.Pick(50, 1000)
	b.Configure(t, "q", `{}`)
	responses, items := make([]func() harness.Response, n), make([]harness.Item, n)
	for i := range n {
		items[i] = harness.Item{Queue: "q", Partition: fmt.Sprint(i), Payload: i}
		responses[i] = startFetch(t.Context(), t, b, fetchAt("q", items[i].Partition, 0))
	}
	awaitFetches(t, b, n)
	began, before, probes := time.Now(), b.Metric(t, "queen_fetch_probes_total"), 0.0
	harness.Eventually(t, 30*time.Second, "some re-checks", func() bool {
		probes = b.Metric(t, "queen_fetch_probes_total") - before
		return probes >= 3
	})
	require.LessOrEqual(t, probes, 3+4*time.Since(began).Seconds())
	b.PushQueued(t, items...)
	for i, response := range responses {
		require.Equal(t, numbers(i, i+1), entriesOf(t, response())[0].payloads())
	}
}

func TestWaitingFetchEndsWhenItsTokenExpires(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.TenancyByClaim()...)
	b.WithToken(harness.DefaultTenant).Configure(t, "q", `{}`)
	token, err := b.Run(t, nil, "token", "--role", "read-only", "--tenant", harness.DefaultTenant, "--ttl", "2s")
	require.NoError(t, err, token)
	began := time.Now()
	a, err := b.Call(t.Context(), http.MethodPost, fetchPath, []byte(fetchBody(60_000, fetchAt("q", "p", 0))), "Authorization", "Bearer "+strings.TrimSpace(token))
	require.NoError(t, err)
	require.Equal(t, "0 of [0,0)", entriesOf(t, a)[0].summary())
	require.Less(t, time.Since(began), 50*time.Second)
}

func TestWaitingFetchGetsWhatASweeperWrites(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1, NoMesh: true}).Broker
	b.Configure(t, "q", `{}`)
	timer, sent := startFetch(t.Context(), t, b, fetchAt("q", "Default", 0)), startFetch(t.Context(), t, b, fetchAt("q", "sent", 0))
	awaitFetches(t, b, 2)
	require.Equal(t, http.StatusOK, postTimers(t, b, timerOf("q", "k", 0, "1", "")).Status)
	b.DB.Exec(t, `INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", payload, headers)
		VALUES (queen.log_staged_shard_v1('q', 'sent'), $1, gen_random_uuid(), 'q', 'sent', '2', '{"kind":"paid"}')`, harness.Tenant())
	require.Equal(t, []string{"1"}, entriesOf(t, timer())[0].payloads())
	got := entriesOf(t, sent())[0]
	require.Equal(t, []any{[]string{"2"}, map[string]string{"kind": "paid"}}, []any{got.payloads(), got.Records[0].Headers})
}
