package system

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	database = "postgres"
	// mostProducing is the most connections for producers. The many producers of an open loop seldom push at once.
	mostProducing = 32
)

// startPostgres starts the server of Queen, River, pgmq and pg-boss, which all get the same settings. Those
// that decide durability keep their defaults.
func (in *Instance) startPostgres(ctx context.Context) (*pglocal.Server, error) {
	settings := map[string]string{
		"shared_buffers": "1GB", "max_wal_size": "8GB", "max_connections": "300", "shared_preload_libraries": "pg_stat_statements",
		"pg_stat_statements.track_utility": "off", // or each new connection would add its many SET commands
	}
	pg, err := pglocal.Start(ctx, pglocal.Options{Dir: filepath.Join(in.dir, "postgres"), Settings: settings})
	if err != nil {
		return nil, err
	}
	in.onStop(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), process.StopGrace)
		defer cancel()
		_ = pg.StopImmediate(ctx) // the data is deleted next, so a checkpoint would be wasted
	})
	// Every consumer gets a connection, and the last ones serve the probe and River's own work.
	size := min(in.load.Producers, mostProducing) + in.load.Consumers + 8
	pool, err := pgxpool.New(ctx, fmt.Sprintf("%s&pool_max_conns=%d", pg.URL(database), size))
	if err != nil {
		return nil, err
	}
	in.onStop(pool.Close)
	version, _, _ := strings.Cut(pg.Version(), " ")
	in.Servers.Postgres, in.Servers.Database, in.Version = pg.PID(), pool, "on PostgreSQL "+version
	if _, err := pool.Exec(ctx, "CREATE EXTENSION pg_stat_statements"); err != nil {
		return nil, fmt.Errorf("install pg_stat_statements: %w", err)
	}
	if in.load.Standby > 0 {
		return pg, in.startStandby(ctx, pg.URL(database))
	}
	return pg, nil
}

// holdSnapshot begins a transaction that keeps vacuum from removing any row version from now on.
func (in *Instance) holdSnapshot(ctx context.Context) error {
	tx, err := in.Servers.Database.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
	if err != nil {
		return err
	}
	in.onStop(func() { _ = tx.Rollback(ctx) })
	_, err = tx.Exec(ctx, "SELECT")
	return err
}
