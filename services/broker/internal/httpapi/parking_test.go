package httpapi_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// claims is a fake store that delivers the messages that a test adds to it.
type claims struct {
	deliver.Store
	mu   sync.Mutex // protects next and err
	next []store.Popped
	err  error
}

func (s *claims) PopWildcard(context.Context, string, store.Pop) (store.PopResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, err := s.next, s.err
	s.next, s.err = nil, nil
	return store.PopResult{Claimed: next}, err
}

func (s *claims) HasPending(context.Context, uuid.UUID, string, string) (bool, error) {
	return false, nil
}

func (s *claims) QueueSettings(context.Context, uuid.UUID, string) (queues.Stored, bool, error) {
	return queues.Stored{}, true, nil
}

// parking is an API with the real pop service.
type parking struct {
	*bundle
	svc   *deliver.Service
	store *claims
	hub   *signal.Hub
	roomy int // the number of requests that may wait in their handlers
}

// setupParking returns an API at which so many requests wait that every further pop is parked.
func setupParking(t *testing.T, adjust ...func(*parts)) *parking {
	t.Helper()
	flow := brokertest.Pops(config.Flow{})
	p := &parking{store: &claims{}, hub: signal.NewHub(), roomy: flow.MaxParked / deliver.RoomyShare}
	gate := brokertest.Admission(limits.AdmissionConfig{Slots: 6})
	memo := queues.NewPartitions(16)
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	options := queues.NewSettings(queues.SettingsConfig{}, p.store)
	// No loop builds a ring, so every attempt of a pop searches the store.
	list := hotlist.New(brokertest.Defaults(config.Hotlist{}), hotlist.Deps{Settings: options, Waker: p.hub, Meter: noop.Meter{}})
	p.svc = deliver.New(flow, deliver.Deps{
		Store: p.store, Settings: options, HotList: list, Reader: reader, Admission: gate, Hub: p.hub,
		Rounds:   brokertest.Rounds(gate, brokertest.RoundStore{TakeClaims: func(r *round.Runner, pushed []store.PushSegment) []*round.Claim { return p.svc.TakeClaims(r, pushed) }}),
		Registry: settle.NewRegistry(settle.RegistryConfig{Bytes: 1 << 20}), Consumers: deliver.NewConsumers(nil), Maintenance: func() bool { return false },
		Partitions: memo, IDs: produce.NewIDs(), Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler),
	})
	p.bundle = setup(t, append(adjust, func(d *parts) { d.messages.Pops = p.svc })...)
	t.Cleanup(p.svc.Close)
	require.True(t, p.svc.CountAsParked(p.roomy))
	return p
}

// onBothPaths runs a test once with net/http connections and once with fast path connections.
func onBothPaths(t *testing.T, test func(*testing.T, *parking)) {
	t.Helper()
	t.Parallel()
	for name, fast := range map[string]bool{"ordinary": false, "fast": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := setupParking(t)
			p.fast = fast
			test(t, p)
		})
	}
}

// deliver makes a message available to one parked pop.
func (p *parking) deliver() {
	p.t.Helper()
	packer, err := segment.NewPacker(3)
	require.NoError(p.t, err)
	blob, _, err := packer.Pack([]segment.Frame{{MessageID: uuid.New(), TransactionID: "t", Payload: []byte(`"hello"`)}})
	require.NoError(p.t, err)
	p.store.mu.Lock()
	p.store.next = []store.Popped{{Partition: "p", PartitionID: uuid.New(), DeliveryAttempt: 1, Segments: []store.PoppedSegment{
		{Take: 1, Count: 1, CreatedAt: "2026-03-01T08:00:00.000123Z", Blob: blob},
	}}}
	p.store.mu.Unlock()
	p.hub.Wake(store.DefaultTenant(), "q", "p")
}

// fail makes the next claim of one parked pop fail.
func (p *parking) fail() {
	p.store.mu.Lock()
	p.store.err = errors.New("lost")
	p.store.mu.Unlock()
	p.hub.Wake(store.DefaultTenant(), "q", "p")
}

