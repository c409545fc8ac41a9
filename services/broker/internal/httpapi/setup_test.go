package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/features/findings"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/features/streams"
	"github.com/queenmq/queen/services/broker/internal/features/tenants"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/features/waits"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/broker/internal/transact"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// fakes stand in for the engines. A test may replace each function; the defaults return
// recognisable values.
type fakes struct {
	push      func(ctx context.Context, items []wire.PushItem) ([]wire.PushResult, error)
	pop       func(ctx context.Context, req deliver.Request) ([]byte, error)
	ack       func(req wire.AckRequest) []wire.AckResult
	ackErr    error // fails the whole ack request
	extend    func(lease string, seconds int) (wire.ExtendResult, error)
	run       func(req wire.TxRequest) (wire.TxResponse, error)
	configure func(queue string, options json.RawMessage, merge bool) (json.RawMessage, error)
	queues    func(verb, queue string) (json.RawMessage, error)
	dlq       func(f store.DLQFilter) (json.RawMessage, error)
	ping      func(ctx context.Context) error
	replies   *deliver.BufferPool

	mu      sync.Mutex // protects changed
	changed []string
}

func newFakes() *fakes {
	return &fakes{
		push: func(_ context.Context, items []wire.PushItem) ([]wire.PushResult, error) {
			var rs []wire.PushResult
			for i, it := range items {
				rs = append(rs, wire.PushResult{Index: i, TransactionID: it.TransactionID, QueueName: it.Queue, Status: wire.StatusQueued})
			}
			return rs, nil
		},
		pop: func(context.Context, deliver.Request) ([]byte, error) { return nil, nil },
		ack: func(req wire.AckRequest) []wire.AckResult {
			var rs []wire.AckResult
			for i, it := range req.Items {
				rs = append(rs, wire.AckResult{Index: i, TransactionID: it.TransactionID, Success: true})
			}
			return rs
		},
		extend: func(lease string, _ int) (wire.ExtendResult, error) { return wire.ExtendResult{LeaseID: lease}, nil },
		run: func(wire.TxRequest) (wire.TxResponse, error) {
			return wire.TxResponse{TransactionID: "tx", Success: true}, nil
		},
		configure: func(queue string, _ json.RawMessage, _ bool) (json.RawMessage, error) {
			return json.RawMessage(`{"configured":true,"queue":"` + queue + `"}`), nil
		},
		queues: func(verb, queue string) (json.RawMessage, error) {
			return json.Marshal(map[string]string{"verb": verb, "queue": queue})
		},
		dlq: func(store.DLQFilter) (json.RawMessage, error) {
			return json.RawMessage(`{"messages":[],"pagination":{"limit":100,"offset":0},"total":0}`), nil
		},
		ping: func(context.Context) error { return nil },
	}
}

type (
	pushFake struct{ *fakes }
	popFake  struct{ *fakes }
	ackFake  struct {
		*fakes
		core.Acker // for the methods that no test here calls
	}
	txFake    struct{ *fakes }
	storeFake struct {
		*fakes
		admin.Queues
	}
	// deadLettersFake implements only the listing.
	deadLettersFake struct {
		*fakes
		admin.DeadLetterLists
	}
	dbFake struct{ *fakes }
)

func (f pushFake) Push(ctx context.Context, _ uuid.UUID, _ string, items []wire.PushItem, _ ...wire.Delay) ([]wire.PushResult, error) {
	return f.push(ctx, items)
}
func (f popFake) Begin(ctx context.Context, req deliver.Request) (*deliver.Result, *deliver.Parked, error) {
	body, err := f.pop(ctx, req)
	if body == nil {
		return nil, nil, err
	}
	return &deliver.Result{PopHeader: wire.PopHeader{PartitionsClaimed: 1}, Buffer: f.replies.Charge(body, new(f.replies.Budget().Reservation()))}, nil, err
}
func (f ackFake) Ack(_ context.Context, _ uuid.UUID, req wire.AckRequest) ([]wire.AckResult, error) {
	return f.ack(req), f.ackErr
}
func (f ackFake) Extend(_ context.Context, _ uuid.UUID, lease string, seconds int, _ settle.CursorCheck) (wire.ExtendResult, error) {
	return f.extend(lease, seconds)
}
func (f txFake) Run(_ context.Context, _ uuid.UUID, _ string, req wire.TxRequest) (wire.TxResponse, error) {
	return f.run(req)
}
func (f storeFake) Configure(_ context.Context, _ uuid.UUID, queue string, options json.RawMessage, merge bool) (json.RawMessage, error) {
	return f.configure(queue, options, merge)
}
func (f storeFake) DeleteQueue(_ context.Context, _ uuid.UUID, queue string) (json.RawMessage, error) {
	return f.queues("delete", queue)
}
func (f storeFake) ListQueues(context.Context, sqlcall.Scope, reports.QueueList) (json.RawMessage, error) {
	return f.queues("list", "")
}
func (f storeFake) GetQueue(_ context.Context, _ uuid.UUID, queue string) (json.RawMessage, error) {
	return f.queues("get", queue)
}
func (f deadLettersFake) DLQMessages(_ context.Context, filter store.DLQFilter) (json.RawMessage, error) {
	return f.dlq(filter)
}
func (f dbFake) Health(ctx context.Context) error { return f.ping(ctx) }
func (f dbFake) Stat() pgdb.Stat                  { return pgdb.Stat{Size: 7, Idle: 3} }

