package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/internal/wire"
)

const waitingPop = "/api/v1/pop/queue/q?wait=true&timeout=60000"

// onBothProtocols runs a test over TLS with HTTP/1.1 and with HTTP/2.
func onBothProtocols(t *testing.T, test func(t *testing.T, s *secure, c *tlsClient)) {
	t.Helper()
	t.Parallel()
	for _, major := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP ", major), func(t *testing.T) {
			t.Parallel()
			s := setupServerTLS(t)
			c := s.connect(major, s.ca.Trust(nil))
			require.Equal(t, major, c.push(t).ProtoMajor)
			test(t, s, c)
		})
	}
}

func TestEveryRequestOfATLSConnectionHasItsTLSState(t *testing.T) {
	onBothProtocols(t, func(t *testing.T, s *secure, c *tlsClient) {
		var with atomic.Int32
		s.api.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				if c.Request().TLS != nil {
					with.Add(1)
				}
				return next(c)
			}
		})
		for range 2 * fastpath.Streak {
			c.push(t)
		}
		c.send(t.Context(), fmt.Sprint("/api/v1/pop/queue/q?wait=true&timeout=", 3*httpapi.ParkAfter.Milliseconds()), nil).want(t, http.StatusNoContent)
		c.push(t)
		require.EqualValues(t, 2*fastpath.Streak+2, with.Load())
		require.EqualValues(t, 1, c.dials.Load())
	})
}

func TestCancelledPopOverTLSTakesNoMessage(t *testing.T) {
	onBothProtocols(t, func(t *testing.T, s *secure, c *tlsClient) {
		ctx, cancel := context.WithCancel(t.Context())
		cancelled := c.begin(ctx, waitingPop, nil)
		s.awaitWaiting(1)
		staying := c.begin(t.Context(), waitingPop, nil)
		s.awaitWaiting(2)
		cancel()
		require.ErrorIs(t, (<-cancelled).err, context.Canceled)
		s.awaitWaiting(1)
		s.deliver()
		res := (<-staying).want(t, http.StatusOK)
		require.Contains(t, res.body, `"hello"`)
		if c.push(t); res.ProtoMajor == 2 {
			require.EqualValues(t, 1, c.dials.Load(), "the other streams keep their connection")
		}
	})
}

func TestStopCompletesWaitingPopsOverTLS(t *testing.T) {
	onBothProtocols(t, func(t *testing.T, s *secure, c *tlsClient) {
		pop := c.begin(t.Context(), waitingPop, nil)
		s.awaitWaiting(1)
		stopped := make(chan error, 1)
		go func() { stopped <- s.server.Stop(t.Context()) }()
		require.Eventually(t, func() bool {
			return s.connect(1, s.ca.Trust(nil)).send(t.Context(), "/status", nil).err != nil
		}, 10*time.Second, time.Millisecond)
		require.Empty(t, stopped)
		s.svc.Close()
		(<-pop).want(t, http.StatusNoContent)
		require.NoError(t, <-stopped)
	})
}

func TestLeaveMakesTLSClientsReconnect(t *testing.T) {
	onBothProtocols(t, func(t *testing.T, s *secure, c *tlsClient) {
		s.server.Leave()
		require.Eventually(t, func() bool {
			c.send(t.Context(), "/status", nil).want(t, http.StatusOK)
			return c.dials.Load() > 1
		}, 10*time.Second, time.Millisecond)
	})
}

func TestPushOverTLSOutlivesItsClient(t *testing.T) {
	onBothProtocols(t, func(t *testing.T, s *secure, c *tlsClient) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		s.push = func(ctx context.Context, _ []wire.PushItem) ([]wire.PushResult, error) {
			cancel()
			select {
			case <-ctx.Done():
			case <-time.After(300 * time.Millisecond):
			}
			ended <- ctx.Err()
			return nil, nil
		}
		c.send(ctx, "/api/v1/push", strings.NewReader(tlsPush))
		require.NoError(t, <-ended)
	})
}

func TestWaitingPopsLeaveStreamsForOtherRequests(t *testing.T) {
	t.Parallel()
	const pops = 300 // TLSConfig.MaxParked, which is above net/http's default number of streams
	s := setupServerTLS(t)
	c := s.connect(2, s.ca.Trust(nil))
	c.push(t)
	results := make([]<-chan tlsResult, pops)
	for i := range results {
		results[i] = c.begin(t.Context(), waitingPop, nil)
	}
	s.awaitWaiting(pops)
	c.push(t)
	require.EqualValues(t, 1, c.dials.Load(), "Go's client dials again when it runs out of streams")
	s.svc.Close()
	for _, result := range results {
		(<-result).want(t, http.StatusNoContent)
	}
}

func TestPushesThatWaitForMemoryDoNotBlockTheirConnection(t *testing.T) {
	t.Parallel()
	const pushes = 80 // their unread bytes exceed a connection window of 4 MiB
	s := setupServerTLS(t, func(c *parts) { c.MaxInflightBytes, c.InflightWait = 1<<20, time.Minute })
	c := s.connect(2, s.ca.Trust(nil))
	c.push(t)
	release := make(chan struct{})
	s.push = func(context.Context, []wire.PushItem) ([]wire.PushResult, error) {
		<-release
		return nil, nil
	}
	large := `{"items":[{"queue":"q","payload":"` + strings.Repeat("a", 200<<10) + `"}]}`
	results := make([]<-chan tlsResult, pushes)
	for i := range results {
		results[i] = c.begin(t.Context(), "/api/v1/push", strings.NewReader(large))
	}
	require.Eventually(t, func() bool { return s.api.Gate.Memory.WaitingRequests() >= pushes-5 }, 30*time.Second, time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	ack := c.send(ctx, "/api/v1/ack", strings.NewReader(`{"transactionId":"t","partitionId":"0198a1b2-0000-7000-8000-000000000000","status":"completed"}`))
	close(release)
	ack.want(t, http.StatusOK)
	for _, result := range results {
		(<-result).want(t, http.StatusCreated)
	}
	require.EqualValues(t, 1, c.dials.Load())
}

func TestSlowBodyEndsOnlyItsOwnStream(t *testing.T) {
	t.Parallel()
	s := setupServerTLS(t, func(c *parts) { c.MaxBodyBytes, c.http.BodyTimeout = 1<<10, 100*time.Millisecond })
	c := s.connect(2, s.ca.Trust(nil))
	pop := c.begin(t.Context(), waitingPop, nil)
	s.awaitWaiting(1)
	never, w := io.Pipe()
	defer func() { _ = w.Close() }()
	c.send(t.Context(), "/api/v1/push", never).want(t, http.StatusRequestTimeout)
	s.deliver()
	(<-pop).want(t, http.StatusOK)
	c.send(t.Context(), "/status", nil).want(t, http.StatusOK)
	require.EqualValues(t, 1, c.dials.Load())
}