const longPoll = "GET /api/v1/pop/queue/q?wait=true&timeout=%d HTTP/1.1\r\nHost: x\r\n\r\n"

// sendLongPoll sends a waiting pop.
func sendLongPoll(t *testing.T, conn io.Writer, timeout time.Duration) {
	t.Helper()
	_, err := fmt.Fprintf(conn, longPoll, timeout.Milliseconds())
	require.NoError(t, err)
}

// park sends a pop with a long timeout, and waits until n pops wait on parked connections.
func (p *parking) park(t *testing.T, conn io.Writer, n int) {
	t.Helper()
	sendLongPoll(t, conn, time.Minute)
	// Parked also counts a connection that is idle after a parked pop, until its next request is read.
	require.Eventually(t, func() bool { return p.svc.Waiting() == n && p.server.Parked() >= n }, time.Minute, time.Millisecond)
}

// readResponse reads one response.
func readResponse(t testing.TB, r *bufio.Reader) (*http.Response, string) {
	t.Helper()
	res, err := http.ReadResponse(r, nil)
	require.NoError(t, err)
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res, string(body)
}

func TestParkedPopGetsTheUsualResponse(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, r := p.dial()
		for range 3 { // on one connection
			p.park(t, conn, 1)
			p.deliver()
			parked, body := readResponse(t, r)
			require.Equal(t, http.StatusOK, parked.StatusCode)
			require.Contains(t, body, `"data":"hello"`)

			p.deliver()
			sendLongPoll(t, conn, 0)
			ordinary, _ := readResponse(t, r)
			for _, res := range []*http.Response{parked, ordinary} {
				_, err := http.ParseTime(res.Header.Get("Date"))
				require.NoError(t, err)
				res.Header.Del("Date")
			}
			require.Equal(t, ordinary.Header, parked.Header)
			require.Equal(t, ordinary.ContentLength, parked.ContentLength)
		}
	})
}

// waitInHandler makes room for one pop, and sends one that then waits for longer than ParkAfter.
func (p *parking) waitInHandler(t *testing.T) (net.Conn, *bufio.Reader) {
	t.Helper()
	p.svc.UncountAsParked(1)
	conn, r := p.dial()
	sendLongPoll(t, conn, time.Minute)
	require.Eventually(t, func() bool { return p.svc.Waiting() == 1 }, time.Minute, time.Millisecond)
	require.Never(t, func() bool { return p.server.Parked() > 0 }, 4*httpapi.ParkAfter, time.Millisecond)
	return conn, r
}

func TestPopKeepsItsHandlerUntilManyRequestsWait(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, r := p.waitInHandler(t)
		p.deliver()
		_, body := readResponse(t, r)
		require.Contains(t, body, `"hello"`)
		require.Equal(t, p.fast, p.server.FastConnections() == 1)

		sendLongPoll(t, conn, time.Minute)
		require.Eventually(t, func() bool { return p.svc.Waiting() == 1 }, time.Minute, time.Millisecond)
		require.True(t, p.svc.CountAsParked(1))
		require.Eventually(t, func() bool { return p.server.Parked() == 1 }, time.Minute, time.Millisecond)
		p.deliver()
		_, body = readResponse(t, r)
		require.Contains(t, body, `"hello"`)
	})
}

func TestDisconnectCancelsAPopInItsHandler(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, _ := p.waitInHandler(t)
		require.NoError(t, conn.Close())
		require.Eventually(t, func() bool { return p.svc.Waiting() == 0 }, 30*time.Second, time.Millisecond)
	})
}

func TestStopCompletesAPopInItsHandler(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		_, r := p.waitInHandler(t)
		p.server.Leave()
		stopped := make(chan error, 1)
		go func() { stopped <- p.stop() }()
		p.svc.Close()
		res, _ := readResponse(t, r)
		require.Equal(t, http.StatusNoContent, res.StatusCode)
		require.True(t, res.Close)
		require.NoError(t, <-stopped)
	})
}

