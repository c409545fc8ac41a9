package peers

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
)

const (
	// tick is the interval of the checks for new peers and slow calls.
	tick = 100 * time.Millisecond
	// maxRedial limits the pause before a link is opened again. The pause doubles until a link has
	// lasted for steadyLink.
	maxRedial  = 3 * time.Second
	steadyLink = 10 * time.Second
)

// ForwarderConfig holds the settings of a Forwarder.
type ForwarderConfig struct {
	On bool
	// Keys describes the broker's encryption keys. Brokers with different keys do not forward to each
	// other, because one would write or claim what the other cannot read.
	Keys string
}

// ForwarderDeps are the dependencies of a Forwarder.
type ForwarderDeps struct {
	Cluster  *Cluster
	NewFence func() int64
	Meter    metric.Meter
	Logger   *slog.Logger
}

// Forwarder keeps the links to the other brokers. It is safe for concurrent use. A nil Forwarder
// forwards and counts nothing.
type Forwarder struct {
	deps    ForwarderDeps
	cfg     ForwarderConfig
	metrics *metrics
	suffix  string // of the leases that this broker takes
	lost    func(leases []string)

	askedForHints, peerNeedsHints moment
	// These two summarize routes.
	linked    atomic.Int32
	allLinked atomic.Bool

	mu     sync.RWMutex // protects routes; taken before Link.mu
	routes map[*Member]route
}

// route is the link to a peer, or the reason why there is none.
type route struct {
	link   *Link
	reason Reason
}

// NewForwarder builds a Forwarder.
func NewForwarder(cfg ForwarderConfig, deps ForwarderDeps) *Forwarder {
	f := &Forwarder{deps: deps, cfg: cfg, suffix: suffixOf(deps.Cluster.Identity()), lost: func([]string) {}, routes: map[*Member]route{}}
	f.metrics = newMetrics(deps.Meter, f.Peers)
	return f
}

// OnLostLeases sets the function that gets the leases which the peer of a closed link may have taken, and which no
// client has received. It must not block. Call OnLostLeases before Run.
func (f *Forwarder) OnLostLeases(lost func(leases []string)) {
	if f != nil {
		f.lost = lost
	}
}

// Route returns the link to the preferred broker of a queue, or nil and the reason to serve a call here.
func (f *Forwarder) Route(tenant uuid.UUID, queue string) (*Link, Reason) {
	return f.routeOf(tenant, queue).unlessPaused()
}

func (r route) unlessPaused() (*Link, Reason) {
	if r.link != nil {
		if p := r.link.paused.Load(); p != nil && time.Now().Before(p.until) {
			return nil, p.reason
		}
	}
	return r.link, r.reason
}

func (f *Forwarder) routeOf(tenant uuid.UUID, queue string) route {
	if f == nil || !f.cfg.On {
		return route{reason: Off}
	}
	owner := f.deps.Cluster.Owner(tenant, queue)
	if owner.Self {
		return route{reason: Preferred}
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	if r, ok := f.routes[owner]; ok {
		return r
	}
	return route{reason: Unavailable}
}

// WakeAll wakes the pops that wait for the wake-up of a peer.
func (f *Forwarder) WakeAll() {
	if f == nil {
		return
	}
	for _, l := range f.links() {
		l.wakeAll()
	}
}

func (f *Forwarder) links() (links []*Link) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	for _, r := range f.routes {
		if r.link != nil {
			links = append(links, r.link)
		}
	}
	return links
}

func (f *Forwarder) setRoute(m *Member, r route) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.routes[m] = r
	f.countLinks()
}

// countLinks follows each change of routes. The caller holds f.mu.
func (f *Forwarder) countLinks() {
	n := 0
	for _, r := range f.routes {
		if r.link != nil {
			n++
		}
	}
	f.linked.Store(int32(n))
	f.allLinked.Store(n > 0 && n == len(f.routes))
}

// Peers returns the number of brokers to which this one can forward.
func (f *Forwarder) Peers() int { return int(f.linked.Load()) }

// Run keeps a link to every peer until ctx ends.
func (f *Forwarder) Run(ctx context.Context) error {
	var linked sync.WaitGroup
	defer linked.Wait()
	for running := true; running; running = lifecycle.Sleep(ctx, lifecycle.UntilTick(tick)) {
		f.mu.Lock()
		for _, m := range f.deps.Cluster.Peers() {
			if _, known := f.routes[m]; !known {
				f.routes[m] = route{reason: Unavailable}
				f.countLinks()
				linked.Go(func() { f.keepLinked(ctx, m) })
			}
		}
		f.mu.Unlock()
	}
	return nil
}

// keepLinked opens one link after another until the peer leaves.
func (f *Forwarder) keepLinked(ctx context.Context, m *Member) {
	ctx, cancel := m.WhileOwner(ctx)
	defer cancel()
	log := f.deps.Logger.With(slog.String(logging.KeyMember, m.ID), slog.String(logging.KeyAddr, m.Addr))
	for failures := 0; ctx.Err() == nil; failures++ {
		began := time.Now()
		used, err := f.useLink(ctx, m, log)
		if errors.Is(err, ErrProtocol) || ReasonOf(err) == Incompatible {
			f.setRoute(m, route{reason: Incompatible})
			log.InfoContext(ctx, "not forwarding to a broker that is older, has forwarding off or has other encryption keys")
			<-ctx.Done() // none of these changes without a restart
			break
		}
		f.setRoute(m, route{reason: Unavailable})
		level := slog.LevelDebug
		if used && ctx.Err() == nil {
			level = slog.LevelWarn
		}
		log.Log(ctx, level, "cannot forward to a broker, and serving its queues locally", logging.Err(err))
		if time.Since(began) > steadyLink {
			failures = 0
		}
		lifecycle.Sleep(ctx, lifecycle.Backoff(failures, tick, maxRedial))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.routes, m)
	f.countLinks()
}