// storedFlags keeps flags in memory, for one request at a time.
type storedFlags map[store.Flag]bool

func (f storedFlags) Flags(context.Context, ...store.Flag) (map[store.Flag]bool, error) {
	return maps.Clone(f), nil
}

func (f storedFlags) SetFlags(_ context.Context, flags map[store.Flag]bool) error {
	maps.Copy(f, flags)
	return nil
}

func (f *fakes) QueueChanged(_ uuid.UUID, queue string, deleted bool) {
	if deleted {
		queue += " deleted"
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changed = append(f.changed, queue)
}

func (f *fakes) FlagsChanged() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changed = append(f.changed, "flags")
}

func (f *fakes) notified(_ uuid.UUID, queue, partition string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changed = append(f.changed, "notify "+queue+"/"+partition)
}

// bundle is an API over fakes that listens on a free port.
type bundle struct {
	*fakes
	t      testing.TB
	log    *logtest.Recorder
	addr   string
	client *http.Client
	modes  *limits.Modes
	api    *httpapi.API
	server *listener.Server
	fast   bool         // dial moves new connections to the fast path
	stop   func() error // stops the server and returns its error
}

// parts is what an API is built from. A test may replace any of them.
type parts struct {
	httpapi.Deps
	limits.MemoryConfig
	http     httpapi.Config
	auth     auth.Config
	tls      *listener.TLSConfig
	messages core.Messages
	admin    admin.Deps
	admit    func(context.Context) (release func(), err error)

	adminRoutes admin.Routes
	browse      browse.Routes
	kv          kv.Routes
	reports     reports.Routes
	timers      timers.Routes
}

func (b *bundle) defaultParts(log *slog.Logger) *parts {
	tel, err := telemetry.New(b.t.Context(), telemetry.Config{})
	require.NoError(b.t, err)
	b.t.Cleanup(func() { require.NoError(b.t, tel.Shutdown(context.WithoutCancel(b.t.Context()))) })
	return &parts{
		Deps:         httpapi.Deps{Log: log, Meter: tel.Meters.Meter(""), Tracers: tel.Tracers, Propagator: tel.Propagator},
		MemoryConfig: limits.MemoryConfig{MaxBodyBytes: 1 << 20, MaxInflightBytes: 4 << 20, MaxWaiting: 4096},
		http:         httpapi.Config{Addr: "127.0.0.1:0", FastPath: true, PopDefaults: wire.PopDefaults{Timeout: 30e9, SubMode: wire.ModeAll}},
		messages:     core.Messages{Pushes: pushFake{b.fakes}, Pops: popFake{b.fakes}, Acks: ackFake{fakes: b.fakes}},
		admin:        admin.Deps{Queues: storeFake{fakes: b.fakes}, Modes: b.modes, Announcer: b.fakes, Logger: log},
		admit:        func(context.Context) (func(), error) { return func() {}, nil },
		adminRoutes: admin.Routes{
			DeadLetters: deadLettersFake{fakes: b.fakes}, Health: dbFake{b.fakes}.Health, Notify: b.notified,
			Modes: b.modes, MeshStats: func() any { return map[string]string{"some": "stats"} },
		},
		reports: reports.Routes{
			Queues: storeFake{fakes: b.fakes}, Pool: dbFake{b.fakes}, Prometheus: tel.Handler(log), Version: "1.2.3", Sink: brokertest.Defaults(config.Sink{}),
		},
	}
}