func TestAParkedPopEndsAtItsTimeout(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, r := p.dial()
		began := time.Now()
		sendLongPoll(t, conn, 400*time.Millisecond)
		require.Regexp(t, bareNoContent, readHead(t, r))
		require.GreaterOrEqual(t, time.Since(began), 400*time.Millisecond)
		sendLongPoll(t, conn, 400*time.Millisecond)
		require.True(t, strings.HasPrefix(readHead(t, r), "HTTP/1.1 204 "), "the connection goes on")
	})
}

func TestRequestPipelinedAfterAParkedPopIsServed(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, r := p.dial()
		p.park(t, conn, 1)
		_, err := io.WriteString(conn, "GET /status HTTP/1.1\r\nHost: x\r\n\r\n")
		require.NoError(t, err)
		p.deliver()
		_, body := readResponse(t, r)
		require.Contains(t, body, `"hello"`)
		res, _ := readResponse(t, r)
		require.Equal(t, http.StatusOK, res.StatusCode)
	})
}

func TestPipelinedRequestsKeepTheirOrderAcrossHijacks(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		var sent strings.Builder
		var want []string
		for i := range 600 {
			switch {
			case i%200 == 30:
				fmt.Fprintf(&sent, longPoll, 2*httpapi.ParkAfter.Milliseconds())
				want = append(want, "^$")
			case i%41 == 0:
				sent.WriteString("GET /nowhere HTTP/1.1\r\nHost: x\r\n\r\n")
				want = append(want, "no_such_route")
			default:
				fmt.Fprintf(&sent, "GET /api/v1/pop/queue/q?batch=x%d HTTP/1.1\r\nHost: x\r\n\r\n", i)
				want = append(want, fmt.Sprintf(`x%d\b`, i))
			}
		}
		conn, r := p.dial()
		go func() { _, _ = io.WriteString(conn, sent.String()) }()
		for _, pattern := range want {
			_, body := readResponse(t, r)
			require.Regexp(t, pattern, body)
		}
	})
}

func TestParkedPopReportsItsError(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, r := p.dial()
		p.park(t, conn, 1)
		p.fail()
		res, body := readResponse(t, r)
		require.Equal(t, http.StatusInternalServerError, res.StatusCode)
		require.Equal(t, `{"error":"pop failed"}`, body)
		require.Equal(t, "application/json", res.Header.Get("Content-Type"))
		require.Contains(t, p.log.String(), "request failed")
	})
}

func TestDisconnectCancelsAParkedPop(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, _ := p.dial()
		p.park(t, conn, 1)
		other, r := p.dial()
		p.park(t, other, 2)
		require.NoError(t, conn.Close())
		require.Eventually(t, func() bool {
			_, metrics := p.call(http.MethodGet, "/metrics/prometheus", "")
			return strings.Contains(metrics, "\nhttp_server_active_requests 2\n") // includes the metrics request itself
		}, 10*time.Second, 10*time.Millisecond)
		p.deliver()
		_, body := readResponse(t, r)
		require.Contains(t, body, `"hello"`, "the message is not lost on it")
	})
}

func TestStopCompletesParkedPopsAndClosesConnections(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		parked, r := p.dial()
		p.park(t, parked, 1)
		idle, ri := p.dial()
		sendLongPoll(t, idle, 300*time.Millisecond)
		readHead(t, ri)
		stopped := make(chan error, 1)
		go func() { stopped <- p.stop() }()
		_, err := ri.ReadByte()
		require.ErrorIs(t, err, io.EOF, "an idle one is closed at once")
		p.svc.Close()
		head := readHead(t, r)
		require.True(t, strings.HasPrefix(head, "HTTP/1.1 204 "), head)
		require.Contains(t, head, "Connection: close\r\n")
		_, err = r.ReadByte()
		require.ErrorIs(t, err, io.EOF)
		require.NoError(t, <-stopped)
	})
}

