// Package rolling_test replaces the processes of an installation one by one under load, as
// Kubernetes does. A process gets SIGTERM and turns unready, stops receiving new connections
// shortly afterwards, exits, and is replaced. Clients must lose nothing, receive nothing twice, and
// see only errors that they retry.
package rolling_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
	"github.com/queenmq/queen/services/tests/internal/soak"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const (
	// delay is the brokers' shutdown delay in these tests. It is several times longer than the
	// endpoints need to update.
	delay = 2 * time.Second
	// idle is how long clients keep an unused connection. It must be shorter than delay, because an
	// HTTP/1.1 server cannot close an idle connection without racing a request that is being sent
	// on it.
	idle = delay / 8

	// timeout bounds every wait for a condition.
	timeout = 30 * time.Second

	brokers = 3
	// rounds is how often the long tests replace every process.
	rounds = 10
)

// installation is three brokers behind a service, two sweepers and two maintainers, under
// load.
type installation struct {
	*harness.Installation
	t           *testing.T
	service     *endpoints
	maintainers []*harness.Maintainer

	stop   context.CancelFunc // of the load
	result chan soak.Result
}

func install(t *testing.T, shutdownDelay time.Duration) *installation {
	t.Helper()
	i := &installation{t: t, service: &endpoints{}, result: make(chan soak.Result, 1)}
	i.Installation = harness.StartSetup(t, harness.Setup{
		Brokers: brokers, Sweepers: 2, Ops: true,
		Env: []string{fmt.Sprintf("QUEEN_SHUTDOWN_DELAY_MS=%d", shutdownDelay.Milliseconds())},
	})
	for range 2 {
		i.maintainers = append(i.maintainers, harness.StartMaintainer(t, i.DB, "RETENTION_INTERVAL=1000"))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var followers sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		followers.Wait()
	})
	for _, b := range i.Each {
		followers.Go(func() { i.service.follow(ctx, b) })
		harness.Eventually(t, timeout, "the broker is an endpoint", func() bool { return i.service.has(b) })
	}
	i.load()
	return i
}

// load starts clients of the service.
func (i *installation) load() {
	cfg := soak.Default()
	cfg.URLs, cfg.Queue, cfg.Dial = []string{"http://localhost"}, "soak", i.service.DialContext
	cfg.For, cfg.Partitions, cfg.Rate, cfg.Lease, cfg.Renew = time.Hour, longtest.Pick(20, 200), longtest.Pick(30.0, 400), 20*time.Second, idle
	if !longtest.Enabled() {
		cfg.Pushers, cfg.Consumers, cfg.Counters = 4, 3, 1
	}
	var ctx context.Context
	ctx, i.stop = context.WithCancel(context.WithoutCancel(i.t.Context()))
	var running sync.WaitGroup
	running.Go(func() {
		v, err := soak.Run(ctx, cfg)
		if err != nil {
			i.t.Errorf("run the load: %v", err)
		}
		i.result <- v
	})
	i.t.Cleanup(func() {
		i.stop()
		running.Wait()
	})
}

// finish stops the load and returns its result.
func (i *installation) finish() soak.Result {
	i.t.Helper()
	i.stop()
	v := <-i.result
	text, err := json.Marshal(v)
	require.NoError(i.t, err)
	i.t.Logf("%s", text)
	return v
}

// replaceBroker stops a broker and starts its replacement.
func (i *installation) replaceBroker(b *harness.Broker) {
	i.t.Helper()
	began := time.Now()
	b.Terminate(i.t)
	ended := time.Since(began)
	harness.Eventually(i.t, timeout, "the broker has left the endpoints", func() bool { return !i.service.has(b) })
	b.Restart(i.t)
	harness.Eventually(i.t, timeout, "the broker is an endpoint", func() bool { return i.service.has(b) })
	i.t.Logf("%s: %s ended after %v, and another took its place after %v", began.Format(time.StampMilli), b.URL, ended.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
}

// replaceAll replaces every process once. The quick form replaces one process of each service.
func (i *installation) replaceAll() {
	i.t.Helper()
	for n, b := range i.Each[:longtest.Pick(1, brokers)] {
		i.replaceBroker(b)
		if n < len(i.Sweepers) {
			i.Sweepers[n].Terminate(i.t)
			i.Sweepers[n].Restart(i.t)
			i.maintainers[n].Terminate(i.t)
			i.maintainers[n].Restart(i.t)
		}
	}
}

// requireNothingLost checks the guarantees that hold however a process stops.
func requireNothingLost(t *testing.T, v soak.Result) {
	t.Helper()
	require.True(t, v.OK)
	require.Greater(t, v.Pushed, longtest.Pick[int64](10, 100))
	require.Equal(t, v.Pushed, v.Acknowledged)
	require.Positive(t, v.Timers.Scheduled)
	require.Equal(t, v.Timers.Scheduled, v.Timers.Delivered)
	require.Positive(t, v.Counters.Value)
	require.Zero(t, v.Redelivered, "every received delivery is acked in time")
}

func TestReplacingEveryProcessIsNotNoticed(t *testing.T) {
	t.Parallel()
	i := install(t, delay)
	for range longtest.Pick(1, rounds) {
		i.replaceAll()
	}
	v := i.finish()
	requireNothingLost(t, v)
	require.Empty(t, v.Errors, "every request got a response")
	require.Zero(t, v.Reclaimed, "every delivery arrived")
	for what, statuses := range v.Responses {
		for status := range statuses {
			if !isKey(what) {
				require.Contains(t, []string{"200", "201", "204"}, status, what)
			}
		}
	}
}

// isKey reports whether a kind of request is about keys or timers. On a slow machine those are
// rejected after a short wait, regardless of restarts.
func isKey(what string) bool { return slices.Contains([]string{"count", "read", "timer"}, what) }

func TestReplacingEveryProcessWithoutDelayCausesOnlyRetryableErrors(t *testing.T) {
	t.Parallel()
	longtest.Skip(t) // TestBrokerMayEndAtAnyMoment in e2e also stops a broker without delay
	i := install(t, 0)
	for range longtest.Pick(1, rounds) {
		i.replaceAll()
	}
	v := i.finish()
	requireNothingLost(t, v)
	for what, kinds := range v.Errors {
		for kind := range kinds {
			require.Contains(t, []string{"refused", "reset", "closed"}, kind, what)
		}
	}
}

func TestTheSecondSignalEndsADelayedStop(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, Ops: true, Env: []string{"QUEEN_SHUTDOWN_DELAY_MS=300000"}}).Broker
	b.Signal(t, syscall.SIGTERM)
	harness.Eventually(t, timeout, "the broker is unready", func() bool {
		is, why := b.Ready(t.Context())
		return !is && why == `{"reason":"stopping","status":"not ready"}`+"\n"
	})
	require.Len(t, b.PushEach(t, "q", "p", 1), 1)
	require.JSONEq(t, `"connected"`, fmt.Sprintf("%q", b.Get(t, "/health").Object(t)["database"]))
	b.Signal(t, syscall.SIGTERM)
	select {
	case <-b.Ended():
	case <-time.After(timeout):
		require.Fail(t, "the broker did not stop")
	}
	require.ErrorContains(t, b.Err(), "terminated")
}
