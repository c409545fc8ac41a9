package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/boot"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// schemaWatch is how often a broker checks whether a newer version has changed the schema.
const schemaWatch = 5 * time.Second

// prepareSchema applies the schema, or waits until another process has.
func (a *App) prepareSchema(ctx context.Context) error {
	if a.cfg.Server.ApplySchema {
		return a.installSchema(ctx, false)
	}
	err := a.db.RequireSchema(ctx)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("check schema (QUEEN_APPLY_SCHEMA is off; `broker migrate` applies it): %w", err)
}

// installSchema applies the schema, unless checkKey finds that pushes would fail afterwards.
func (a *App) installSchema(ctx context.Context, onlyMigrates bool) error {
	if err := a.checkKey(ctx, onlyMigrates); err != nil {
		return err
	}
	return a.db.InstallSchema(ctx, a.cfg.Server.RuntimeRoles()...)
}

// checkKey returns an error if an upgrade needs an encryption key that is not set. onlyMigrates is as for schema.CheckKeyless.
func (a *App) checkKey(ctx context.Context, onlyMigrates bool) (needsKey error) {
	if a.core.Keys.Current() != nil {
		return nil
	}
	err := a.db.Retry(ctx, func(ctx context.Context) error {
		err := schema.CheckKeyless(ctx, a.db.DB, onlyMigrates)
		if errors.Is(err, schema.ErrNeedsKey) {
			needsKey, err = err, nil // a retry would not help
		}
		return err
	})
	return cmp.Or(err, needsKey)
}

// installQueueDefaults stores QUEEN_QUEUE_DEFAULTS, if it is set.
func (a *App) installQueueDefaults(ctx context.Context) error {
	options, err := a.cfg.Engine.Defaults()
	if err != nil || options == nil {
		return err
	}
	return a.db.Retry(ctx, func(ctx context.Context) error { return a.admin.InstallQueueDefaults(ctx, options) })
}

// watchSchema records whether the schema is still compatible with this build. It repeats the repairs
// of the startup after a change of the database, which may now be a copy. It installs no schema into
// an empty database, where a restore may be about to run.
func (a *App) watchSchema(ctx context.Context) error {
	a.watching.Lock()
	defer a.watching.Unlock()
	changes := a.db.Changes()
	err := a.db.Usable(ctx)
	switch {
	case errors.Is(err, schema.ErrTooNew):
		if a.schemaErr.Swap(&err) == nil {
			a.log.ErrorContext(ctx, "the schema no longer admits this version, which is unready from now on", logging.Err(err))
		}
	case err == nil && a.schemaErr.Swap(nil) != nil:
		a.log.WarnContext(ctx, "the schema admits this version again")
	}
	if changes == a.prepared || err != nil && !errors.Is(err, schema.ErrNotReady) {
		return nil // other components report an unreachable database
	}
	if err == nil {
		err = a.prepareSchema(ctx)
	}
	if !dbcall.Outage(err) {
		a.prepared = changes
	}
	return err
}

// bufferIfAway is called for each failed attempt of the startup of a broker with a spool. If the
// database is away, it lets the broker serve meanwhile, and reports that the startup must not give up.
// A login that the server rejects is a mistake in the configuration, which a ready broker would hide.
func (a *App) bufferIfAway(ctx context.Context, err error) bool {
	// A new folder on a standby belongs to a new cell, which must accept nothing before its split.
	newCell := errors.Is(err, pgdb.ErrInactiveCopy) || errors.Is(err, pgdb.ErrStandby) && !a.spool.HasCell()
	if a.core.Connected.Load() || a.spool.LostKey() || newCell {
		return false
	}
	if !a.spool.Away() && dbcall.Outage(err) && sqlcall.Classify(err) == sqlcall.Transient && !a.db.LoginFailing() {
		a.spool.BeginOutage(ctx, err)
		a.buffers.Do(func() { close(a.buffering) })
	}
	return a.spool.Away()
}

const (
	// kvStatementTimeout limits a call on keys or timers. Each touches few rows, and a slower one
	// would hold locks that others wait for.
	kvStatementTimeout = 5 * time.Second
	// kvAcquireTimeout and kvWaiting bound the wait for a connection; more callers
	// than that would not be served within it.
	kvAcquireTimeout = time.Second
	kvWaiting        = 1024
)

// openKeysPool opens the separate connection pool for keys and timers.
func openKeysPool(ctx context.Context, cfg *config.Config, main *boot.Database, tel *telemetry.Telemetry, log *slog.Logger) (*boot.Database, error) {
	pool := kvPostgres(cfg)
	pool.Follows = main.DB
	db, err := boot.Open(ctx, pool, cfg.Server.BootDBWait, tel, log)
	if err != nil {
		return nil, err
	}
	err = db.ObserveStates(tel.Meters.Meter(core.ServiceName), "queen.kv_pool",
		"Connections of the pool for keys and timers, and callers waiting for one, by state.")
	if err != nil {
		db.Close()
		return nil, err
	}
	return db, nil
}

// kvPostgres returns the connection settings for keys and timers.
func kvPostgres(cfg *config.Config) pgdb.Config {
	c := cfg.Postgres
	c.PoolSize = cfg.KVPoolSize()
	c.StatementTimeout = min(c.StatementTimeout, int(kvStatementTimeout.Milliseconds()))
	c.ServerEnds, c.ByTenant = true, true
	c.AcquireTimeout, c.MaxWaiting = kvAcquireTimeout, kvWaiting
	return c
}