func TestLeaveClosesParkedConnectionsAfterTheirResponse(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		parked, r := p.dial()
		p.park(t, parked, 1)
		resting, ri := p.dial()
		sendLongPoll(t, resting, 200*time.Millisecond)
		readHead(t, ri)
		p.server.Leave()
		p.deliver()
		res, body := readResponse(t, r)
		require.Contains(t, body, `"data":"hello"`)
		require.True(t, res.Close)
		_, err := r.ReadByte()
		require.ErrorIs(t, err, io.EOF)

		p.park(t, resting, 1)
		p.deliver()
		res, body = readResponse(t, ri)
		require.Contains(t, body, `"data":"hello"`)
		require.True(t, res.Close)
	})
}

func TestAStopWaitsForPopsThatAreParkedAfterItBegan(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, r := p.dial()
		sendLongPoll(t, conn, time.Minute)
		require.Eventually(t, func() bool { return p.svc.Waiting() == 1 }, 10*time.Second, time.Millisecond)
		stopped := make(chan error, 1)
		go func() { stopped <- p.stop() }()
		select {
		case err := <-stopped:
			require.Fail(t, "the pop is not answered yet", "%v", err)
		case <-time.After(20 * httpapi.ParkAfter): // far longer than the server needs to stop
		}
		p.svc.Close()
		require.True(t, strings.HasPrefix(readHead(t, r), "HTTP/1.1 204 "))
		require.NoError(t, <-stopped)
	})
}

func TestStopClosesParkedPopsAtItsDeadline(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		conn, r := p.dial()
		p.park(t, conn, 1)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorContains(t, p.server.Stop(ctx), "drain parked pops")
		_, err := r.ReadByte()
		require.Error(t, err)
	})
}

// TestParkedPopsCostLittle does not run in parallel, because it measures the memory of the process.
// The measurement includes both ends of each connection.
func TestParkedPopsCostLittle(t *testing.T) { //nolint:paralleltest // see above
	const bound = 20 << 10
	pops := longtest.Pick(400, 2000)
	p := setupParking(t)
	before := inUse()
	conns := make([]net.Conn, pops)
	for i := range conns {
		var d net.Dialer
		conn, err := d.DialContext(t.Context(), "tcp", p.addr)
		require.NoError(t, err)
		conns[i] = conn
		_, err = fmt.Fprintf(conn, "GET /api/v1/pop/queue/q%d?wait=true&timeout=600000&consumerGroup=workers&batch=10 HTTP/1.1\r\n"+
			"Host: queen.example:6632\r\nUser-Agent: node\r\nAccept: */*\r\nAccept-Encoding: gzip, deflate\r\nConnection: keep-alive\r\n\r\n", i%10)
		require.NoError(t, err)
	}
	var each int64
	require.Eventually(t, func() bool {
		each = (inUse() - before) / int64(pops)
		return p.svc.Waiting() == pops && each <= bound
	}, 30*time.Second, 200*time.Millisecond, "%d bytes for each", each)
	t.Logf("%d bytes for each of %d parked pops", each, pops)
	p.svc.Close()
	for _, conn := range conns {
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		require.NoError(t, err)
		require.Equal(t, http.StatusNoContent, res.StatusCode)
		require.NoError(t, res.Body.Close())
		require.NoError(t, conn.Close())
	}
}

// inUse returns the bytes in use by the heap and the stacks.
func inUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // a second collection empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapInuse + m.StackInuse)
}

func TestParkedPopKeepsTheHeadersOfMiddleware(t *testing.T) {
	onBothPaths(t, func(t *testing.T, p *parking) {
		p.api.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				c.Response().Header()["Vary"] = []string{"Origin", "Authorization"}
				c.Response().Header().Set("X-Request-Id", "7")
				return next(c)
			}
		})
		for status, finish := range map[int]func(){http.StatusOK: p.deliver, http.StatusInternalServerError: p.fail} {
			conn, r := p.dial()
			p.park(t, conn, 1)
			finish()
			res, _ := readResponse(t, r)
			require.Equal(t, status, res.StatusCode)
			require.Equal(t, []string{"Origin", "Authorization"}, res.Header["Vary"])
			require.Equal(t, "7", res.Header.Get("X-Request-Id"))
			require.NoError(t, conn.Close())
			require.Eventually(t, func() bool { return p.server.Parked() == 0 }, 10*time.Second, time.Millisecond)
		}
	})
}
