package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/internal/boot"
	"github.com/queenmq/queen/services/internal/buildinfo"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/opsserver"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// The states of a worker.
const (
	starting int32 = iota
	working
	stopping
)

var (
	errStarting = errors.New("starting")
	errStopping = errors.New("stopping")
)

// Config holds the settings common to all workers.
type Config struct {
	Service  string // such as maintainer
	Process  Process
	Ops      opsserver.Config
	Postgres pgdb.Config
	Metrics  collector.Config    // process metrics written to the database
	Counters *collector.Counters // written with them; nil for a service that stores no messages
	Rates    rates.Config        // the periodic statistics log line
}

// Worker is the runtime of one process. The service passes its jobs to Run.
type Worker struct {
	cfg     Config
	log     *slog.Logger
	tel     *telemetry.Telemetry
	db      *boot.Database
	store   *store.Store
	metrics *collector.Collector
	rates   []rates.Source
	ops     *opsserver.Server
	state   atomic.Int32
	started chan struct{} // closed once all components have started
}

// New assembles a worker. Nothing is connected or bound yet.
func New(ctx context.Context, cfg Config, log *slog.Logger) (*Worker, error) {
	w := &Worker{cfg: cfg, log: log, started: make(chan struct{})}
	var err error
	w.tel, err = telemetry.New(ctx, telemetry.Config{
		Service: w.name(), Version: buildinfo.Version(), Instance: cfg.Process.ServerID,
	})
	if err != nil {
		return nil, fmt.Errorf("start telemetry: %w", err)
	}
	if err := w.assemble(ctx); err != nil {
		return nil, errors.Join(err, w.tel.Shutdown(ctx))
	}
	return w, nil
}

// name returns the service name for telemetry, prefixed to distinguish it from other applications.
func (w *Worker) name() string { return "queen-" + w.cfg.Service }

// service returns the log attribute with the service name.
func (w *Worker) service() slog.Attr { return slog.String(logging.KeyService, w.cfg.Service) }

func (w *Worker) assemble(ctx context.Context) (err error) {
	if w.db, err = boot.Open(ctx, w.cfg.Postgres, w.cfg.Process.BootDBWait, w.tel, w.log); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			w.db.Close()
		}
	}()
	if err := w.db.Observe(w.tel.Meters.Meter(w.name())); err != nil {
		return err
	}
	w.store = store.New(w.db.DB)
	w.metrics, err = collector.New(w.cfg.Metrics, collector.Deps{
		Store: w.store, Pool: w.db.Stat, Counters: w.cfg.Counters, Log: w.log, Meter: w.Meter("collector"),
		Replica: store.Replica{Service: w.cfg.Service, Host: w.cfg.Process.ServerID, PID: os.Getpid()},
	})
	if err != nil {
		return fmt.Errorf("build the metrics collector: %w", err)
	}
	w.ops = opsserver.New(w.cfg.Ops, opsserver.Deps{
		BindAddr: w.cfg.Process.BindAddr, Sites: w.cfg.Process.Sites,
		Log: w.log, Metrics: w.tel.Handler(w.log), Ready: w.Ready, Health: w.db.Health,
	})
	return nil
}

// Tell adds a source to the periodic statistics log line. It must be called before Run.
func (w *Worker) Tell(source rates.Source) { w.rates = append(w.rates, source) }

// DB returns the pool for the jobs.
func (w *Worker) DB() *pgdb.DB { return w.db.DB }

// Store returns the store for the jobs.
func (w *Worker) Store() *store.Store { return w.store }

// OnDatabaseChange registers a function that drops cached data, as pgdb.DB.OnChange does.
func (w *Worker) OnDatabaseChange(forget func()) { w.db.OnChange(forget) }

// Meter returns the meter for one part of the service.
func (w *Worker) Meter(part string) metric.Meter { return w.tel.Meters.Meter(w.name() + "/" + part) }

