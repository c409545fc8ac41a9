package hints

import (
	"sync"
	"time"
)

// Owner is a member that holds ephemeral queues and serves calls for them.
type Owner struct {
	// Identity determines which queues the member owns. It stays the same across restarts.
	Identity string
	Since    int64  // when the process started, in Unix nanoseconds
	ID       string // see Deps.ID
	Addr     string // host and port for calls
	Self     bool
}

// Owners returns the live members that offer to own queues, including this process.
func (p *Pool) Owners() []Owner {
	var owners []Owner
	if meta := p.meta.Load(); meta.Owner != "" {
		owners = append(owners, Owner{Identity: meta.Owner, Since: meta.Since, ID: meta.ID, Self: true})
	}
	for _, m := range p.members.snapshot() {
		// A member at this process's own address is an earlier run of it.
		if m.meta.Owner != "" && m.role == Broker && !m.replaced && m.addr != p.self {
			owners = append(owners, Owner{Identity: m.meta.Owner, Since: m.meta.Since, ID: m.meta.ID, Addr: m.addr})
		}
	}
	return owners
}

// Watch sets a function that is called whenever Owners may have changed. It must not block or call
// Offer. Call Watch before Start.
func (p *Pool) Watch(changed func()) { p.changed = changed }

// Discovered returns a channel that is closed once Run has tried to join every configured peer.
func (p *Pool) Discovered() <-chan struct{} { return p.discovered }

// Offer makes this process an owner, or withdraws it if identity is empty. Gossip would take a while,
// during which two members would own one queue, so Offer tells every reachable broker before it
// returns. Call it between Start and Stop.
func (p *Pool) Offer(identity string) {
	meta := *p.meta.Load()
	meta.Owner = identity
	p.meta.Store(&meta)
	p.changed()
	_ = p.list.UpdateNode(time.Nanosecond) // the error says that the gossip has not finished
	var exchanges sync.WaitGroup
	for m := range withRole(p.members.snapshot(), Broker) {
		exchanges.Go(func() { _, _ = p.list.Join([]string{m.addr}) }) // a peer that misses it learns by gossip
	}
	exchanges.Wait()
}
