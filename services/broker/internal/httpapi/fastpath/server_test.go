package fastpath_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
)

// taken runs a test with a fake clock on a connection that is on the fast path.
func taken(t *testing.T, own http.HandlerFunc, test func(t *testing.T, g *rig, c *client)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newRig(true, own)
		c := g.dial(t, fastpath.Streak)
		require.Equal(t, 1, g.holds())
		test(t, g, c)
	})
}

func (g *rig) holds() int {
	synctest.Wait()
	return g.Connections()
}

func TestConnectionMovesAfterAStreakAndReturnsOnOtherRequests(t *testing.T) {
	taken(t, nil, func(t *testing.T, g *rig, c *client) {
		for _, request := range []string{
			getOther,
			"PUT /a HTTP/1.1\r\nHost: x\r\n\r\n",
			"GET /a HTTP/1.0\r\nHost: x\r\nConnection: keep-alive\r\n\r\n",
			"POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n",
			post("/a", strings.Repeat("b", fastpath.MaxBody+1)),
			withHeaders(fastpath.MaxHeaders + 1),
		} {
			for range 2 { // the second request interrupts a streak
				res, _ := c.call(request)
				require.Equal(t, http.StatusOK, res.StatusCode)
				for range fastpath.Streak - 1 {
					c.call(get)
					require.Zero(t, g.holds(), "%.80q", request)
				}
			}
			for range 2 {
				largest := strings.Repeat("b", fastpath.MaxBody)
				_, body := c.call(post("/a", largest))
				require.True(t, strings.HasSuffix(body, "\n"+largest))
				require.Equal(t, 1, g.holds())
				c.call(withHeaders(fastpath.MaxHeaders))
				require.Equal(t, 1, g.holds())
			}
		}
	})
}

// withHeaders returns a request with n headers in addition to Host.
func withHeaders(n int) string {
	request := []byte("GET /a HTTP/1.1\r\nHost: x\r\n")
	for i := range n {
		request = fmt.Appendf(request, "H%d: v\r\n", i)
	}
	return string(request) + "\r\n"
}

// lingers responds after an hour, unless the client disconnects.
func lingers(w http.ResponseWriter, r *http.Request) {
	select {
	case <-time.After(time.Hour):
		say(w, "late")
	case <-r.Context().Done():
	}
}

func TestOnlyAnIdleConnectionTimesOut(t *testing.T) {
	taken(t, lingers, func(t *testing.T, g *rig, c *client) {
		for _, request := range []string{getOwn, post("/own", "a")} {
			time.Sleep(idleTimeout - 1)
			res, body := c.call(request)
			require.Equal(t, "late", body)
			require.Equal(t, time.Now().UTC().Format(http.TimeFormat), res.Header.Get("Date"))
			require.Equal(t, idleTimeout, c.closesAfter())
			c = g.dial(t, fastpath.Streak)
		}
	})
}

func TestDisconnectCancelsTheRequest(t *testing.T) {
	taken(t, lingers, func(t *testing.T, g *rig, c *client) {
		c.send(getOwn)
		time.Sleep(2 * idleTimeout)
		require.Equal(t, 1, g.holds())
		require.NoError(t, c.Close())
		require.Zero(t, g.holds())
	})
}

func TestUnreadBodyIsNotParsedAsARequest(t *testing.T) {
	taken(t, func(w http.ResponseWriter, _ *http.Request) { say(w, "no") }, func(t *testing.T, _ *rig, c *client) {
		c.call(post("/own", strings.Repeat(getOther, 1000)) + get)
		_, body := c.readResponse()
		require.Contains(t, body, "/a?b=c")

		c.call(strings.TrimSuffix(post("/own", "never"), "ver"))
		require.Equal(t, idleTimeout, c.closesAfter())
	})
}

func TestABodyThatMissesItsDeadlineEndsTheConnection(t *testing.T) {
	taken(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Second))
		mirror(w, r)
	}, func(t *testing.T, _ *rig, c *client) {
		res, body := c.call(strings.TrimSuffix(post("/own", "never"), "ver"))
		require.Contains(t, body, "timeout")
		require.True(t, res.Close)
		require.Zero(t, c.closesAfter())
	})
}

func TestArrivedRequiresTheWholeBody(t *testing.T) {
	taken(t, func(w http.ResponseWriter, r *http.Request) { say(w, fmt.Sprint(fastpath.Arrived(r))) }, func(t *testing.T, g *rig, c *client) {
		_, whole := c.call(post("/own", "whole"))
		_, ordinary := g.dial(t, 0).call(post("/own", "whole"))
		_, cut := c.call(strings.TrimSuffix(post("/own", "never"), "r"))
		require.Equal(t, []string{"true", "false", "false"}, []string{whole, ordinary, cut})
	})
}

func TestWriteTimeoutClosesTheConnection(t *testing.T) {
	taken(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Second))
		say(w, "unheard")
	}, func(t *testing.T, g *rig, c *client) {
		c.send(getOwn)
		time.Sleep(time.Second)
		require.Zero(t, g.holds())
	})
}

