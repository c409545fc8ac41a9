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
	crowdSize = 20 // concurrent producers
	poolSize  = 4  // connections of the broker
)

// producerGroup is a set of producers with one partition each.
type crowd []*producer

func gather(t *testing.T, b *harness.Broker) crowd {
	t.Helper()
	c := make(crowd, crowdSize)
	for i := range c {
		c[i] = produce(t, b, "crowd", strconv.Itoa(i))
	}
	return c
}

// rejected waits until every producer has been rejected with text the given number of additional
// times.
func (c crowd) rejected(t *testing.T, text string, times int) {
	t.Helper()
	for _, p := range c {
		for range times {
			p.rejected(t, text)
		}
	}
}

// awaitProgress waits until every producer has stored one more message.
func (c crowd) goesOn(t *testing.T) {
	t.Helper()
	for _, p := range c {
		p.goesOn(t, 1)
	}
}

func (c crowd) stop() {
	for _, p := range c {
		p.stop()
	}
}

// The broker resets its pool at most once a second.
func TestAReadOnlyServerIsNotReconnectedForEveryPush(t *testing.T) {
	t.Parallel()
	stage := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1, Proxy: true, Env: []string{
		"QUEEN_PUSH_DEADLINE_MS=200", "DB_POOL_SIZE=" + strconv.Itoa(poolSize),
	}})
	producers := gather(t, stage.Broker)
	producers.goesOn(t)
	readOnly(t, stage.DB, true)
	producers.rejected(t, "read-only", 1)

	began, before := time.Now(), stage.Proxy.Taken()
	producers.rejected(t, "read-only", 5)
	most := poolSize * (2 + int(time.Since(began)/time.Second))
	require.LessOrEqual(t, stage.Proxy.Taken()-before, most, "within %s", time.Since(began))

	readOnly(t, stage.DB, false)
	producers.goesOn(t)
}

// A broker that cannot get a connection retries with backoff, returns 503 to its clients, and
// recovers by itself.
func TestServerWithoutFreeConnectionsIsRetriedWithBackoff(t *testing.T) {
	t.Parallel()
	stage := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1, Proxy: true, MaxConnections: 40, Env: []string{
		"QUEEN_PUSH_DEADLINE_MS=200", "DB_POOL_SIZE=" + strconv.Itoa(poolSize),
	}})
	stage.Proxy.Cut()
	release := occupy(t, stage)
	stage.Proxy.Heal()
	producers := gather(t, stage.Broker)
	producers.rejected(t, "too many clients already", 1)

	began, before := time.Now(), stage.Proxy.Taken()
	producers.rejected(t, "too many clients already", 5)
	a, err := stage.Call(t.Context(), http.MethodGet, harness.PopPath("crowd", "consumerGroup=g"), nil)
	require.NoError(t, err)
	require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
	require.Equal(t, "pool", a.ErrorText(t))
	a = stage.Get(t, "/api/v1/kv/carts/one")
	require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
	require.Equal(t, "1", a.Header.Get("Retry-After"))
	// Each of the two pools makes eight quick attempts and then waits 0.5 to 1 s between attempts.
	most := 2 * (8 + 2*int(time.Since(began)/time.Second+1))
	require.LessOrEqual(t, stage.Proxy.Taken()-before, most, "within %s", time.Since(began))

	release()
	producers.goesOn(t)
	producers.stop()
	require.Equal(t, http.StatusOK, stage.Get(t, "/api/v1/kv/carts/one").Status)
}

// occupy takes all of a server's connections.
func occupy(t *testing.T, stage *harness.Stage) (release func()) {
	t.Helper()
	var held []*pgx.Conn
	for {
		conn, err := pgx.Connect(t.Context(), stage.Server.URL("postgres"))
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