// register adds the routes of all features.
func (p *parts) register(api *httpapi.API, f *fakes) {
	p.admin.Slots = p.Gate.Slots
	p.adminRoutes.Admin = admin.New(p.admin)
	p.adminRoutes.API, p.browse.API, p.kv.API, p.reports.API, p.timers.API = api, api, api, api, api
	for _, routes := range []interface{ Register() }{
		&p.adminRoutes, &p.browse, &p.kv, &p.reports, &p.timers, &transact.Routes{API: api, Transactions: txFake{f}},
		&ephemeral.Routes{API: api}, &findings.Routes{API: api}, &sqs.Routes{API: api}, &streams.Routes{API: api}, &tenants.Routes{API: api}, &webhooks.Routes{API: api},
		&waits.Routes{API: api},
	} {
		routes.Register()
	}
}

func setup(t testing.TB, adjust ...func(*parts)) *bundle {
	t.Helper()
	log, lines := logtest.NewRecorder()
	b := &bundle{fakes: newFakes(), t: t, log: lines, client: &http.Client{Transport: &http.Transport{}}}
	b.modes = limits.NewModes(limits.ModesDeps{Store: storedFlags{}, Meter: noop.Meter{}, Logger: log})
	p := b.defaultParts(log)
	for _, fn := range adjust {
		fn(p)
	}
	p.Gate = &entry.Gate{Memory: limits.NewMemory(p.MemoryConfig, p.Replies.Budget()), TenantsConnect: p.auth.TenantClaim != "", Connected: func() bool { return true }}
	if p.auth.Enabled {
		p.Gate.Audit = log
	}
	p.Gate.Slots, p.Messages, p.PopMaintenance = entry.NewSlots(p.admit), &p.messages, b.modes.PopMaintenance
	b.replies = p.Replies
	var err error
	p.Auth, err = auth.New(p.auth, log)
	require.NoError(t, err)
	b.api = httpapi.New(p.http, p.Deps)
	p.register(b.api, b.fakes)
	if b.server = b.api.Server; p.tls != nil {
		require.NoError(t, b.server.UseTLS(*p.tls))
	}
	require.NoError(t, b.server.Start(t.Context()))
	b.addr = b.server.Addr()

	g := lifecycle.NewGroup(lifecycle.Config{}, log)
	g.Add(lifecycle.Component{Name: "server", Run: b.server.Run, Stop: b.server.Stop})
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	b.stop = sync.OnceValue(func() error {
		b.client.CloseIdleConnections()
		cancel()
		return <-done
	})
	t.Cleanup(func() { require.NoError(t, b.stop()) })
	return b
}

// call sends one request with the path exactly as given.
func (b *bundle) call(method, path, body string) (*http.Response, string) {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), method, "http://"+b.addr+path, strings.NewReader(body))
	require.NoError(b.t, err)
	res, err := b.client.Do(req)
	require.NoError(b.t, err)
	defer func() { _ = res.Body.Close() }()
	got, err := io.ReadAll(res.Body)
	require.NoError(b.t, err)
	return res, string(got)
}

// want sends a request and checks the status and the JSON body of the response.
func (b *bundle) want(method, path, body string, status int, response string) {
	b.t.Helper()
	res, got := b.call(method, path, body)
	require.Equal(b.t, status, res.StatusCode, "%s %s: %s", method, path, got)
	require.Equal(b.t, response, got, "%s %s", method, path)
	require.Equal(b.t, "application/json", res.Header.Get("Content-Type"), "%s %s", method, path)
}

// members sends a request and returns the members of the response.
func (b *bundle) members(method, path, body string, status int) map[string]any {
	b.t.Helper()
	res, got := b.call(method, path, body)
	require.Equal(b.t, status, res.StatusCode, "%s %s: %s", method, path, got)
	require.Equal(b.t, "application/json", res.Header.Get("Content-Type"))
	var members map[string]any
	require.NoError(b.t, json.Unmarshal([]byte(got), &members), got)
	return members
}

// dial opens a connection for raw requests.
func (b *bundle) dial() (net.Conn, *bufio.Reader) {
	b.t.Helper()
	var d net.Dialer
	conn, err := d.DialContext(b.t.Context(), "tcp", b.addr)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = conn.Close() })
	r := bufio.NewReader(conn)
	for i := 0; b.fast && i < fastpath.Streak; i++ {
		_, err := io.WriteString(conn, "GET /api/v1/pop HTTP/1.1\r\nHost: x\r\n\r\n") // rejected before it reaches the engine
		require.NoError(b.t, err)
		readResponse(b.t, r)
	}
	return conn, r
}

// readHead reads the raw status line and headers.
func readHead(t *testing.T, r *bufio.Reader) string {
	t.Helper()
	var head strings.Builder
	for {
		line, err := r.ReadString('\n')
		require.NoError(t, err)
		if line == "\r\n" {
			return head.String()
		}
		head.WriteString(line)
	}
}
