package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/broker/internal/features/spool"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/features/sqs/sqsapi"
	"github.com/queenmq/queen/services/broker/internal/features/waits"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/internal/boot"
	"github.com/queenmq/queen/services/internal/buildinfo"
	"github.com/queenmq/queen/services/internal/clockwatch"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/opsserver"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// unmanagedBytes is the part of a broker's memory that is left out of the Go runtime's limit: the
// binary itself, and allocations during a collection.
const unmanagedBytes = 80 << 20

// The states of a broker.
const (
	starting int32 = iota
	serving
	stopping
)

var (
	errStarting = errors.New("starting")
	errStopping = errors.New("stopping")
)

// App is one broker.
type App struct {
	cfg       *config.Config
	log       *slog.Logger
	tel       *telemetry.Telemetry
	db        *boot.Database
	keysDB    *boot.Database
	core      *core.Core
	auth      *auth.Authenticator
	server    *listener.Server
	ops       *opsserver.Server
	collector *collector.Collector

	admin     *admin.Service
	ephemeral *ephemeral.Service
	scrape    *reports.Scrape
	spool     *spool.Spool // nil without a folder
	sqs       *sqsapi.API  // nil if the SQS API is off
	sqsEngine *sqs.Service // likewise
	waits     *waits.Service
	webhooks  *webhooks.Service

	state     atomic.Int32
	schemaErr atomic.Pointer[error] // set while the schema is too new for this build
	started   chan struct{}         // closed once it serves
	buffering chan struct{}         // closed if it is to serve before it has reached the database
	buffers   sync.Once

	// watching is held by watchSchema, so that an earlier read of the schema cannot replace a later one.
	watching sync.Mutex
	prepared int64 // the changes of the database that watchSchema has dealt with
}

// New assembles a broker. Nothing is connected or bound yet.
func New(ctx context.Context, cfg *config.Config, log *slog.Logger) (*App, error) {
	a := &App{cfg: cfg, log: log, started: make(chan struct{}), buffering: make(chan struct{})}
	var err error
	a.tel, err = telemetry.New(ctx, telemetry.Config{
		Service: core.ServiceName, Version: buildinfo.Version(), Instance: cfg.Server.ServerID,
	})
	if err != nil {
		return nil, fmt.Errorf("start telemetry: %w", err)
	}
	if err := a.assemble(ctx); err != nil {
		return nil, errors.Join(err, a.tel.Shutdown(ctx))
	}
	return a, nil
}

func (a *App) assemble(ctx context.Context) (err error) {
	if a.cfg.Postgres.Keys, err = a.cfg.Encryption.Keyring(); err != nil {
		return err
	}
	a.cfg.Postgres.Shared = true
	if a.db, err = boot.Open(ctx, a.cfg.Postgres, a.cfg.Server.BootDBWait, a.tel, a.log); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			a.db.Close()
		}
	}()
	if err := a.db.Observe(a.tel.Meters.Meter(core.ServiceName)); err != nil {
		return err
	}
	if a.keysDB, err = openKeysPool(ctx, a.cfg, a.db, a.tel, a.log); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			a.keysDB.Close()
		}
	}()
	if a.core, err = core.New(a.cfg, a.db, a.keysDB, a.tel, a.log); err != nil {
		return fmt.Errorf("build the engine: %w", err)
	}
	a.ops = opsserver.New(a.cfg.Ops, opsserver.Deps{
		BindAddr: a.cfg.Server.BindAddr, Sites: a.cfg.Server.Sites,
		Log: a.log, Metrics: a.tel.Handler(a.log), Ready: func(context.Context) error { return a.ready() }, Health: a.db.Health,
	})
	a.collector, err = collector.New(a.cfg.Metrics, collector.Deps{
		Store: a.core.Store, Pool: a.db.Stat, Counters: a.core.Counters, Meter: a.core.Meter("collector"), Log: a.log,
		Replica:    store.Replica{Service: "broker", Host: a.cfg.Server.ServerID, Port: a.cfg.Server.Port, PID: os.Getpid()},
		Forwarding: func() collector.ForwardingTotals { return collector.ForwardingTotals(a.core.Forwarder.Totals()) },
	})
	if err != nil {
		return err
	}
	return a.buildFeatures()
}

