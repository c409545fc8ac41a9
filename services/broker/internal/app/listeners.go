package app

import (
	"context"
	"fmt"

	"github.com/queenmq/queen/pkg/buildinfo"
	"github.com/queenmq/queen/pkg/opsserver"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/httpapi/routes"
	"github.com/queenmq/queen/services/broker/web"
)

// listeners builds the client and the operations listener.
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
	return nil
}
