package app

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/produce"
)

func (e *engine) buildForwarder() (err error) {
	e.cluster = peers.NewCluster(peers.ClusterConfig{ID: e.cfg.Server.ServerID, Identity: e.cfg.OwnerIdentity()}, e.mesh.Pool(), e.log)
	keys := e.db.Keys()
	e.forwarder, err = peers.NewForwarder(peers.ForwarderConfig{
		On: e.cfg.Forwards(), Keys: keys.Current().ID() + "/" + strings.Join(slices.Sorted(slices.Values(keys.IDs())), ","),
	}, peers.ForwarderDeps{Cluster: e.cluster, NewFence: produce.NewFence, Meter: e.meter("forwarding"), Logger: e.log})
	return err
}

// addForwarding adds the components of forwarding, which must come after the one that joins the cluster.
func (a *App) addForwarding(g *lifecycle.Group) {
	if !a.cfg.Forwards() {
		return
	}
	e := a.engine
	server := e.forwarder.Serve(peers.Engine{
		Push: produce.Receiver{Fuser: e.fuser, Direct: e.spool.Direct}.Push, Pop: e.pops.ForPeer, Ack: e.acks.ForPeer, Hint: e.mesh.Pool().Deliver,
		Memory: e.entry.Memory.Bodies, Ready: a.servesPeers, Ping: a.reachesDatabase, Tracer: a.tel.Tracers.Tracer(serviceName),
	})
	g.Add(lifecycle.Component{Name: "forwarded calls", Run: server.Run})
	g.Add(lifecycle.Component{Name: "forwarding", Run: e.forwarder.Run})
}

// servesPeers is like ready, except that a stopping broker serves until it has handed its queues over.
func (a *App) servesPeers() error {
	select {
	case <-a.engine.hub.Done():
		return errStopping
	default:
		return a.fitsDatabase()
	}
}

// reachesDatabase pings the database. Commits count as a response too: a server that is only slow would
// get still more work if forwarding stopped.
func (a *App) reachesDatabase(ctx context.Context) error {
	began := time.Now()
	if err := a.db.Health(ctx); !a.engine.gate.CommittedSince(began) {
		return err
	}
	return nil
}
