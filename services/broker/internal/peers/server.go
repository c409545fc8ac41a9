package peers

import (
	"context"
	"crypto/tls"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
)

const (
	// While a call has been running for slowCall, the database must respond to a ping within pingTimeout.
	// With a tick, they add up to silenceLimit.
	slowCall    = 400 * time.Millisecond
	pingTimeout = 1500 * time.Millisecond
	// waitingShare is the part of Engine.Memory that the waiting pops of all peers may hold. They hold it
	// for long, so it is half of the reserve for small requests, which delays no large request.
	waitingShare = 16
)

// Origin is the link over which a push has arrived.
type Origin struct {
	Fence  int64
	Closed <-chan struct{}
}

// ServedPop is the state of a peer's pop on the preferred broker. Its methods are called one at a time.
type ServedPop interface {
	// Claim either returns the reason for a rejection or calls respond, which reports whether the result
	// was sent.
	Claim(ctx context.Context, c *Claim, respond func(*Claimed) bool) Reason
	// Wait follows a result with Waits, and each call of woken. It reports whether to claim again now.
	// Otherwise woken is called later.
	Wait(woken bool) (due bool)
	Close()
}

// Engine is what serves the calls of peers. It never forwards them again.
type Engine struct {
	// Push returns a result for each message, or the reason for a rejection.
	Push func(ctx context.Context, from Origin, p *Push) ([]Pushed, Reason)
	Pop  func(woken func()) ServedPop
	// Ack returns a result for each batch, or the reason for a rejection.
	Ack  func(ctx context.Context, a *Ack) ([]Acked, Reason)
	Hint func(hints.Hint)
	// Memory is the budget for request bodies, which the calls of peers share with the broker's clients.
	Memory *limits.Budget
	// Ready returns an error while the broker accepts no requests. Ping makes a round trip to the database.
	Ready  func() error
	Ping   func(ctx context.Context) error
	Tracer trace.Tracer
}

// Server serves the links that peers open.
type Server struct {
	forwarder *Forwarder
	engine    Engine
	waiting   *limits.Budget // see waitingShare

	mu    sync.Mutex               // protects links
	links map[*servedLink]struct{} // nil once the server has stopped
}

// Serve registers a Server with the cluster. Call it before the broker joins.
func (f *Forwarder) Serve(engine Engine) *Server {
	s := &Server{forwarder: f, engine: engine, waiting: limits.NewBudget(engine.Memory.Size() / waitingShare), links: map[*servedLink]struct{}{}}
	f.deps.Cluster.HandleConn(protocol, s.serve)
	return s
}

func (s *Server) serve(conn *tls.Conn) {
	l := &servedLink{Server: s, stream: newStream[response, request](conn), running: map[*request]time.Time{}, pops: map[uint64]*servedPop{}}
	s.mu.Lock()
	if s.links == nil {
		s.mu.Unlock()
		return
	}
	s.links[l] = struct{}{}
	s.mu.Unlock()
	l.run()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.links, l)
}

func (s *Server) all() []*servedLink {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.links))
}

// runningFor reports whether a call on an open link is at least that old.
func (s *Server) runningFor(age time.Duration) bool {
	return slices.ContainsFunc(s.all(), func(l *servedLink) bool { return l.stream.open.Err() == nil && l.runningFor(age) })
}

// Run closes the links when the database does not respond, because the peers may still reach it. When
// ctx ends, it lets the running calls finish.
func (s *Server) Run(ctx context.Context) error {
	for lifecycle.Sleep(ctx, lifecycle.UntilTick(tick)) {
		if !s.runningFor(slowCall) {
			continue
		}
		if err := s.ping(ctx); err != nil && ctx.Err() == nil {
			s.forwarder.deps.Logger.WarnContext(ctx, "not serving other brokers until the database responds", logging.Err(err))
			for _, l := range s.all() {
				l.stream.close(err)
			}
		}
	}
	awaitIdle(context.WithoutCancel(ctx), func() bool { return s.runningFor(0) })
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.links {
		l.stream.end()
	}
	s.links = nil
	return nil
}

func (s *Server) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, pingTimeout, pgdb.ErrAbandoned)
	defer cancel()
	return s.engine.Ping(ctx)
}
