package peers

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/dgryski/go-rendezvous"
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// joinTimeout bounds the wait of a starting broker for peers that do not respond.
const joinTimeout = 3 * time.Second

// ClusterConfig describes this broker.
type ClusterConfig struct {
	ID       string // shown as the owner of a queue
	Identity string // see hints.Owner
}

// Member is a broker that owns queues.
type Member struct {
	hints.Owner
	present context.Context // ends when it stops being an owner
	leave   context.CancelFunc
}

// WhileOwner returns a context that also ends when the member stops being an owner.
func (m *Member) WhileOwner(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(m.present, cancel)
	return ctx, func() { stop(); cancel() }
}

// view is an immutable set of owners. It is never empty.
type view struct {
	members map[string]*Member // by identity
	hash    *rendezvous.Rendezvous
	only    *Member // set if there is one member, to skip the hash
}

// Cluster is this broker's view of the owners. It is safe for concurrent use.
type Cluster struct {
	cfg     ClusterConfig
	pool    *hints.Pool // nil without a mesh
	log     *slog.Logger
	changed chan struct{}

	mu   sync.Mutex // serializes changes of view; taken after the lock of memberlist
	view atomic.Pointer[view]

	handlers  http.ServeMux
	protocols map[string]func(*http.Server, *tls.Conn, http.Handler)
	incoming  *limits.Budget // for the requests of peers
	transport *http.Transport
	server    *http.Server
	serving   sync.WaitGroup
}

// NewCluster returns a cluster in which this broker owns every queue until it learns of others. pool is nil
// if the mesh is off.
func NewCluster(cfg ClusterConfig, pool *hints.Pool, log *slog.Logger) *Cluster {
	cfg.Identity = strconv.FormatUint(xxhash.Sum64String(cfg.Identity), 16) // the metadata of a member must be short
	c := &Cluster{cfg: cfg, pool: pool, log: log, changed: make(chan struct{}, 1), incoming: limits.NewBudget(incomingBytes)}
	c.protocols = map[string]func(*http.Server, *tls.Conn, http.Handler){}
	c.view.Store(&view{})
	c.setOwners(nil)
	if pool != nil {
		pool.Watch(c.refresh)
	}
	return c
}

func (c *Cluster) refresh() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setOwners(c.pool.Owners())
}

func (c *Cluster) setOwners(owners []hints.Owner) {
	if len(owners) == 0 {
		owners = []hints.Owner{{Identity: c.cfg.Identity, ID: c.cfg.ID, Self: true}}
	}
	// A killed broker stays a member for a while, so its next run replaces it by its identity.
	latest := make(map[string]hints.Owner, len(owners))
	for _, o := range owners {
		if other, ok := latest[o.Identity]; !ok || o.Since > other.Since {
			latest[o.Identity] = o
		}
	}
	old, next := c.view.Load(), &view{members: make(map[string]*Member, len(latest))}
	var identities []string
	differs := len(latest) != len(old.members)
	for identity, o := range latest {
		m := old.members[identity]
		if m == nil || m.Owner != o {
			m, differs = &Member{Owner: o}, true
			m.present, m.leave = context.WithCancel(context.Background())
		}
		next.members[identity], identities = m, append(identities, identity)
	}
	if !differs {
		return
	}
	next.hash = rendezvous.New(identities, xxhash.Sum64String)
	if len(identities) == 1 {
		next.only = next.members[identities[0]]
	}
	c.view.Store(next)
	for identity, m := range old.members {
		if next.members[identity] != m {
			m.leave()
		}
	}
	wakeup.Send(c.changed)
}

// Identity returns the Identity of this broker as a Member, which is a hexadecimal number.
func (c *Cluster) Identity() string { return c.cfg.Identity }

// Changed signals that queues may have moved.
func (c *Cluster) Changed() <-chan struct{} { return c.changed }

// Owner returns the owner of a queue. Brokers of all versions must compute the same one.
func (c *Cluster) Owner(tenant uuid.UUID, queue string) *Member {
	v := c.view.Load()
	if v.only != nil {
		return v.only
	}
	return v.members[v.hash.Lookup(string(tenant[:])+queue)]
}

// Peers returns the owners other than this broker.
func (c *Cluster) Peers() (peers []*Member) {
	for _, m := range c.view.Load().members {
		if !m.Self {
			peers = append(peers, m)
		}
	}
	return peers
}

// Join starts to serve calls and takes over this broker's share of the queues. It first waits until
// the mesh has tried its peers, because a broker that believes it is alone would accept messages for
// the queues of others. Call it after the mesh has started, and Close afterwards.
func (c *Cluster) Join(ctx context.Context) {
	if c.pool == nil {
		return
	}
	c.serve()
	select {
	case <-c.pool.Discovered():
	case <-time.After(joinTimeout):
	case <-ctx.Done():
		return
	}
	c.pool.Offer(c.cfg.Identity)
}

// Leave hands this broker's queues to the others. It may be called without Join.
func (c *Cluster) Leave() {
	if c.server != nil {
		c.pool.Offer("")
	}
}
