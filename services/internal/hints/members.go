package hints

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/queenmq/queen/services/internal/logging"
)

// departedFor is how long Names includes a member that has left or failed, because its sessions in the database end later.
const departedFor = 10 * time.Second

// member is another process in the pool. node is a copy, because memberlist mutates the original.
type member struct {
	node *memberlist.Node
	addr string
	role Role
	meta nodeMeta
	// replaced is set once a later run of a process has appeared at its address. memberlist takes
	// seconds to notice that such a member is dead.
	replaced bool
}

// members is the set of live peers. Readers use a snapshot and take no lock.
type members struct {
	mu     sync.Mutex // protects byName, leftAt and writes to list and wanted; taken after memberlist's lock
	byName map[string]member
	leftAt map[string]time.Time // by name, for at least departedFor
	list   atomic.Pointer[[]member]
	wanted atomic.Uint32 // bit set of the kinds that at least one member uses
}

func (m *members) snapshot() []member {
	if list := m.list.Load(); list != nil {
		return *list
	}
	return nil
}

// set adds or replaces a member, or removes it if to is nil. It reports whether the member existed.
func (m *members) set(name string, to *member) (known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byName == nil {
		m.byName, m.leftAt = make(map[string]member), make(map[string]time.Time)
	}
	old, known := m.byName[name]
	if delete(m.byName, name); to != nil {
		to.replaced = old.replaced
		m.markReplaced(to)
		m.byName[name] = *to
	} else if known {
		m.leftAt[name] = time.Now()
	}
	maps.DeleteFunc(m.leftAt, func(_ string, at time.Time) bool { return time.Since(at) > departedFor })
	list := make([]member, 0, len(m.byName))
	var wanted uint32
	for _, other := range m.byName {
		list = append(list, other)
		for k := Pushed; k < kinds; k++ {
			if other.role.wants(k) {
				wanted |= 1 << k
			}
		}
	}
	m.wanted.Store(wanted) // store first, so that Send accepts hints for any visible member
	m.list.Store(&list)
	return known
}

// markReplaced compares a member with the others at its address. The caller holds m.mu.
func (m *members) markReplaced(next *member) {
	for name, other := range m.byName {
		switch {
		case other.addr != next.addr:
		case other.meta.Since > next.meta.Since:
			next.replaced = true
		default:
			other.replaced = true
			m.byName[name] = other
		}
	}
}

func (m *members) want(k Kind) bool { return m.wanted.Load()&(1<<k) != 0 }

// joined and left run under memberlist's lock, so they must not call memberlist.
func (p *Pool) joined(n *memberlist.Node) {
	if n.Name == p.name {
		return
	}
	node := *n
	node.Addr, node.Meta = slices.Clone(n.Addr), slices.Clone(n.Meta)
	var meta nodeMeta
	_ = json.Unmarshal(node.Meta, &meta) // a member without a role receives all kinds
	defer p.changed()
	if !p.members.set(node.Name, &member{node: &node, addr: addressOf(&node), role: meta.Role, meta: meta}) {
		p.deps.Log.LogAttrs(context.Background(), slog.LevelInfo, "peer joined the hint pool", slog.String(logging.KeyMember, node.Name),
			slog.String(logging.KeyAddr, addressOf(&node)), slog.String(logging.KeyRole, string(meta.Role)))
	}
}

func (p *Pool) left(n *memberlist.Node) {
	if n.Name == p.name || !p.members.set(n.Name, nil) {
		return
	}
	p.changed()
	// memberlist does not distinguish a peer that left from one that timed out.
	p.deps.Log.LogAttrs(context.Background(), slog.LevelInfo, "peer left the hint pool", slog.String(logging.KeyMember, n.Name),
		slog.String(logging.KeyAddr, addressOf(n)))
	select {
	case p.lost <- struct{}{}: // trigger discovery
	default:
	}
}

// Name returns the member name of this process, which no other run has.
func (p *Pool) Name() string { return p.name }

// Names returns the names of the other members, and of those that have just left.
func (p *Pool) Names() []string {
	m := &p.members
	m.mu.Lock()
	defer m.mu.Unlock()
	names := slices.Collect(maps.Keys(m.byName))
	for name, at := range m.leftAt {
		if time.Since(at) <= departedFor {
			names = append(names, name)
		}
	}
	return names
}

// Count returns the number of other members with the given role.
func (p *Pool) Count(role Role) (n int) {
	for _, m := range p.members.snapshot() {
		if m.role == role {
			n++
		}
	}
	return n
}

// observe reports the members by role.
func (p *Pool) observe(report func(Role, int64)) {
	byRole := map[Role]int64{Broker: 0, Sweeper: 0}
	for _, m := range p.members.snapshot() {
		byRole[m.role]++
	}
	for role, n := range byRole {
		if role != Broker && role != Sweeper {
			role = "other" // peers must not control label values
		}
		report(role, n)
	}
}
