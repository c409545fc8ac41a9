// Package config holds everything an operator can set on a sweeper.
package config

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"

	"github.com/queenmq/queen/services/internal/collector"
	env "github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/encryption"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/opsserver"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/worker"
	"github.com/queenmq/queen/services/sweeper/internal/staging"
	"github.com/queenmq/queen/services/sweeper/internal/timers"
)

// Config is the configuration of a sweeper. Each field is logged as one block at startup.
type Config struct {
	Process worker.Process
	// Each service has its own default operations port, so that all can run on one host.
	Ops opsserver.Config `defaults:"QUEEN_OPS_ADDR=:6642"`
	// Probes and claims, key maintenance, the switches, staging and the metrics use one connection
	// each. The rest of the pool is for fires.
	Postgres   pgdb.Config `defaults:"DB_POOL_SIZE=8"`
	Sweeper    Sweeper
	Encryption encryption.Config
	Mesh       hints.Config
	Metrics    collector.Config
	Logging    logging.Config
	Rates      rates.Config
	Telemetry  telemetry.Settings
}

// Sweeper holds the settings specific to this service.
type Sweeper struct {
	// Enabled turns on firing, moving and pruning. If it is false, the process runs but does no work.
	Enabled bool `envconfig:"QUEEN_SWEEPER" default:"true"`
	Timers  timers.Config
	Staging staging.Config
	// ZstdLevel is the compression level for the messages that the sweeper stores.
	ZstdLevel int `envconfig:"QUEEN_V2_ZSTD_LEVEL" default:"3" between:"1,22"`
}

// Load reads the environment. The error names every problem.
func Load() (*Config, error) {
	c := &Config{}
	if err := env.Load(c); err != nil {
		return nil, err
	}
	c.Process.Identify()
	c.Postgres.ApplicationName = "queen-sweeper"
	return c, nil
}

// Validate checks the constraints that span several blocks.
func (c *Config) Validate() error {
	// The pool's own validation rejects a size below 2.
	if fires, most := c.Sweeper.Timers.Parallelism, c.Postgres.PoolSize-1; most > 0 && fires > most {
		return &env.ValueError{
			Name: "QUEEN_SWEEPER_PARALLELISM", Value: strconv.Itoa(fires),
			Allowed: fmt.Sprintf("less than DB_POOL_SIZE (%d), so that probes have a connection,", c.Postgres.PoolSize),
		}
	}
	return nil
}

// Logger returns the logging configuration.
func (c *Config) Logger() logging.Config { return c.Logging }

// Show logs the resolved values, one block per subsystem.
func (c *Config) Show(ctx context.Context, log *slog.Logger) {
	env.Show(ctx, log, "server", &c.Process)
	env.Show(ctx, log, "operations", &c.Ops)
	env.Show(ctx, log, "postgres", &c.Postgres, c.Postgres.TrustAttrs()...)
	env.Show(ctx, log, "sweeper", &c.Sweeper)
	env.Show(ctx, log, "encryption", &c.Encryption)
	env.Show(ctx, log, "mesh", &c.Mesh, slog.Bool(logging.KeyOn, c.Mesh.On()))
	env.Show(ctx, log, "metrics", &c.Metrics)
	env.Show(ctx, log, "logging", &c.Logging)
	env.Show(ctx, log, "rates", &c.Rates)
	env.Show(ctx, log, "telemetry", &c.Telemetry)
}

// Warn logs settings that are probably mistakes.
func (c *Config) Warn(ctx context.Context, log *slog.Logger) {
	c.Postgres.WarnTrust(ctx, log)
	if lease, statement := c.Sweeper.Timers.Lease, time.Duration(c.Postgres.StatementTimeout)*time.Millisecond; lease < statement {
		// This is only a warning: a fire locks its rows and checks the lease first, so no timer is
		// lost or duplicated.
		log.WarnContext(ctx, "the lease is shorter than QUEEN_STMT_TIMEOUT_MS, so a slow claim can return timers whose lease has expired",
			slog.String(logging.KeyVariable, "QUEEN_SWEEPER_LEASE_MS"), slog.Duration(logging.KeyLease, lease), slog.Duration(logging.KeyStatementTimeout, statement))
	}
	env.WarnUnknown(ctx, log, os.Environ(), c)
}
