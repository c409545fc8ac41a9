package e2e_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/certtest"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestStalledReadersOfOneTenantLeaveRoomForOthers(t *testing.T) {
	t.Parallel()
	const path = "/api/v1/partitions/messages/0?queue=q&partition=p"
	b := harness.StartOne(t, append(harness.TenancyByClaim(), "QUEEN_MAX_INFLIGHT_BYTES=67108864")...)
	b.Client = b.WithToken(uuid.NewString())
	other := b.WithToken(uuid.NewString())
	b.PushQueued(t, harness.Item{Queue: "q", Partition: "p", Payload: strings.Repeat("x", 5<<20)})
	other.PushQueued(t, harness.Item{Queue: "q", Partition: "p", Payload: strings.Repeat("x", 3<<20)})
	for range stalledReaders {
		dial(t, b).send(t, "GET "+path+" HTTP/1.1\nHost: localhost\n\n")
	}
	harness.Eventually(t, 2*time.Minute, "a reader waits or was rejected", func() bool {
		// A wait is short, so the polls can miss it.
		return b.Metric(t, "queen_http_waiting_response") > 0 || strings.Contains(b.Log(), "memory for responses is in use")
	})
	require.LessOrEqual(t, b.Metric(t, responseMemory), float64(smallPodResponses/2))
	require.Equal(t, http.StatusOK, other.Get(t, path).Status)
	require.Len(t, other.Pop(t, "q", "").Messages, 1)
}

// stallingConn stops reading after some bytes, until done is closed.
type stallingConn struct {
	net.Conn
	left int
	done <-chan struct{}
}

func (c *stallingConn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		<-c.done
	}
	n, err := c.Conn.Read(p)
	c.left -= n
	return n, err
}

func TestStalledHTTP2ConnectionIsClosed(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	b, ca := startSmallPod(t), certtest.NewCA(t)
	pushPayloads(t, b, "q", 1, func() string { return strings.Repeat("x", 10<<20) })
	cert := ca.Issue(t, "127.0.0.1")
	url, _ := b.RestartWithTLS(t, "QUEEN_TLS_CERT="+cert.CertFile, "QUEEN_TLS_KEY="+cert.KeyFile)
	for range 2 { // the second response needs the memory of the first
		c := &stallingClient{Client: clientOverTLS(t, 2, ca.Trust(cert)), url: url, broker: b}
		transport := c.Transport.(*http.Transport)
		transport.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 20}
		transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return &stallingConn{conn, 64 << 10, t.Context().Done()}, err
		}
		res, err := c.send(t.Context(), attempt{"GET /api/v1/partitions/messages/0", "queue=q&partition=p", ""})
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, res.StatusCode)
	}
}

// It runs alone, because beside other tests its forwarded responses can take longer than a call between brokers may.
func TestWaitingEphemeralPopsStayWithinTheBudgets(t *testing.T) {
	b := harness.StartSetup(t, harness.Setup{Brokers: 2, Env: []string{
		"QUEEN_MAX_INFLIGHT_BYTES=67108864", "QUEEN_MAX_PARKED_POPS=120", "QUEEN_EPHEMERAL_REQUIRE_GRANT=false",
	}})
	for i, pops := range []int{120 / 4, 120 / 6} { // at the owner, and forwarded
		if i > 0 && harness.Race() {
			t.Skip("with the race detector, forwarding these responses can take longer than a call between brokers may")
		}
		at := b.Each[i]
		q := ownedBy(t, b.Each[0], at.Client, `{}`)
		var stalled []*rawConn
		for g := range pops {
			stalled = append(stalled, dial(t, at))
			stalled[g].send(t, "GET "+q.popPath(fmt.Sprint("&group=g", g, ephemeralWait))+" HTTP/1.1\nHost: localhost\n\n")
		}
		harness.Eventually(t, ephemeralTimeout, "all wait", func() bool { return len(q.depth("")["groups"].([]any)) == pops+1 })
		q.fails(at.Get(t, q.popPath("&wait=true&timeout=100")), http.StatusTooManyRequests, "rate_limited")

		q.push("", `"`+strings.Repeat("x", 10<<20)+`"`)
		harness.Eventually(t, ephemeralTimeout, "parked connections are cut off for those that wait", func() bool {
			require.LessOrEqual(t, at.Metric(t, responseMemory), float64(smallPodResponses))
			return at.Metric(t, "queen_http_stalled_responses_total") > 0
		})
		for _, c := range stalled {
			require.NoError(t, c.Close())
		}
		requirePopMemoryFree(t, at)
		requirePopMemoryFree(t, b.Each[0])
	}
}
