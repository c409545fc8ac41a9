package app

import (
	"context"
	"log/slog"
	"time"

	"github.com/queenmq/queen/pkg/boot"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/core"
)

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
	c.ServerEnds = true
	c.AcquireTimeout, c.MaxWaiting = kvAcquireTimeout, kvWaiting
	return c
}
