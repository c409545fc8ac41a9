package hints

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
)

const (
	// FlushInterval is the minimum average time between flushes. Flushes for urgent hints have a
	// separate limit with the same interval. The limit exists because every datagram costs the
	// receiver about 50 us of CPU, regardless of its content.
	FlushInterval = 10 * time.Millisecond
	// flushBurst is the number of flushes allowed in quick succession.
	flushBurst = 3
	// flushDelay is how long the first hint of a commit waits for the others.
	flushDelay = 500 * time.Microsecond
	// flushBytes limits what one flush sends to each peer, so that a burst does not overrun the
	// receivers. The rest goes with the next flush. It amounts to about 30 datagrams, or twice that
	// if each hint needs its own.
	flushBytes = 32 << 10
	// inboxLimit is the maximum number of received payloads waiting to be decoded.
	inboxLimit = 4096
	// leaveTimeout is how long Stop waits for the leave message to reach peers.
	leaveTimeout = time.Second
)

// Deps are the dependencies of a Pool.
type Deps struct {
	ID   string // human-readable name of this process
	Role Role
	// Installation identifies the database. Processes of different installations never join.
	Installation func(ctx context.Context) (uuid.UUID, error)
	// Receive is called for each hint from a peer, one at a time. It must not block.
	Receive func(Hint)
	Log     *slog.Logger
	Meter   metric.Meter
}

// timing holds the intervals that tests override.
type timing struct {
	flush, retry, refresh time.Duration
	burst                 int
}

// Pool is this process's membership. It is safe for concurrent use.
type Pool struct {
	cfg    Config
	deps   Deps
	timing timing
	wrap   func(memberlist.Transport) memberlist.Transport // lets tests intercept network traffic

	id       string // Deps.ID, truncated to maxIDBytes
	name     string // member name, unique to this run of the process
	self     string // advertised address
	list     *memberlist.Memberlist
	stopping atomic.Bool

	meta       atomic.Pointer[nodeMeta]
	changed    func() // see Watch
	discovered chan struct{}
	tls        *tls.Config
	calls      *callListener

	members members
	addrs   peerAddrs
	lost    chan struct{}
	batch   *batch
	inbox   chan []byte
	counts  counts
	metrics *metrics
}

// New creates a pool. It binds no port until Start, and none at all if no peers are configured.
func New(cfg Config, deps Deps) (*Pool, error) {
	p := &Pool{
		cfg: cfg, deps: deps, timing: timing{FlushInterval, LookInterval, CalmInterval, flushBurst},
		id: deps.ID[:min(len(deps.ID), maxIDBytes)], batch: newBatch(batchLimit),
		inbox: make(chan []byte, inboxLimit), lost: make(chan struct{}, 1),
		changed: func() {}, discovered: make(chan struct{}),
	}
	p.meta.Store(&nodeMeta{Role: deps.Role, ID: p.id, Since: time.Now().UnixNano()})
	p.addrs.alias = make(map[netip.AddrPort]time.Time)
	// Peers remember dead members by name, so each run needs a new one (invariant mesh-identity).
	p.name = p.id + "-" + uuid.NewString()[:8]
	var err error
	if p.metrics, err = newMetrics(deps.Meter, p); err != nil {
		return nil, fmt.Errorf("create metrics of the hint pool: %w", err)
	}
	return p, nil
}

// Component returns the pool as a lifecycle component, which does nothing if the mesh is off.
func (p *Pool) Component() lifecycle.Component {
	c := lifecycle.Component{Name: "hint pool"}
	if p.cfg.On() {
		c.Start, c.Run, c.Stop = p.Start, p.Run, p.Stop
	}
	return c
}

// Start binds the port. Run discovers the peers.
func (p *Pool) Start(ctx context.Context) error {
	installation, err := p.deps.Installation(ctx)
	if err != nil {
		return fmt.Errorf("read the identity of the installation: %w", err)
	}
	label := "queen/" + installation.String()
	if p.tls, err = memberTLS(p.cfg.Secret.Reveal(), label); err != nil {
		return err
	}
	cfg, err := p.memberlistConfig(ctx, label)
	if err != nil {
		return err
	}
	if p.list, err = p.open(cfg); err != nil {
		return fmt.Errorf("open the hint pool on %s:%d (change QUEEN_MESH_BIND_ADDR or QUEEN_MESH_PORT): %w", cfg.BindAddr, cfg.BindPort, err)
	}
	p.deps.Log.InfoContext(ctx, "hint pool started", slog.String(logging.KeyMember, p.name), slog.Int(logging.KeyPort, p.cfg.Port),
		slog.String(logging.KeyAddr, p.self), slog.Int(logging.KeyPeers, len(p.cfg.peers())))
	return nil
}

// Run discovers peers, and sends and receives hints, until ctx ends.
func (p *Pool) Run(ctx context.Context) error {
	var g errgroup.Group
	for _, loop := range []func(context.Context){p.discoverLoop, p.sender, p.receiver} {
		g.Go(func() error { loop(ctx); return nil })
	}
	return g.Wait()
}

