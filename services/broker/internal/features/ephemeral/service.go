package ephemeral

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/semaphore"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Caller is the authenticated sender of a request.
type Caller struct {
	Tenant  uuid.UUID
	Subject string
}

// Service serves ephemeral queues. Its errors are *wire.EphemeralError. It is safe for concurrent use.
type Service struct {
	*core.Core
	cfg       config.Ephemeral
	queues    *memqueue.Store
	gate      *gate
	forwarded atomic.Int64
	deletions deletions
	// declaring is held from reading a declaration until it is applied, so that an older one cannot
	// replace a newer one.
	declaring *semaphore.Weighted
	reloaded  atomic.Pointer[time.Time] // when the declarations were last read; nil if they are due

	serving context.Context // ends with Leave
	stop    context.CancelFunc
}

func newService(c *core.Core) *Service {
	cfg, others := c.Config.Ephemeral, newOutsiders(sqlcall.ForAll(c.DB.DB), c.Mesh.Pool())
	s := &Service{Core: c, cfg: cfg, gate: newGate(cfg, c.DB.DB, others, c.Logger), declaring: semaphore.NewWeighted(1)}
	c.Modes.Lead(s.gate.switches)
	s.deletions.watches = map[memqueue.Key]*deletionWatch{}
	s.serving, s.stop = context.WithCancel(context.Background())
	s.queues = memqueue.New(memqueue.Config{
		MaxBytes: cfg.MaxBytes, Defaults: inForce(cfg, Options{}), Idle: time.Duration(cfg.ImplicitIdleS) * time.Second,
		Owns: func(key memqueue.Key) bool { return s.owner(key).Self },
		Park: func() error { return s.park(ownerWaitBytes) }, Unpark: func() { s.unpark(ownerWaitBytes) },
	})
	s.observe(c.Meter("ephemeral"))
	return s
}

func (s *Service) owner(key memqueue.Key) *peers.Member {
	return s.Cluster.Owner(key.Tenant, key.Queue)
}

// Component returns the lifecycle component, which must start after the mesh and before the client
// listener.
func (s *Service) Component() lifecycle.Component {
	return lifecycle.Component{Name: "ephemeral queues", Start: s.start, Run: s.run, Stop: func(ctx context.Context) error {
		s.Cluster.Close(ctx)
		return nil
	}}
}

// start reads the stored state before this broker takes over any queue. A failure does not keep the
// broker from serving durable queues, and run tries again.
func (s *Service) start(ctx context.Context) error {
	try := func(steps ...func(context.Context) error) {
		for _, step := range steps {
			if err := s.DB.WhileAway(ctx, step); err != nil && ctx.Err() == nil {
				s.Logger.WarnContext(ctx, "the settings of ephemeral queues cannot be loaded", logging.Err(err))
			}
		}
	}
	try(s.gate.switches.Read, s.gate.readGrants, s.reload)
	s.Cluster.Handle(protocol, s.serveCall)
	s.Cluster.Join(ctx)
	try(s.gate.outsiders.announce, s.gate.outsiders.count)
	return nil
}

func (s *Service) run(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { s.queues.Run(ctx) })
	for _, loop := range []lifecycle.Loop{
		{Name: "broker announcement", Interval: announceEvery, RunOnce: s.gate.outsiders.announce, Log: s.Logger},
		{Name: "ephemeral grants", Interval: grantsInterval, RunOnce: s.gate.readGrants, Log: s.Logger},
		{Name: "ephemeral declarations", Interval: time.Second, RunOnce: s.reloadIfDue, Log: s.Logger},
	} {
		loops.Go(func() {
			lifecycle.Sleep(ctx, loop.Interval) // start has just done it
			_ = loop.Run(ctx)
		})
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.Cluster.Changed():
		}
		if wiped := s.queues.Disown(); wiped > 0 {
			s.Logger.InfoContext(ctx, "ephemeral queues moved to other brokers and were emptied", slog.Int(logging.KeyQueues, wiped))
		}
	}
}

// Leave hands the queues to the other brokers, and ends the waiting pops of this broker's clients
// with an empty response.
func (s *Service) Leave() {
	s.Cluster.Leave()
	s.stop()
}

// DeleteTenants removes the queues of some tenants from this broker.
func (s *Service) DeleteTenants(tenants map[uuid.UUID]bool) { s.queues.DeleteTenants(tenants) }

// observe registers the metrics, which are read from the queues at each collection.
func (s *Service) observe(meter metric.Meter) {
	g := meters.NewGroup(meter)
	used := g.Int("queen.ephemeral.bytes", "By", "Memory of ephemeral queues, with overhead and without retained messages.")
	retained := g.Int("queen.ephemeral.retained_bytes", "By", "Memory of acknowledged messages that are kept for new groups while there is room.")
	limit := g.Int("queen.ephemeral.limit_bytes", "By", "The value of QUEEN_EPHEMERAL_MAX_BYTES.")
	queues := g.Int("queen.ephemeral.queues", "", "Ephemeral queues on this broker: all declared ones, and the implicit ones that it owns.")
	messages := g.Total("queen.ephemeral.messages", "", "Messages of the ephemeral queues that this broker owns, by verb.")
	dropped := g.Total("queen.ephemeral.dropped", "", "Messages that ephemeral queues dropped, by cause: bounds, ttl or retry.")
	forwarded := g.Total("queen.ephemeral.forwarded", "", "Requests sent on to the broker that owns their ephemeral queue.")
	wipes := g.Total("queen.ephemeral.wipes", "", "Ephemeral queues that were emptied because they moved to another broker.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		stats := s.queues.Stats()
		o.Int(used, stats.Bytes)
		o.Int(retained, stats.RetainedBytes)
		o.Int(limit, s.cfg.MaxBytes)
		o.Int(queues, int64(stats.Queues))
		o.Int(messages, stats.Pushed, "verb", "push")
		o.Int(messages, stats.Popped, "verb", "pop")
		o.Int(messages, stats.Acked, "verb", "ack")
		o.Int(dropped, stats.Drops.Bounds, "cause", "bounds")
		o.Int(dropped, stats.Drops.TTL, "cause", "ttl")
		o.Int(dropped, stats.Drops.Retry, "cause", "retry")
		o.Int(forwarded, s.forwarded.Load())
		o.Int(wipes, stats.Wipes)
	})
}

