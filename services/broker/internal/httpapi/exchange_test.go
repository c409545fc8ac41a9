package httpapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	responseBudget = 32 << 20
	largeResponse  = 12 << 20 // more than a socket buffers; one fits into a tenant's share
)

func setupResponses(t *testing.T, wait, stall time.Duration) (*bundle, *limits.Budget) {
	t.Helper()
	total := limits.NewBudget(responseBudget)
	b := setup(t, func(p *parts) {
		p.ResponseWait, p.MaxKVValueBytes = wait, 1<<16
		p.http.StallTimeout, p.http.FastPath, p.Replies = stall, false, deliver.NewBufferPool(total)
	})
	page := bytes.Repeat([]byte("1"), largeResponse)
	b.dlq = func(store.DLQFilter) (json.RawMessage, error) { return page, nil }
	return b, total
}

// stallOn reads the head of a large response, and returns a function that reads the rest.
func stallOn(b *bundle, path string) (finish func() error) {
	conn, in := b.dial()
	require.NoError(b.t, conn.(*net.TCPConn).SetReadBuffer(256<<10))
	_, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: x\r\n\r\n")
	require.NoError(b.t, err)
	res, err := http.ReadResponse(in, nil)
	require.NoError(b.t, err)
	require.Equal(b.t, http.StatusOK, res.StatusCode)
	return func() error {
		_, err := io.Copy(io.Discard, res.Body)
		return err
	}
}

func TestStalledReaderIsCutOffOnlyIfItsMemoryIsNeeded(t *testing.T) {
	t.Parallel()
	const stall = 30 * time.Millisecond
	b, total := setupResponses(t, time.Minute, stall)
	finish := stallOn(b, "/api/v1/dlq")
	require.Never(t, func() bool { return total.Used() < largeResponse }, 10*stall, stall)
	require.NoError(t, finish())
	require.Eventually(t, func() bool { return total.Used() == 0 }, time.Minute, time.Millisecond)

	finish = stallOn(b, "/api/v1/dlq")
	res, body := b.call(http.MethodGet, "/api/v1/dlq?zebra=1", "")
	require.Len(t, body, largeResponse)
	require.Equal(t, 1, strings.Count(res.Header.Get(wire.HeaderWarning), "zebra"), "the read ran twice")
	require.Error(t, finish())

	b.pop = func(context.Context, deliver.Request) ([]byte, error) { return make([]byte, largeResponse), nil }
	finish = stallOn(b, "/api/v1/pop/queue/q")
	all := total.Reservation()
	require.NoError(t, all.Grow(t.Context(), responseBudget))
	require.Error(t, finish())
	_, body = b.call(http.MethodGet, "/metrics/prometheus", "")
	require.Contains(t, body, "queen_http_stalled_responses_total 2")
}

func TestFullResponseBudgetRejectsOnlyRequestsThatChangedNothing(t *testing.T) {
	t.Parallel()
	b, total := setupResponses(t, 50*time.Millisecond, time.Hour)
	all := total.Reservation()
	all.Set(responseBudget)
	for range 4 { // the reserve for small requests
		small := total.Reservation()
		small.Set(responseBudget / 32)
	}
	var transactions atomic.Int64
	b.run = func(wire.TxRequest) (wire.TxResponse, error) {
		transactions.Add(1)
		return wire.TxResponse{Success: true}, nil
	}
	const get = `[{"op":"get","ns":"n","key":"k"}]`
	for _, c := range []struct {
		method, path, body string
		status             int
	}{
		{"GET", "/api/v1/dlq", "", 503},
		{"POST", "/api/v1/kv", get, 503},
		{"PUT", "/api/v1/kv/n/k", `{"value":1,"forever":true}`, 503},
		{"POST", "/api/v1/transaction", `{"operations":[],"kv":` + get + `}`, 503},
		{"POST", "/api/v1/push", `{"items":[` + strings.Repeat(`,{"queue":"q","payload":1}`, 500)[1:] + `]}`, 201},
		{"GET", "/health", "", 200},
		{"GET", "/api/v1/resources/queues", "", 200},
	} {
		res, body := b.call(c.method, c.path, c.body)
		require.Equal(t, c.status, res.StatusCode, "%s: %.200s", c.path, body)
		if c.status == http.StatusServiceUnavailable {
			require.Contains(t, body, "memory for responses")
			require.NotEmpty(t, res.Header.Get("Retry-After"))
		}
	}
	require.Zero(t, transactions.Load())
}

func TestBulkyResponsesAreRenderedOneAtATime(t *testing.T) {
	t.Parallel()
	b, _ := setupResponses(t, 1500*time.Millisecond, time.Hour)
	rendering := make(chan struct{}, 2)
	b.dlq = func(store.DLQFilter) (json.RawMessage, error) {
		rendering <- struct{}{}
		<-t.Context().Done()
		return json.RawMessage(`{}`), nil
	}
	conn, _ := b.dial()
	_, err := io.WriteString(conn, "GET /api/v1/dlq HTTP/1.1\r\nHost: x\r\n\r\n")
	require.NoError(t, err)
	<-rendering
	res, _ := b.call(http.MethodGet, "/api/v1/messages", "")
	require.Equal(t, http.StatusServiceUnavailable, res.StatusCode)
}
