package signal

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/lifecycle"
)

// The mesh sends this broker's announcements to its peers as hints. A hint from a peer has the
// effect of a local announcement, but is not forwarded.
//
// A lost hint needs no repair: parked pops poll for messages, and cached queue settings expire
// within 30 s.

// transport is the name under which the statistics API reports the mesh.
const transport = "tcp-mesh"

// MeshDeps holds the dependencies of a Mesh.
type MeshDeps struct {
	ServerID string
	// Installation identifies the database.
	Installation func(ctx context.Context) (uuid.UUID, error)
	// Maintenance returns the maintenance state for the statistics. It may be nil.
	Maintenance func() Maintenance
	Log         *slog.Logger
	Meter       metric.Meter
}

// Mesh is this broker's membership in the hint pool. It is safe for concurrent use.
type Mesh struct {
	cfg   hints.Config
	deps  MeshDeps
	pool  *hints.Pool
	local *Local // receives the hints of peers
}

// NewMesh builds a Mesh. No port is bound until its component starts.
func NewMesh(cfg hints.Config, deps MeshDeps) (*Mesh, error) {
	m := &Mesh{cfg: cfg, deps: deps}
	var err error
	m.pool, err = hints.New(cfg, hints.Deps{
		ID: deps.ServerID, Role: hints.Broker, Installation: deps.Installation, Receive: m.receive, Log: deps.Log, Meter: deps.Meter,
	})
	if err != nil {
		return nil, fmt.Errorf("build the hint pool: %w", err)
	}
	return m, nil
}

// Component returns the lifecycle component that runs the pool and applies the hints of peers to
// local. local cannot be passed to NewMesh, because it is built later.
func (m *Mesh) Component(local *Local) lifecycle.Component {
	m.local = local
	return m.pool.Component()
}

// Direct sends hints to the preferred brokers of their queues. peers.Forwarder implements it.
type Direct interface {
	Hint(h hints.Hint) (addr string, ok bool)
	HintsMayWait() bool
}

// Peers returns the sender for announcements, or nil if the mesh is off.
func (m *Mesh) Peers(direct Direct) Peers {
	if !m.cfg.On() {
		return nil
	}
	return peers{m.pool, direct}
}

// Pool returns the pool, or nil if the mesh is off.
func (m *Mesh) Pool() *hints.Pool {
	if !m.cfg.On() {
		return nil
	}
	return m.pool
}

// Sweepers reports whether the pool contains a sweeper, which sends hints for the timers it fires.
func (m *Mesh) Sweepers() bool { return m.pool.Count(hints.Sweeper) > 0 }

// receive applies a hint from a peer.
func (m *Mesh) receive(h hints.Hint) {
	local := m.local
	switch h.Kind {
	case hints.Pushed:
		local.Pushed(h.Tenant, h.Queue, h.Partition, h.Count)
	case hints.Taken:
		// Brokers of generations 5 and 6 send this hint. A claim finds out the same.
	case hints.CursorMoved:
		if h.Deleted {
			local.GroupDeleted(h.Tenant, h.Queue, h.Group)
		}
		local.CursorMoved(h.Tenant, h.Queue, h.Partition, h.Group)
	case hints.Released:
		local.Released(Release{
			Tenant: h.Tenant, PartitionID: h.PartitionID, Group: h.Group, Queue: h.Queue, Partition: h.Partition, Full: h.Full,
			Lease: hotlist.LeaseTag(h.Lease),
		})
	case hints.Held:
		local.Held(Hold{Tenant: h.Tenant, PartitionID: h.PartitionID, Group: h.Group, Queue: h.Queue, Partition: h.Partition, Wait: h.Wait})
	case hints.QueueChanged:
		local.QueueChanged(h.Tenant, h.Queue, h.Deleted)
	case hints.FlagsChanged:
		local.FlagsChanged()
	case hints.TimerDue:
		// Only sweepers act on this hint.
	}
}

// peers implements Peers by sending hints to the pool.
type peers struct {
	pool   *hints.Pool
	direct Direct
}