// Stop flushes once more, leaves the pool and closes the port.
func (p *Pool) Stop(ctx context.Context) error {
	p.stopping.Store(true)
	p.flush(ctx)
	timeout := leaveTimeout
	if until, ok := ctx.Deadline(); ok {
		timeout = min(timeout, max(time.Until(until), time.Millisecond))
	}
	if err := p.list.Leave(timeout); err != nil {
		// Peers will detect the departure through failed probes.
		p.deps.Log.DebugContext(ctx, "could not notify peers of the shutdown", logging.Err(err))
	}
	return p.list.Shutdown()
}

// Send queues a hint and never blocks. It drops the hint if no member uses its kind or the batch is
// full.
func (p *Pool) Send(h Hint) {
	if !p.members.want(h.Kind) {
		return
	}
	if !p.batch.add(&h) {
		p.counts.dropped[h.Kind].Add(1)
	}
}

// SendExcept is like Send, but leaves out the member at addr, which has the hint already. With mayWait,
// the hint causes at most ten flushes a second, and otherwise goes with the next one.
func (p *Pool) SendExcept(addr string, h Hint, mayWait bool) {
	h.except, h.mayWait = addr, mayWait
	p.Send(h)
}

// Deliver counts a hint that a peer has sent in a call, and passes it to Deps.Receive, which must then be
// safe for concurrent use.
func (p *Pool) Deliver(h Hint) {
	if h.Kind < kinds {
		p.counts.received[h.Kind].Add(1)
		p.deps.Receive(h)
	}
}

// sender flushes once per interval on average. After an idle period it flushes as soon as
// flushDelay has passed. Urgent hints have their own rate limit, so that push hints cannot delay
// them.
func (p *Pool) sender(ctx context.Context) {
	turns := rate.NewLimiter(rate.Every(p.timing.flush), p.timing.burst)
	urgent := rate.NewLimiter(rate.Every(p.timing.flush), p.timing.burst)
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.batch.ready:
		}
		if !p.awaitTurn(ctx, turns.Reserve(), urgent) {
			return
		}
		p.flush(ctx)
	}
}

// awaitTurn waits for the reservation, or less if an urgent hint arrives and the urgent limiter
// allows a flush. It returns false if ctx ends.
func (p *Pool) awaitTurn(ctx context.Context, turn *rate.Reservation, urgent *rate.Limiter) bool {
	limit := time.NewTimer(max(turn.Delay(), flushDelay))
	defer limit.Stop()
	for signal := p.batch.urgent; ; {
		select {
		case <-ctx.Done():
			return false
		case <-limit.C:
			return true
		case <-signal:
			if turn.Delay() > flushDelay && urgent.Allow() {
				turn.Cancel()
				limit.Reset(flushDelay)
				signal = nil
			}
		}
	}
}

// flush sends up to flushBytes of queued hints.
func (p *Pool) flush(ctx context.Context) {
	hints := p.batch.take(flushBytes, nil)
	if p.batch.len() > 0 {
		p.batch.signal()
	}
	if len(hints) == 0 {
		return
	}
	members := p.members.snapshot()
	f := flush{pool: p, hints: hints}
	for i := range members {
		f.pack(&members[i])
	}
	outcome := &p.counts.sent
	if len(members) == 0 {
		outcome = &p.counts.dropped // the last member has just left
	}
	for i := range hints {
		outcome[hints[i].Kind].Add(1)
	}
	p.metrics.flush.Record(ctx, int64(len(hints)))
}

// flush holds the state of one flush.
type flush struct {
	pool    *Pool
	encoder encoder
	hints   []Hint
}

// pack encodes the hints that a member needs and sends them.
func (f *flush) pack(to *member) {
	e := &f.encoder
	e.reset()
	for i := range f.hints {
		h := f.hints[i]
		for to.role.wants(h.Kind) && h.except != to.addr && !e.add(&h) {
			if e.records > 0 {
				f.send(to)
				e.reset()
				continue
			}
			if !h.shorten() {
				f.pool.counts.dropped[h.Kind].Add(1)
				break
			}
		}
	}
	if e.records > 0 {
		f.send(to)
	}
}

func (f *flush) send(to *member) {
	// A send error is treated like any other lost datagram.
	if f.pool.list.SendBestEffort(to.node, f.encoder.buf) == nil {
		f.pool.counts.datagrams[dirSent].Add(1)
	}
}

// accept copies a payload from memberlist's buffer into the inbox.
func (p *Pool) accept(payload []byte) {
	if len(payload) > maxDatagram {
		p.counts.datagrams[dirRejected].Add(1)
		return
	}
	select {
	case p.inbox <- slices.Clone(payload):
		p.counts.datagrams[dirReceived].Add(1)
	default:
		p.counts.datagrams[dirOverrun].Add(1)
	}
}

// receiver decodes incoming payloads and passes their hints to Deps.Receive.
func (p *Pool) receiver(ctx context.Context) {
	var hints []Hint
	for {
		select {
		case <-ctx.Done():
			return
		case payload := <-p.inbox:
			list, err := decode(payload, hints[:0])
			if err != nil {
				if !errors.Is(err, errVersion) { // other versions are expected during an upgrade
					p.deps.Log.DebugContext(ctx, "hints cannot be read", slog.Int(logging.KeyBytes, len(payload)), logging.Err(err))
				}
				p.counts.datagrams[dirRejected].Add(1)
				continue
			}
			for i := range list {
				p.Deliver(list[i])
			}
			clear(list)
			hints = list
		}
	}
}