// ready reports whether the broker accepts requests. Losing the database does not make it unready,
// because that would remove all replicas at once, even for requests that need no database. The
// health route reports that case. A schema that is too new does make it unready, because its
// responses could be wrong. So does a missing encryption key, which another broker may have.
func (a *App) ready() error {
	switch a.state.Load() {
	case serving:
		if err := a.auth.Ready(); err != nil {
			return err
		}
		return a.fitsDatabase()
	case stopping:
		return errStopping
	}
	return errStarting
}

// fitsDatabase returns an error if the schema is too new or an encryption key is missing.
func (a *App) fitsDatabase() error {
	if schemaErr := a.schemaErr.Load(); schemaErr != nil {
		return *schemaErr
	}
	return a.core.KeyWatch.Err()
}

// Run starts the broker, serves until ctx ends and stops it. Components start in the order listed
// and stop in reverse.
func (a *App) Run(ctx context.Context) error {
	began := time.Now()
	defer LimitHeap(a.heapTarget)()
	a.log.InfoContext(ctx, "broker is starting", slog.String(logging.KeyVersion, buildinfo.Version()),
		slog.String(logging.KeyCommit, buildinfo.Commit()), slog.String(logging.KeyGo, runtime.Version()), slog.Int(logging.KeyPID, os.Getpid()))
	g := lifecycle.NewGroup(lifecycle.Config{
		StopTimeout: a.cfg.Server.ShutdownTimeout,
		StopDelay:   a.cfg.Server.ShutdownDelay,
		Started: func() {
			a.state.Store(serving)
			close(a.started)
			a.log.InfoContext(ctx, "broker is ready", slog.String(logging.KeyAddr, a.server.Addr()), slog.Duration(logging.KeyElapsed, time.Since(began)))
		},
		Asked: func() {
			a.leave()
			a.log.InfoContext(ctx, "broker was asked to stop and goes on serving, unready", slog.Duration(logging.KeyDelay, a.cfg.Server.ShutdownDelay))
		},
		Stopping: func() {
			a.leave()
			a.log.InfoContext(ctx, "broker is stopping")
			// Parked pops and waiting fetches get an empty response, so that the listener can drain.
			a.core.Pops.Close()
			if a.core.Connected.Load() {
				a.ephemeral.Leave()
			}
		},
	}, a.log)
	g.Add(lifecycle.Component{Name: "telemetry", Stop: a.tel.Shutdown})
	g.Add(a.ops.Component())
	// The pool already exists, so it must be closed even if the database is unreachable.
	g.Add(lifecycle.Component{Name: "connection pool", Stop: a.db.Disconnect})
	g.Add(lifecycle.Component{Name: "connection pool for keys", Stop: a.keysDB.Disconnect})
	if s := a.spool; s != nil {
		g.Add(lifecycle.Component{Name: "spool", Start: s.Open, Stop: s.Close})
		a.db.KeepWaiting(a.bufferIfAway)
		a.keysDB.KeepWaiting(a.bufferIfAway)
	}
	g.Add(lifecycle.Component{Name: "backlog", Run: a.core.Admitted(a.core.Backlog.Run)})
	g.Add(lifecycle.Component{Name: "scrape", Run: a.scrape.Run})
	g.Add(lifecycle.Component{Name: "authentication", Start: a.auth.Start, Run: a.auth.Run})
	g.Add(a.onDatabase().Component("engine", a.buffering))
	a.addListeners(g)
	err := g.Run(ctx)
	if err == nil {
		a.log.InfoContext(ctx, "broker has stopped")
	}
	return err
}