func (p peers) send(h hints.Hint) {
	if preferred, ok := p.direct.Hint(h); ok {
		p.sendToOthers(preferred, h)
	} else {
		p.pool.Send(h)
	}
}

// sendToOthers sends a hint that the preferred broker has already.
func (p peers) sendToOthers(preferred string, h hints.Hint) {
	p.pool.SendExcept(preferred, h, (h.Kind == hints.Pushed || h.Kind == hints.Released) && p.direct.HintsMayWait())
}

func (p peers) Forwarded(to string, tenant uuid.UUID, queue, partition string, count int) {
	p.sendToOthers(to, hints.Hint{Kind: hints.Pushed, Tenant: tenant, Queue: queue, Partition: partition, Count: count})
}

// GroupDeleted arrives as a plain cursor move in a datagram. Its receiver detects the deletion when it
// queries the database.
func (p peers) GroupDeleted(tenant uuid.UUID, queue, group string) {
	p.send(hints.Hint{Kind: hints.CursorMoved, Tenant: tenant, Queue: queue, Group: group, Deleted: true})
}

func (p peers) Pushed(tenant uuid.UUID, queue, partition string, count int) {
	p.send(hints.Hint{Kind: hints.Pushed, Tenant: tenant, Queue: queue, Partition: partition, Count: count})
}

func (p peers) Released(r Release) {
	h := hints.Hint{
		Kind: hints.Released, Tenant: r.Tenant, PartitionID: r.PartitionID, Group: r.Group, Full: r.Full, Lease: uint32(r.Lease),
	}
	if r.Queue != "" { // a partition name is meaningless without its queue
		h.Queue, h.Partition = r.Queue, r.Partition
	}
	p.send(h)
}

func (p peers) Held(h Hold) {
	p.send(hints.Hint{
		Kind: hints.Held, Tenant: h.Tenant, PartitionID: h.PartitionID, Group: h.Group, Queue: h.Queue, Partition: h.Partition, Wait: h.Wait,
	})
}

func (p peers) CursorMoved(tenant uuid.UUID, queue, partition, group string) {
	p.send(hints.Hint{Kind: hints.CursorMoved, Tenant: tenant, Queue: queue, Partition: partition, Group: group})
}

func (p peers) QueueChanged(tenant uuid.UUID, queue string, deleted bool) {
	p.send(hints.Hint{Kind: hints.QueueChanged, Tenant: tenant, Queue: queue, Deleted: deleted})
}

func (p peers) TimerDue(at time.Time) { p.send(hints.Hint{Kind: hints.TimerDue, At: at}) }

func (p peers) FlagsChanged() { p.send(hints.Hint{Kind: hints.FlagsChanged}) }

// Stats returns the state of the pool for the HTTP API: a MeshStats, or a SharedState
// with the reason if the mesh is off. Only brokers count as live servers, because sweepers serve no
// requests.
func (m *Mesh) Stats() any {
	var maintenance Maintenance
	if m.deps.Maintenance != nil {
		maintenance = m.deps.Maintenance()
	}
	if !m.cfg.On() {
		return SharedState{Reason: ReasonNoPeers, Maintenance: maintenance}
	}
	s := m.pool.Stats()
	out := MeshStats{
		ServerID: m.deps.ServerID, Transport: transport, Port: s.Port, PeerCount: len(s.Peers),
		Peers: make([]MeshPeer, len(s.Peers)), ServersAlive: m.pool.Count(hints.Broker), EphemeralMembers: len(m.pool.Owners()),

		MessagesSent: s.Sent, MessagesReceived: s.Received, MessagesDropped: s.Dropped,
		SignatureFailures: s.Refused, HandshakeFailures: s.Refused, Enabled: true, Running: true, Maintenance: maintenance,
	}
	for i, p := range s.Peers {
		out.Peers[i] = MeshPeer{Host: p.Host, Port: p.Port, Connected: p.Connected, Resolved: p.IP != "", ResolvedIP: p.IP}
		if !p.Connected {
			out.ServersDead++
		}
	}
	return out
}