// Depth returns the backlog of a queue, for one group if that is not empty.
func (s *Service) Depth(ctx context.Context, by Caller, queue, group string) (*memqueue.Depth, error) {
	if err := s.gate.admit(by.Tenant); err != nil {
		return nil, err
	}
	r, err := s.onOwner(ctx, &call{Caller: by, Verb: verbDepth, Queue: queue, Group: group})
	return r.Depth, err
}

// List is a page of a tenant's queues.
type List struct {
	Queues      []memqueue.Summary `json:"queues"`
	Count       int64              `json:"count"` // on all pages
	BrokerBytes int64              `json:"cellBytes"`
	Next        string             `json:"next,omitempty"`
	Partial     bool               `json:"partial,omitempty"` // a broker did not respond
}

// List returns up to limit queues whose names follow after, from all brokers or only from this one.
func (s *Service) List(ctx context.Context, by Caller, after string, limit int, onlyHere bool) (List, error) {
	if err := s.gate.admit(by.Tenant); err != nil {
		return List{}, err
	}
	c := &call{Caller: by, Verb: verbList, Queue: after, Limit: limit + 1} // one more shows whether a page follows
	results := make([]result, 1)
	if onlyHere {
		results[0].reply, results[0].err = s.execute(ctx, c)
	} else {
		results = s.everywhere(ctx, c)
	}
	list := List{Queues: []memqueue.Summary{}, Count: results[0].Page.Declared, BrokerBytes: s.queues.Stats().Bytes}
	byName := make(map[string]memqueue.Summary)
	for _, r := range results {
		list.Count += r.Page.Implicit
		list.Partial = list.Partial || r.err != nil
		for _, q := range r.Page.Queues {
			// Every broker lists a declared queue, but only its owner has the messages.
			owner := s.Cluster.Owner(by.Tenant, q.Queue)
			if _, listed := byName[q.Queue]; !listed || r.from(owner) {
				q.Owner = owner.ID
				byName[q.Queue] = q
			}
		}
	}
	names := slices.Sorted(maps.Keys(byName))
	if len(names) > limit {
		names, list.Next = names[:limit], names[limit-1]
	}
	for _, name := range names {
		list.Queues = append(list.Queues, byName[name])
	}
	return list, nil
}

// ListAllowed is List for the queues of a list. It reads all pages to count them.
func (s *Service) ListAllowed(ctx context.Context, by Caller, allowed *entry.QueueList, after string, limit int, onlyHere bool) (List, error) {
	if allowed == nil {
		return s.List(ctx, by, after, limit, onlyHere)
	}
	list := List{Queues: []memqueue.Summary{}}
	for from, more := "", true; more; more = from != "" {
		page, err := s.List(ctx, by, from, memqueue.MaxEphemeralItems, onlyHere)
		if err != nil {
			return List{}, err
		}
		from, list.BrokerBytes, list.Partial = page.Next, page.BrokerBytes, list.Partial || page.Partial
		for _, q := range page.Queues {
			if !allowed.Has(q.Queue) {
				continue
			}
			switch list.Count++; {
			case q.Queue <= after:
			case len(list.Queues) < limit:
				list.Queues = append(list.Queues, q)
			default:
				list.Next = list.Queues[limit-1].Queue
			}
		}
	}
	return list, nil
}

// Status describes the ephemeral queues of this broker, for operators.
type Status struct {
	Enabled        bool   `json:"ephemeralEnabled"`
	BrokerBytes    int64  `json:"cellBytes"`
	RetainedBytes  int64  `json:"retainedBytes"`
	BrokerMaxBytes int64  `json:"cellMaxBytes"`
	Queues         int    `json:"queues"`
	GrantedTenants int    `json:"grantedTenants"`
	RequireGrant   bool   `json:"requireGrant"`
	Epoch          string `json:"epoch"`
}

// Status returns the current state without a call to the database or a peer.
func (s *Service) Status() Status {
	stats := s.queues.Stats()
	return Status{
		Enabled: s.gate.enabled(), BrokerBytes: stats.Bytes, RetainedBytes: stats.RetainedBytes, BrokerMaxBytes: s.cfg.MaxBytes, Queues: stats.Queues,
		GrantedTenants: len(*s.gate.grants.Load()), RequireGrant: s.cfg.RequireGrant, Epoch: s.queues.Epoch(),
	}
}

// Switch turns ephemeral queues on or off on all brokers, or returns entry.ErrNotStored.
func (s *Service) Switch(ctx context.Context, on bool) error {
	if !s.gate.switches.Change(ctx, map[store.Flag]bool{FlagEphemeral: on}) {
		return entry.ErrNotStored
	}
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	s.everywhere(ctx, &call{Verb: verbSwitched}) // a broker that misses it reads the switch within a second
	return nil
}
