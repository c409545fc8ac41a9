package app

import (
	"context"
	"fmt"

	"github.com/queenmq/queen/pkg/buildinfo"
	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/opsserver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/sqs/sqsapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/httpapi/routes"
	"github.com/queenmq/queen/services/broker/web"
)

// listeners builds the listeners for clients and for operations.
func (a *App) listeners() error {
	e := a.engine
	var err error
	if a.auth, err = auth.New(a.cfg.Security, a.log); err != nil {
		return err
	}
	deps := httpapi.Deps{Auth: a.auth, Gate: e.entry, Replies: e.pops.Replies, Log: a.log, Meter: e.meter("httpapi"), Propagator: a.tel.Propagator}
	if a.tel.Tracing {
		deps.Tracers = a.tel.Tracers
	}
	if a.cfg.Server.Dashboard {
		if deps.Dashboard, err = web.Load(); err != nil {
			return err
		}
	}
	api, err := httpapi.New(httpapi.Config{Addr: a.cfg.Server.Addr(), FastPath: a.cfg.Server.FastPath, PopDefaults: popDefaults(a.cfg)}, deps)
	if err != nil {
		return fmt.Errorf("build the HTTP surface: %w", err)
	}
	prometheus := a.tel.Handler(a.log)
	routes.Add(api, routes.Config{
		Version: buildinfo.Version(), FetchSafeFloor: a.cfg.Sink.SafeFloor, PropagateTrace: a.cfg.Server.PropagateTrace,
	}, routes.Deps{
		Messages: e.messages, Admin: e.admin, Keys: e.keys, Timers: e.timers, Schedules: e.schedules, Streams: e.streams, Ephemeral: e.ephemeral,
		Store: e.store, Queues: e.store, Groups: e.store, Analytics: e.store, DeadLetters: e.store, Traces: e.store, Database: a.db,
		Browser: e.browser, GroupList: e.groups, Holds: e.holds, Modes: e.modes, Switches: e.quotas, Spool: e.spool,
		Findings: e.findings, Tenants: e.tenants, Webhooks: e.webhookAdmin, Notify: e.announcer.Wake, MeshStats: e.mesh.Stats, Prometheus: prometheus,
		DigestKeys: entry.NewDigestKeys(a.cfg.Encryption),
	})
	a.server = api.Server
	if files := a.cfg.TLS; files.On() {
		if err := a.server.UseTLS(listener.TLSConfig{
			Cert: files.Cert, Key: files.Key, ClientCA: files.ClientCA, MaxParked: a.cfg.Flow.MaxParked,
		}); err != nil {
			return fmt.Errorf("set up TLS: %w", err)
		}
	}
	a.ops = opsserver.New(a.cfg.Ops, opsserver.Deps{
		Log: a.log, Metrics: prometheus, Ready: func(context.Context) error { return a.ready() }, Health: a.db.Health,
	})
	return a.sqsListener()
}

// sqsListener builds the listener of the SQS API, if that is on.
func (a *App) sqsListener() (err error) {
	cfg, e := a.cfg, a.engine
	if !cfg.SQS.On() {
		return nil
	}
	deps := sqsapi.Deps{Engine: e.sqs, Gate: e.entry, Log: a.log, Meter: e.meter("sqsapi"), Propagator: a.tel.Propagator}
	if a.tel.Tracing {
		deps.Tracer = a.tel.Tracers.Tracer(sqsapi.TraceScope)
	}
	if cfg.SQS.KeysFile != "" {
		if deps.Keys, err = sqsapi.LoadKeys(cfg.SQS.KeysFile, cfg.Security.Tenancy(), a.log); err != nil {
			return err
		}
	}
	if a.sqs, err = sqsapi.New(sqsapi.Config{Addr: cfg.SQSAddr(), Origin: cfg.SQS.URL, FastPath: cfg.Server.FastPath}, deps); err != nil {
		return err
	}
	a.sqs.Server.ShareTLS(a.server)
	return nil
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
