package boot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// Database is a service's connection pool, with the steps for starting and stopping it.
type Database struct {
	*pgdb.DB
	wait time.Duration
	log  *slog.Logger
	// keepWaiting is nil unless KeepWaiting was called.
	keepWaiting func(context.Context, error) bool

	settings   atomic.Pointer[map[string]string] // as last read by checkSettings
	conditions atomic.Pointer[conditions]        // as last read by checkConditions
}

// Open creates the pool without connecting. wait is how long each startup step retries
// (QUEEN_BOOT_DB_WAIT_MS).
func Open(ctx context.Context, cfg pgdb.Config, wait time.Duration, tel *telemetry.Telemetry, log *slog.Logger) (*Database, error) {
	tracers := tel.Tracers
	if !tel.Tracing {
		tracers = nil // avoid the cost of spans that are not exported
	}
	cfg.OneCell = true
	db, err := pgdb.Open(ctx, cfg, pgdb.WithTelemetry(tracers, tel.Meters))
	if err != nil {
		return nil, fmt.Errorf("prepare the connection to PostgreSQL: %w", err)
	}
	return &Database{DB: db, wait: wait, log: log}, nil
}

// Connect waits until PostgreSQL responds or the configured wait has passed. It warns about unsafe
// server settings.
func (d *Database) Connect(ctx context.Context) error {
	return d.connect(ctx, func(err error) bool { return !incompatible(err) })
}

// AwaitPrimary is Connect for a service. It waits without a limit while the server is a standby or
// the copy of an unfinished split, so that the services of a new cell can be started before the split.
func (d *Database) AwaitPrimary(ctx context.Context) error {
	var logged time.Time
	for {
		err := d.connect(ctx, func(err error) bool { return !incompatible(err) && !inactive(err) })
		if !inactive(err) {
			return err
		}
		if d.keepWaiting != nil {
			d.keepWaiting(ctx, err)
		}
		if time.Since(logged) >= waitLogInterval {
			logged = time.Now()
			d.log.WarnContext(ctx, "waiting", slog.String(logging.KeyComponent, componentServer), logging.Err(err))
		}
		if !lifecycle.Sleep(ctx, inactivePause) {
			return ctx.Err()
		}
	}
}

// inactive reports whether err means that the server responds, but is no cell's primary yet.
func inactive(err error) bool {
	return errors.Is(err, pgdb.ErrStandby) || errors.Is(err, pgdb.ErrInactiveCopy)
}

func (d *Database) connect(ctx context.Context, retryable func(error) bool) error {
	err := d.retryFor(ctx, d.wait, componentServer, d.reach, retryable)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if pgdb.RefusedTLS(err) {
		err = pgdb.ErrNoTLS
	}
	if incompatible(err) || inactive(err) {
		return fmt.Errorf("PostgreSQL at %s cannot be used: %w", d.Config().Address(), err)
	}
	if d.LoginFailing() {
		return fmt.Errorf("log in to PostgreSQL at %s (check the role, the password and the certificates, such as sslrootcert): %w", d.Config().Address(), err)
	}
	return fmt.Errorf("PostgreSQL at %s did not answer within %s (PG_URL, or PG_HOST and PG_PORT; QUEEN_BOOT_DB_WAIT_MS is how long to wait): %w",
		d.Config().Address(), d.wait, err)
}

func (d *Database) reach(ctx context.Context) error {
	if err := d.Locate(ctx); err != nil {
		return err
	}
	return d.checkSettings(ctx)
}

// Run follows the database through failovers until ctx ends.
func (d *Database) Run(ctx context.Context) error {
	d.Watch(ctx, d.log)
	return nil
}

// KeepWaiting registers a function that is called for each failed attempt of a startup step. While it
// returns true, the configured wait does not end the step. Call it before the first step.
func (d *Database) KeepWaiting(keep func(context.Context, error) bool) { d.keepWaiting = keep }

// Reserve opens the first connection of another pool if there is a pooler. Otherwise this pool
// could take all of the pooler's sessions before the other is used.
func (d *Database) Reserve(ctx context.Context, other *Database) error {
	if !d.BehindPooler() {
		return nil
	}
	return other.Retry(ctx, other.Ping)
}

// Retry repeats a startup call while it fails with a transient error.
func (d *Database) Retry(ctx context.Context, call func(context.Context) error) error {
	return d.retryFor(ctx, d.wait, componentServer, call, func(err error) bool { return sqlcall.Classify(err) == sqlcall.Transient })
}

// Installation returns the id of the installation, for a startup step.
func (d *Database) Installation(ctx context.Context) (id uuid.UUID, err error) {
	err = d.Retry(ctx, func(ctx context.Context) (err error) {
		id, err = store.New(d.DB).Installation(ctx)
		return err
	})
	return id, err
}

// WhileAway repeats a startup call while it loses its connection or gets none. Unlike Retry, it sets no timeout.
func (d *Database) WhileAway(ctx context.Context, call func(context.Context) error) error {
	return d.retryFor(ctx, d.wait, componentServer, func(context.Context) error { return call(ctx) }, away)
}

// Loading is for a component whose Start loads state that its Run keeps current. Start waits for the database, so
// that the service does not begin without that state. Any other failure is left to Run.
func (d *Database) Loading(c lifecycle.Component) lifecycle.Component {
	load := c.Start
	c.Start = func(ctx context.Context) error {
		if err := d.WhileAway(ctx, load); away(err) {
			return err
		}
		return nil
	}
	return c
}

func away(err error) bool {
	var network *net.OpError
	state := pgdb.SQLState(err)
	return errors.Is(err, pgdb.ErrPool) || strings.HasPrefix(state, "08") || strings.HasPrefix(state, "57P") ||
		errors.As(err, &network) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || sqlcall.NotSent(err)
}

// Disconnect closes the pool. It waits for statements that are still running,
// but not beyond the deadline.
func (d *Database) Disconnect(ctx context.Context) error {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		d.Close()
	}()
	select {
	case <-closed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("close the pool: %w", context.Cause(ctx))
	}
}