func TestResponseWithoutAValidLengthClosesTheConnection(t *testing.T) {
	t.Parallel()
	threeBytes := func(header, value string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "3")
			w.Header().Set(header, value)
			_, _ = io.WriteString(w, "abc")
		}
	}
	for name, own := range map[string]http.HandlerFunc{
		"short":      threeBytes("Content-Length", "4"),
		"long":       threeBytes("Content-Length", "2"),
		"told so":    threeBytes("Connection", "close"),
		"undeclared": func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "abc") },
		"panic":      func(http.ResponseWriter, *http.Request) { panic("oops") },
	} {
		t.Run(name, func(t *testing.T) {
			taken(t, own, func(t *testing.T, g *rig, c *client) {
				c.send(getOwn)
				require.Zero(t, c.closesAfter())
				require.Zero(t, g.holds())
			})
		})
	}
}

func TestHijackKeepsPipelinedBytesAndClearsDeadlines(t *testing.T) {
	taken(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, buffers, _ := http.NewResponseController(w).Hijack()
		go func() { _, _ = io.Copy(conn, buffers) }()
	}, func(t *testing.T, g *rig, c *client) {
		for _, ahead := range []string{"", "ahead "} {
			c.send(getOwn + ahead)
			require.Zero(t, g.holds())
			time.Sleep(time.Hour)
			c.send("later\n")
			echoed, err := c.in.ReadString('\n')
			require.NoError(t, err)
			require.Equal(t, ahead+"later\n", echoed)
			c = g.dial(t, fastpath.Streak)
		}
	})
}

func TestShutdownEndsIdleConnectionsAndWaitsForResponses(t *testing.T) {
	taken(t, lingers, func(t *testing.T, g *rig, busy *client) {
		idle, ordinary := g.dial(t, fastpath.Streak), g.dial(t, 1)
		busy.send(getOwn)
		require.Equal(t, 2, g.holds())
		waited := make(chan error, 1)
		go func() { waited <- g.Shutdown(t.Context()) }()
		require.Zero(t, idle.closesAfter())
		require.Zero(t, ordinary.closesAfter())
		require.Equal(t, 1, g.holds())
		require.Empty(t, waited)
		res, body := busy.readResponse()
		require.Equal(t, "late", body)
		require.True(t, res.Close)
		require.NoError(t, <-waited)
		require.NoError(t, g.Shutdown(t.Context()))
	})
}

func TestShutdownClosesConnectionsAtItsDeadline(t *testing.T) {
	taken(t, lingers, func(t *testing.T, g *rig, c *client) {
		c.send(getOwn)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, g.Shutdown(ctx), context.DeadlineExceeded)
		require.Zero(t, c.closesAfter())
		require.Zero(t, g.holds())
	})
}

func TestChangesToARequestDoNotReachLaterOnes(t *testing.T) {
	taken(t, func(w http.ResponseWriter, r *http.Request) {
		mirror(w, r)
		r.Header["Accept"][0] = "changed"
		r.Header.Add("Accept", "added")
		r.Header.Del("Authorization")
		r.Header.Set("X-Tenant", "added")
		r.URL.RawQuery, r.Host, r.RemoteAddr, r.Method, r.ContentLength = "changed", "changed", "changed", http.MethodPut, 0
		r.Header, r.Body = nil, http.NoBody
	}, func(t *testing.T, g *rig, c *client) {
		const request = "POST /own?a=b HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer t\r\nAccept: a\r\nAccept: b\r\nContent-Length: 2\r\n\r\nhi"
		_, want := g.dial(t, 0).call(request)
		require.Contains(t, want, "Accept:[a b] Authorization:[Bearer t]")
		for range 3 {
			_, got := c.call(request)
			require.Equal(t, want, got)
		}
		_, other := c.call(get)
		require.Contains(t, other, "map[]", "the headers of another head")
		require.Equal(t, 1, g.holds())
	})
}

func TestAddingToAHeaderLeavesTheOthersAlone(t *testing.T) {
	taken(t, func(w http.ResponseWriter, r *http.Request) {
		r.Header.Add("A", "3")
		r.Header.Add("B", "4")
		mirror(w, r)
	}, func(t *testing.T, _ *rig, c *client) {
		_, got := c.call("GET /own HTTP/1.1\r\nHost: x\r\nA: 1\r\nB: 2\r\n\r\n")
		require.Contains(t, got, "map[A:[1 3] B:[2 4]]")
	})
}

// Middleware around net/http's handler would miss the requests on the fast path.
func TestNoHandlerFitsBetweenNetHTTPAndTheFastPath(t *testing.T) {
	t.Parallel()
	server := reflect.TypeFor[*fastpath.Server]()
	handler := reflect.TypeFor[http.Handler]()
	require.False(t, server.Implements(handler))
	for field := range server.Elem().Fields() {
		require.False(t, field.IsExported(), field.Name)
	}
	for method := range server.Methods() {
		for _, passed := range slices.Concat(slices.Collect(method.Type.Ins()), slices.Collect(method.Type.Outs())) {
			require.False(t, passed == reflect.TypeFor[*http.Server]() || passed.Implements(handler), method.Name)
		}
	}
}
