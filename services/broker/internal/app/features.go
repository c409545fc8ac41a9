package app

import (
	"context"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/features/findings"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/broker/internal/features/spool"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/features/sqs/sqsapi"
	"github.com/queenmq/queen/services/broker/internal/features/streams"
	"github.com/queenmq/queen/services/broker/internal/features/tenants"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/features/waits"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/broker/internal/transact"
	"github.com/queenmq/queen/services/broker/web"
	"github.com/queenmq/queen/services/internal/lifecycle"
)

// buildFeatures builds the listener for clients and each feature, which adds its routes. The App keeps those
// features that it has to start or stop.
func (a *App) buildFeatures() (err error) {
	c := a.core
	var pushes core.Spool
	if a.spool = spool.Build(c); a.spool != nil {
		pushes = core.Spool{Watch: a.spool.Watch, Wrap: a.spool.Wrap}
	}
	c.BuildPushes(pushes)
	api, err := a.buildAPI()
	if err != nil {
		return err
	}
	a.admin = admin.Build(c, api, a.spool)
	a.ephemeral = ephemeral.Build(c, api)
	a.scrape = reports.Build(c, api, a.spool)
	browse.Build(c, api)
	findings.Build(c, api, a.spool, a.ephemeral)
	streams.Build(c, api)
	tenants.Build(c, api)
	a.waits = waits.Build(c, api)
	transact.Build(c, api, kv.Build(c, api), timers.Build(c, api).Edge)
	if a.webhooks, err = webhooks.Build(c, api, a.admin); err != nil {
		return err
	}
	c.Suspensions.OnChange(a.followSuspensions)
	if engine := sqs.Build(c, api, a.admin); a.cfg.SQS.On() {
		a.sqsEngine = engine
		a.sqs, err = sqsapi.Build(c, a.sqsEngine, a.server)
	}
	return err
}

func (a *App) buildAPI() (_ *httpapi.API, err error) {
	c, cfg := a.core, a.cfg
	if a.auth, err = auth.New(cfg.Security, a.log); err != nil {
		return nil, err
	}
	deps := httpapi.Deps{
		Auth: a.auth, Sites: cfg.APIGuard(), Origins: cfg.Server.Sites.AllowedOrigins(),
		Gate: c.Gate, Messages: c.Messages, PopMaintenance: c.Modes.PopMaintenance, Replies: c.Pops.Replies,
		Log: a.log, Meter: c.Meter("httpapi"), Propagator: a.tel.Propagator,
	}
	if a.tel.Tracing {
		deps.Tracers = a.tel.Tracers
	}
	if cfg.Server.Dashboard {
		if deps.Dashboard, err = web.Load(); err != nil {
			return nil, err
		}
	}
	api := httpapi.New(httpapi.Config{
		Addr: cfg.Server.Addr(), FastPath: true, PropagateTrace: cfg.Server.PropagateTrace, PopDefaults: c.Messages.PopDefaults,
	}, deps)
	a.server = api.Server
	if files := cfg.TLS; files.On() {
		if err := a.server.UseTLS(listener.TLSConfig{Cert: files.Cert, Key: files.Key, ClientCA: files.ClientCA, MaxParked: cfg.Flow.MaxParked}); err != nil {
			return nil, fmt.Errorf("set up TLS: %w", err)
		}
	}
	return api, nil
}

// poll runs the polls for all waiting requests until ctx ends.
func (a *App) poll(ctx context.Context) error {
	polls := append(a.core.Polls(), a.waits.Poll())
	if a.sqsEngine != nil {
		polls = append(polls, a.sqsEngine.Poll())
	}
	return signal.RunPolls(ctx, a.log, polls...)
}

// followSuspensions brings what the broker holds in memory in line with a change of the suspended tenants.
func (a *App) followSuspensions(was, is *limits.Suspended) {
	a.core.Pops.WakeTenants(is.Tenants)
	a.ephemeral.DeleteTenants(is.Erased)
	for tenant := range was.Erased {
		if !is.Tenants[tenant] { // it starts again without queues, and no hint has named the deleted ones
			a.core.Reset()
			return
		}
	}
}

// addListeners opens the main port last, so that a broker that responds there also serves the SQS API.
func (a *App) addListeners(g *lifecycle.Group) {
	add := func(name string, server *listener.Server) {
		g.Add(lifecycle.Component{Name: name, Start: server.Start, Run: server.Run, Stop: func(ctx context.Context) error { return drain(ctx, server) }})
	}
	if a.sqs != nil {
		if a.sqs.Keys != nil {
			g.Add(lifecycle.Component{Name: "SQS keys", Run: a.sqs.Keys.Run})
		}
		add("SQS listener", a.sqs.Server)
	}
	add("client listener", a.server)
}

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
