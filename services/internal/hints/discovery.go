package hints

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

const (
	// LookInterval is the interval of peer discovery while a peer is missing.
	LookInterval = 3 * time.Second
	// CalmInterval is the interval of peer discovery while all peers are members. Losing a peer
	// triggers discovery immediately.
	CalmInterval = 15 * time.Second
	// aliasMemory is how long discovery skips an address that accepted a join but is not the
	// address of any member. It belongs to this process or to a peer behind NAT.
	aliasMemory = 30 * time.Second
	// joins is the maximum number of concurrent join attempts.
	joins = 4
)

// peerAddr is one resolved address of a configured peer.
type peerAddr struct {
	peer peer
	addr netip.AddrPort // zero when the name could not be resolved
}

// peerAddrs holds the result of the last discovery.
type peerAddrs struct {
	mu    sync.Mutex // protects list and alias
	list  []peerAddr
	alias map[netip.AddrPort]time.Time // time until which discovery skips the address
}

// discoverLoop runs discovery periodically and whenever a peer is lost, which heals a split pool.
func (p *Pool) discoverLoop(ctx context.Context) {
	discovered := sync.OnceFunc(func() { close(p.discovered) })
	for ctx.Err() == nil {
		pause := p.timing.retry
		if p.discover(ctx) {
			pause = p.timing.refresh
		}
		discovered()
		t := time.NewTimer(lifecycle.Backoff(0, pause, pause))
		select {
		case <-p.lost:
			p.forgetAliases()
		case <-t.C:
		case <-ctx.Done():
		}
		t.Stop()
	}
}

// discover resolves the peers and joins those that are not members. It reports whether all of them
// were members already.
func (p *Pool) discover(ctx context.Context) (complete bool) {
	found := p.resolve(ctx)
	p.addrs.mu.Lock()
	p.addrs.list = found
	p.addrs.mu.Unlock()

	complete = true
	var g errgroup.Group
	g.SetLimit(joins)
	for _, f := range found {
		if !f.addr.IsValid() {
			complete = false
			continue
		}
		if p.isConnected(f.addr) {
			continue
		}
		complete = false
		g.Go(func() error { return p.join(f.addr) })
	}
	if err := g.Wait(); err != nil {
		return false
	}
	return complete
}

func (p *Pool) resolve(ctx context.Context) []peerAddr {
	var found []peerAddr
	seen := make(map[netip.AddrPort]bool)
	for _, q := range p.cfg.peers() {
		addrs, err := lookupAll(ctx, q.host)
		if err != nil || len(addrs) == 0 {
			found = append(found, peerAddr{peer: q})
			continue
		}
		for _, a := range addrs {
			at := netip.AddrPortFrom(a, uint16(q.port)) //nolint:gosec // ports were checked
			if !seen[at] {
				seen[at] = true
				found = append(found, peerAddr{q, at})
			}
		}
	}
	return found
}

// missingPeers counts the addresses of the last discovery that are not connected.
func (p *Pool) missingPeers() (n int64) {
	for _, peer := range p.Stats().Peers {
		if peer.IP != "" && !peer.Connected {
			n++
		}
	}
	return n
}

// isConnected reports whether the address is a member or a known alias, and so needs no join.
func (p *Pool) isConnected(at netip.AddrPort) bool {
	if p.isMember(at) {
		return true
	}
	p.addrs.mu.Lock()
	defer p.addrs.mu.Unlock()
	return time.Now().Before(p.addrs.alias[at])
}

// isMember reports whether the address belongs to a live member or to this process.
func (p *Pool) isMember(at netip.AddrPort) bool {
	text := at.String()
	if text == p.self {
		return true
	}
	for _, m := range p.members.snapshot() {
		if m.addr == text {
			return true
		}
	}
	return false
}

// join exchanges membership state with an address.
func (p *Pool) join(at netip.AddrPort) error {
	if p.stopping.Load() {
		return nil
	}
	if _, err := p.list.Join([]string{at.String()}); err != nil {
		return err // unreachable or from another pool; memberlist has logged it
	}
	if !p.isMember(at) {
		p.addrs.mu.Lock()
		p.addrs.alias[at] = time.Now().Add(aliasMemory)
		p.addrs.mu.Unlock()
	}
	return nil
}

func (p *Pool) forgetAliases() {
	p.addrs.mu.Lock()
	defer p.addrs.mu.Unlock()
	clear(p.addrs.alias)
}
