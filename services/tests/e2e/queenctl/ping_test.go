package queenctl_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPing(t *testing.T) {
	t.Parallel()
	c := shared(t)

	require.Equal(t, "healthy", c.ok(t, "ping").object(t)["status"])
	require.Equal(t, "Status:    healthy", c.ok(t, "ping", "-o", "table").lines()[0])
	require.Contains(t, c.terminal(t, "ping").wait(t).exits(t, 0).stdout, "\x1b[32mhealthy")
	c.run(t, "", "ping", "extra").exits(t, 1, "queenctl: ", "usage: queenctl ping")
}

func TestPingFailsUnlessTheBrokerIsHealthy(t *testing.T) {
	t.Parallel()
	c := shared(t)
	unhealthy := mockServer(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = w.Write([]byte(`{"status":"unhealthy","database":"disconnected"}`))
	})

	require.Equal(t, "unhealthy", c.run(t, "", "ping", "--server", unhealthy).exits(t, 2, "disconnected").object(t)["status"])
	c.run(t, "", "ping", "--server", mockServer(t, http.NotFound)).exits(t, 2, "HTTP 404")
	c.run(t, "", "ping", "--server", closedServer(t)).exits(t, 2, "no response from")
}
