package app

import (
	"context"
	"fmt"

	"github.com/queenmq/queen/pkg/buildinfo"
	"github.com/queenmq/queen/pkg/opsserver"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/web"
)

// listeners builds the client and the operations listener.
func (a *App) listeners() error {
	e := a.engine
	var err error
	if a.auth, err = auth.New(a.cfg.Security, a.log); err != nil {
		return err
	}
	deps := httpapi.Deps{
		Auth: a.auth,
		Push: e.pushes, Pop: e.pops, Ack: e.acks, Transaction: e.transactions, Keys: e.keys, Timers: e.timers, Streams: e.streams, Ephemeral: e.ephemeral,
		Schedules: e.schedules, ScheduleLists: e.store,
		Store: e.store, Groups: e.store, Analytics: e.store, DeadLetters: e.store, Purger: e.store, Traces: e.store, TimerOverview: e.store, Database: a.db,
		Spool: e.spool, Modes: e.modes, Switches: e.quotas, Browser: e.browser, Mover: e.replayer, Admit: e.admitMaintenance, Replies: e.pops.Replies,
		Pauses: e.store, Holds: e.holds, GroupListener: e.announcer, QueueChanged: e.announcer.QueueChanged, FlagsChanged: e.announcer.FlagsChanged,
		Fetch: e.fetches, Staging: e.store, GroupList: e.groups, Connected: e.connected.Load,
		Notify: e.announcer.Wake, MeshStats: e.mesh.Stats,
		Log: a.log, Meter: e.meter("httpapi"), Prometheus: a.tel.Handler(a.log), Propagator: a.tel.Propagator,
	}
	if a.tel.Tracing {
		deps.Tracers = a.tel.Tracers
	}
	if a.cfg.Server.Dashboard {
		var err error
		if deps.Dashboard, err = web.Load(); err != nil {
			return err
		}
	}
	api, err := httpapi.New(httpapi.Config{
		FastPath:         a.cfg.Server.FastPath,
		Version:          buildinfo.Version(),
		MaxBodyBytes:     a.cfg.Server.MaxBodyBytes,
		MaxInflightBytes: a.cfg.Server.MaxInflightBytes,
		MaxItemBytes:     a.cfg.ItemBytes(),
		MaxKVValueBytes:  int64(a.cfg.KV.MaxValueBytes),
		MaxKVReadBytes:   int64(a.cfg.KV.MaxReadBytes),
		MaxWaiting:       a.cfg.Budget.MaxWaiting,
		FetchSafeFloor:   a.cfg.Sink.SafeFloor,
		PropagateTrace:   a.cfg.Server.PropagateTrace,
		PopDefaults:      popDefaults(a.cfg),
	}, deps)
	if err != nil {
		return fmt.Errorf("build the HTTP surface: %w", err)
	}
	a.server = httpapi.NewServer(a.cfg.Server.Addr(), api, a.log)
	if files := a.cfg.TLS; files.On() {
		if err := a.server.UseTLS(httpapi.TLSConfig{
			Cert: files.Cert, Key: files.Key, ClientCA: files.ClientCA, MaxParked: a.cfg.Flow.MaxParked,
		}); err != nil {
			return fmt.Errorf("set up TLS: %w", err)
		}
	}
	a.ops = opsserver.New(a.cfg.Ops, opsserver.Deps{
		Log: a.log, Metrics: deps.Prometheus, Ready: func(context.Context) error { return a.ready() }, Health: a.db.Health,
	})
	return nil
}
