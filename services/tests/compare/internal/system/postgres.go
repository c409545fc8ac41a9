package system

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/pkg/pglocal"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const database = "postgres"

// startPostgres starts the server of Queen, River and pgmq, which all get the same settings. Those
// that decide durability keep their defaults.
func (in *Instance) startPostgres(ctx context.Context) (*pglocal.Server, error) {
	settings := map[string]string{"shared_buffers": "1GB", "max_wal_size": "8GB", "max_connections": "300"}
	if in.load.IdleGroups > 0 {
		settings["shared_preload_libraries"] = "pg_stat_statements"
		settings["pg_stat_statements.track_utility"] = "off" // or each new connection would add its many SET commands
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
	// Every producer and consumer gets a connection, and the rest serve the probe and River's own work.
	pool, err := pgxpool.New(ctx, fmt.Sprintf("%s&pool_max_conns=%d", pg.URL(database), in.load.Producers+in.load.Consumers+8))
	if err != nil {
		return nil, err
	}
	in.onStop(pool.Close)
	version, _, _ := strings.Cut(pg.Version(), " ")
	in.Servers.Postgres, in.Servers.Database, in.Version = pg.PID(), pool, "on PostgreSQL "+version
	return pg, nil
}