// onDatabase returns the components that need the database to start. A broker with a spool does not
// wait for them during an outage.
func (a *App) onDatabase() *lifecycle.Group {
	g := lifecycle.NewGroup(lifecycle.Config{StopTimeout: a.cfg.Server.ShutdownTimeout, Started: func() { a.core.Connected.Store(true) }}, a.log)
	g.Add(lifecycle.Component{Name: "database", Start: a.db.AwaitPrimary, Run: a.db.Run})
	g.Add(lifecycle.Component{Name: "database for keys", Start: func(ctx context.Context) error { return a.db.Reserve(ctx, a.keysDB) }})
	g.Add(lifecycle.Component{Name: "schema", Start: a.prepareSchema})
	g.Add(lifecycle.Component{Name: "schema watch", Run: lifecycle.Loop{
		Name: "schema watch", Interval: schemaWatch, Log: a.log, RunOnce: a.watchSchema,
	}.Run})
	g.Add(a.db.Loading(a.core.KeyWatch.Component()))
	g.Add(lifecycle.Component{Name: "queue defaults", Start: a.installQueueDefaults})
	g.Add((&clockwatch.Watch{Store: a.core.Store, Log: a.log, Witness: true}).Component())
	g.Add(a.db.Loading(lifecycle.Component{Name: "modes", Start: a.core.Modes.Read, Run: a.core.Modes.Run}))
	if s := a.spool; s != nil { // before the suspensions of another cell can reach its folder
		g.Add(s.Reports())
	}
	g.Add(a.db.Loading(lifecycle.Component{Name: "suspensions", Start: a.core.Suspensions.Start, Run: a.core.Suspensions.Run}))
	g.Add(a.db.Loading(lifecycle.Component{Name: "quotas", Start: a.core.Quotas.Start, Run: a.core.Quotas.Run}))
	g.Add(lifecycle.Component{Name: "tenants", Start: a.core.Acks.Start})
	// The collector stops after every component that it counts.
	g.Add(lifecycle.Component{Name: "metrics", Run: a.collector.Run})
	g.Add(lifecycle.Component{Name: "polling groups", Run: lifecycle.Loop{
		Name: "polling groups", Interval: deliver.ConsumersFlushInterval, Log: a.log, RunOnce: a.core.Admitted(a.core.Pops.Consumers.Flush),
	}.Run})
	g.Add(lifecycle.Component{Name: "rates", Run: a.newRates().Run})
	g.Add(a.core.Mesh.Component(&a.core.Announcer.Local))
	g.Add(lifecycle.Component{Name: "hot list", Run: a.core.Admitted(a.core.HotList.Run)})
	g.Add(lifecycle.Component{Name: "pops", Run: a.core.Pops.Run})
	g.Add(lifecycle.Component{Name: "poller", Run: a.core.Admitted(a.poll)})
	if s := a.spool; s != nil {
		g.Add(lifecycle.Component{Name: "spool drain", Run: a.core.Admitted(s.Run), Stop: s.Flush})
	}
	g.Add(a.ephemeral.Component())
	a.addForwarding(g)
	g.Add(a.db.Loading(a.webhooks.Component(a.servesPeers)))
	if s := a.sqsEngine; s != nil {
		g.Add(lifecycle.Component{Name: "SQS engine", Run: s.Run})
	}
	return g
}

// heapTarget counts ephemeral queues only as far as they are filled. Otherwise a broker that has none
// would let garbage take their share.
func (a *App) heapTarget() int64 {
	ephemeral := a.ephemeral.Status()
	return a.cfg.MemoryBytes(ephemeral.BrokerBytes+ephemeral.RetainedBytes) - unmanagedBytes
}

// leave makes the broker unready and asks clients to reconnect elsewhere.
func (a *App) leave() {
	a.state.Store(stopping)
	a.server.Leave()
	if a.sqs != nil {
		a.sqs.Server.Leave()
	}
}

// drain closes the port and waits for running requests. It leaves some of the time to the
// components that stop after it.
func drain(ctx context.Context, server *listener.Server) error {
	if until, ok := ctx.Deadline(); ok {
		kept := min(2*time.Second, time.Until(until)/10)
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, until.Add(-kept), lifecycle.ErrStopTimeout)
		defer cancel()
	}
	return server.Stop(ctx)
}

// Migrate applies the schema and closes the App.
func (a *App) Migrate(ctx context.Context) error {
	err := a.db.Connect(ctx)
	if err == nil {
		err = a.installSchema(ctx, true)
	}
	if err == nil { // an earlier run may have applied the schema without a standby
		err = a.db.Do(ctx, "confirm the schema", pgdb.AwaitStandby)
	}
	return errors.Join(err, a.close(ctx))
}

// close releases what New has opened, for an App that does not run.
func (a *App) close(ctx context.Context) error {
	a.keysDB.Close()
	a.db.Close()
	return a.tel.Shutdown(context.WithoutCancel(ctx))
}