// Tracers returns the tracer provider for the jobs.
func (w *Worker) Tracers() trace.TracerProvider { return w.tel.Tracers }

// Started returns a channel that is closed once all components have started.
func (w *Worker) Started() <-chan struct{} { return w.started }

// OpsAddr returns the address of the operations listener.
func (w *Worker) OpsAddr() string { return w.ops.Addr() }

// Ready returns nil if the worker is running, PostgreSQL responds and the schema is installed.
// Unlike a broker, a worker becomes unready when it loses the database, because no client requests
// are routed to it and it can do nothing without one.
func (w *Worker) Ready(ctx context.Context) error {
	state := w.state.Load()
	if state == stopping {
		return errStopping
	}
	if err := w.db.Usable(ctx); err != nil {
		return err
	}
	if state == starting {
		return errStarting
	}
	return nil
}

// Database has the steps that wait for the database during the start.
func (w *Worker) Database() *boot.Database { return w.db }

// Run starts the worker's components and the jobs, runs until ctx ends, and stops them in reverse
// order. The metrics collector stops after the jobs, so that its last flush includes their work.
func (w *Worker) Run(ctx context.Context, jobs ...lifecycle.Component) error {
	w.log.InfoContext(ctx, "service is starting", w.service(), slog.String(logging.KeyVersion, buildinfo.Version()),
		slog.String(logging.KeyCommit, buildinfo.Commit()), slog.String(logging.KeyGo, runtime.Version()), slog.Int(logging.KeyPID, os.Getpid()))
	g := w.group(ctx)
	g.Add(lifecycle.Component{Name: "telemetry", Stop: w.tel.Shutdown})
	g.Add(w.ops.Component())
	// The pool already exists, so it must be closed even if connecting fails.
	g.Add(lifecycle.Component{Name: "connection pool", Stop: w.db.Disconnect})
	g.Add(lifecycle.Component{Name: "database", Start: w.db.AwaitPrimary, Run: w.db.Run})
	g.Add(lifecycle.Component{Name: "schema", Start: w.db.AwaitSchema})
	g.Add(lifecycle.Component{Name: "metrics", Run: w.metrics.Run})
	g.Add(lifecycle.Component{Name: "rates", Run: rates.New(w.cfg.Rates, w.log.With(w.service()), append(w.rates, w.db.Rates)...).Run})
	for _, job := range jobs {
		g.Add(job)
	}
	err := g.Run(ctx)
	if err == nil {
		w.log.InfoContext(ctx, "service has stopped", w.service())
	}
	return err
}

func (w *Worker) group(ctx context.Context) *lifecycle.Group {
	began := time.Now()
	return lifecycle.NewGroup(lifecycle.Config{
		StopTimeout: w.cfg.Process.ShutdownTimeout,
		Started: func() {
			w.state.Store(working)
			close(w.started)
			w.log.InfoContext(ctx, "service is ready", w.service(), slog.Duration(logging.KeyElapsed, time.Since(began)))
		},
		Stopping: func() {
			w.state.Store(stopping)
			w.log.InfoContext(ctx, "service is stopping", w.service())
		},
	}, w.log)
}

// Once is an alternative to Run. It waits for the server and the schema, calls work once, and
// closes the Worker.
func (w *Worker) Once(ctx context.Context, work func(context.Context) error) error {
	return errors.Join(w.once(ctx, work), w.Close(ctx))
}

func (w *Worker) once(ctx context.Context, work func(context.Context) error) error {
	if err := w.db.Connect(ctx); err != nil {
		return err
	}
	if err := w.db.RequireSchema(ctx); err != nil {
		return fmt.Errorf("check schema (brokers or `broker migrate` apply it): %w", err)
	}
	return work(ctx)
}

// Close releases a worker that is not running, within the shutdown timeout.
func (w *Worker) Close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.cfg.Process.ShutdownTimeout)
	defer cancel()
	return errors.Join(w.db.Disconnect(ctx), w.tel.Shutdown(ctx))
}
