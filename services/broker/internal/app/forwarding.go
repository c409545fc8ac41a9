package app

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/produce"
)

// addForwarding adds the components of forwarding, which must come after the one that joins the cluster.
func (a *App) addForwarding(g *lifecycle.Group) {
	if !a.cfg.Forwards() {
		return
	}
	server := a.core.Forwarder.Serve(peers.Engine{
		Push: produce.Receiver{Fuser: a.core.Fuser, Direct: a.spool.Direct}.Push, Pop: a.core.Pops.ForPeer, Ack: a.core.Acks.ForPeer, Hint: a.core.Mesh.Pool().Deliver,
		Memory: a.core.Gate.Memory.Bodies, Ready: a.servesPeers, Ping: a.reachesDatabase, Tracer: a.tel.Tracers.Tracer(core.ServiceName),
	})
	g.Add(lifecycle.Component{Name: "forwarded calls", Run: server.Run})
	g.Add(lifecycle.Component{Name: "forwarding", Run: a.core.Forwarder.Run})
}

// servesPeers is like ready, except that a stopping broker serves until it has handed its queues over.
func (a *App) servesPeers() error {
	select {
	case <-a.core.Hub.Done():
		return errStopping
	default:
		return a.fitsDatabase()
	}
}

// reachesDatabase pings the database. Commits count as a response too: a server that is only slow would
// get still more work if forwarding stopped.
func (a *App) reachesDatabase(ctx context.Context) error {
	began := time.Now()
	if err := a.db.Health(ctx); !a.core.Admission.CommittedSince(began) {
		return err
	}
	return nil
}
