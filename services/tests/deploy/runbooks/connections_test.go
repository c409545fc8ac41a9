package runbooks_test

import (
	"context"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	groupSize = 20 // concurrent producers
	poolSize  = 4  // connections of the broker
)

// producerGroup is a set of producers with one partition each.
type producerGroup []*producer

func startProducers(t *testing.T, b *harness.Broker) producerGroup {
	t.Helper()
	c := make(producerGroup, groupSize)
	for i := range c {
		c[i] = produce(t, b, "crowd", strconv.Itoa(i))
	}
	return c
}

// rejected waits until every producer has been rejected with text the given number of additional
// times.
func (c producerGroup) rejected(t *testing.T, text string, times int) {
	t.Helper()
	for _, p := range c {
		for range times {
			p.rejected(t, text)
		}
	}
}

// awaitProgress waits until every producer has stored one more message.
func (c producerGroup) awaitProgress(t *testing.T) {
	t.Helper()
	for _, p := range c {
		p.awaitProgress(t, 1)
	}
}

func (c producerGroup) stop() {
	for _, p := range c {
		p.stop()
	}
}

// The broker resets its pool at most once a second.
func TestAReadOnlyServerIsNotReconnectedForEveryPush(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1, Proxy: true, Env: []string{
		"QUEEN_PUSH_DEADLINE_MS=200", "DB_POOL_SIZE=" + strconv.Itoa(poolSize),
	}})
	producers := startProducers(t, inst.Broker)
	producers.awaitProgress(t)
	readOnly(t, inst.DB, true)
	producers.rejected(t, "read-only", 1)

	began, before := time.Now(), inst.Proxy.Taken()
	producers.rejected(t, "read-only", 5)
	most := poolSize * (2 + int(time.Since(began)/time.Second))
	require.LessOrEqual(t, inst.Proxy.Taken()-before, most, "within %s", time.Since(began))

	readOnly(t, inst.DB, false)
	producers.awaitProgress(t)
}

// A broker that cannot get a connection retries with backoff, returns 503 to its clients, and
// recovers by itself.
func TestServerWithoutFreeConnectionsIsRetriedWithBackoff(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1, Proxy: true, MaxConnections: 40, Env: []string{
		"QUEEN_PUSH_DEADLINE_MS=200", "DB_POOL_SIZE=" + strconv.Itoa(poolSize),
	}})
	inst.Proxy.Cut()
	release := occupy(t, inst)
	inst.Proxy.Heal()
	producers := startProducers(t, inst.Broker)
	producers.rejected(t, "too many clients already", 1)

	began, before := time.Now(), inst.Proxy.Taken()
	producers.rejected(t, "too many clients already", 5)
	a, err := inst.Call(t.Context(), http.MethodGet, harness.PopPath("crowd", "consumerGroup=g"), nil)
	require.NoError(t, err)
	require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
	require.Equal(t, "pool", a.ErrorText(t))
	a = inst.Get(t, "/api/v1/kv/carts/one")
	require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
	require.Equal(t, "1", a.Header.Get("Retry-After"))
	// Each of the two pools makes eight quick attempts and then waits 0.5 to 1 s between attempts.
	most := 2 * (8 + 2*int(time.Since(began)/time.Second+1))
	require.LessOrEqual(t, inst.Proxy.Taken()-before, most, "within %s", time.Since(began))

	release()
	producers.awaitProgress(t)
	producers.stop()
	require.Equal(t, http.StatusOK, inst.Get(t, "/api/v1/kv/carts/one").Status)
}

// occupy takes all of a server's connections.
func occupy(t *testing.T, inst *harness.Installation) (release func()) {
	t.Helper()
	var held []*pgx.Conn
	for {
		conn, err := pgx.Connect(t.Context(), inst.Server.URL("postgres"))
		if err != nil {
			require.ErrorContains(t, err, "53300")
			break
		}
		held = append(held, conn)
	}
	return func() {
		for _, conn := range held {
			require.NoError(t, conn.Close(context.WithoutCancel(t.Context())))
		}
	}
}