// useLink opens a link and offers it to calls until it closes. used is false if the peer never accepted it.
func (f *Forwarder) useLink(ctx context.Context, m *Member, log *slog.Logger) (used bool, err error) {
	conn, err := f.deps.Cluster.Dial(ctx, m, protocol)
	if err != nil {
		return false, err
	}
	l := &Link{
		Addr: m.Addr, Fence: f.deps.NewFence(), suffix: suffixOf(m.Identity), stream: newStream[request, response](conn),
		calls: map[uint64]chan *response{}, pops: map[uint64]*Pop{},
	}
	closed := make(chan error, 1)
	go func() { closed <- l.run(f.lost) }()
	if _, err := l.call(ctx, &request{ID: l.ids.Add(1), Hello: &hello{l.Fence, f.cfg.Keys}}, l.stream.end); err != nil {
		l.stream.close(nil)
		return false, errors.Join(err, <-closed)
	}
	f.setRoute(m, route{link: l})
	log.InfoContext(ctx, "forwarding to a broker")
	select {
	case <-ctx.Done():
	case <-l.stream.open.Done():
	}
	awaitIdle(l.stream.open, l.busy)
	l.stream.end()
	return true, <-closed
}

// awaitIdle gives running calls silenceLimit to finish, because lost ones cost their callers more work.
func awaitIdle(ctx context.Context, busy func() bool) {
	for limit := time.Now().Add(silenceLimit); busy() && time.Now().Before(limit) && lifecycle.Sleep(ctx, tick/10); {
		continue
	}
}

// A broker that needs prompt hints says so at most once in needInterval, and gets them for needSpan.
const (
	needInterval = time.Second
	needSpan     = time.Minute
)

// moment is a time that is safe for concurrent use. The zero value is long ago.
type moment struct{ at atomic.Pointer[time.Time] }

func (m *moment) set() { m.at.Store(new(time.Now())) }

func (m *moment) within(d time.Duration) bool {
	at := m.at.Load()
	return at != nil && time.Since(*at) < d
}

// Hint sends a hint to the preferred broker of its queue, and returns that broker's address, or "" if it is
// this one. ok is false if the preferred broker does not get the hint. Hint never blocks.
func (f *Forwarder) Hint(h hints.Hint) (addr string, ok bool) {
	if h.Queue == "" {
		return "", false
	}
	r := f.routeOf(h.Tenant, h.Queue)
	if r.link != nil && r.link.stream.trySend(&request{Hint: new(h)}) {
		return r.link.Addr, true
	}
	return "", r.reason == Preferred
}

// NeedHints asks the peers for prompt hints about all queues, because this broker has consumers that no
// preferred broker serves. Call it for as long as that lasts.
func (f *Forwarder) NeedHints() {
	if f == nil || !f.cfg.On || f.askedForHints.within(needInterval) {
		return
	}
	f.askedForHints.set()
	for _, l := range f.links() {
		l.stream.trySend(&request{NeedsHints: true})
	}
}

// HintsMayWait reports whether every peer forwards all its claims, so that only the preferred broker needs
// a hint promptly.
func (f *Forwarder) HintsMayWait() bool {
	return f.allLinked.Load() && !f.peerNeedsHints.within(needSpan)
}

// suffixLength is the number of hexadecimal digits at the end of a lease id that name the broker that has
// claimed under it, because an ack names no queue. If two brokers have the same digits, some of their acks
// are declined.
const suffixLength = 4

func suffixOf(identity string) string {
	padded := strings.Repeat("0", suffixLength) + identity
	return padded[len(identity):]
}

// LeaseAt returns the id under which a pop claims over a link, or on this broker if the link is nil. id
// is a UUID.
func (f *Forwarder) LeaseAt(l *Link, id string) string {
	if f == nil || !f.cfg.On {
		return id
	}
	suffix := f.suffix
	if l != nil {
		suffix = l.suffix
	}
	return id[:len(id)-suffixLength] + suffix
}

// RouteLease is like Route, for the broker that has claimed under a lease.
func (f *Forwarder) RouteLease(id string) (*Link, Reason) {
	switch {
	case f == nil || !f.cfg.On:
		return nil, Off
	case strings.HasSuffix(id, f.suffix):
		return nil, Preferred
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	for _, r := range f.routes {
		if r.link != nil && strings.HasSuffix(id, r.link.suffix) {
			return r.unlessPaused()
		}
	}
	return nil, Ineligible
}

// Ack returns a result for each batch. It waits for them even if ctx ends.
func (l *Link) Ack(ctx context.Context, a *Ack) ([]Acked, error) {
	r, err := l.call(ctx, &request{ID: l.ids.Add(1), Ack: a}, func() {})
	if err != nil {
		return nil, err
	}
	return r.Acked, nil
}
