// Package config holds everything an operator can set on a maintainer.
package config

import (
	"context"
	"log/slog"
	"os"

	"github.com/queenmq/queen/services/internal/collector"
	env "github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/opsserver"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/worker"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
	"github.com/queenmq/queen/services/maintainer/internal/stats"
)

// Config is the configuration of a maintainer. Each group of variables is logged as one block at startup.
type Config struct {
	Process worker.Process
	// Each service has its own default operations port, so that all can run on one host.
	Ops opsserver.Config `defaults:"QUEEN_OPS_ADDR=:6641"`
	// The statistics, the metrics and the health probe use one connection each, and one is spare.
	// The retention leader's connection is outside the pool.
	Postgres  pgdb.Config `defaults:"DB_POOL_SIZE=4"`
	Jobs      Jobs
	Logging   logging.Config
	Rates     rates.Config
	Telemetry telemetry.Settings
}

// Jobs configures the background loops.
type Jobs struct {
	Retention retention.Config
	Stats     stats.Config
	Metrics   collector.Config // the metrics that this process stores about itself
}

// Load reads the environment. The error names every problem.
func Load() (*Config, error) {
	c := &Config{}
	if err := env.Load(c); err != nil {
		return nil, err
	}
	c.Process.Identify()
	c.Postgres.ApplicationName = "queen-maintainer"
	return c, nil
}

// Logger returns the logging configuration.
func (c *Config) Logger() logging.Config { return c.Logging }

// Show logs the resolved values, one block per subsystem.
func (c *Config) Show(ctx context.Context, log *slog.Logger) {
	env.Show(ctx, log, "server", &c.Process)
	env.Show(ctx, log, "operations", &c.Ops)
	env.Show(ctx, log, "postgres", &c.Postgres, c.Postgres.TrustAttrs()...)
	env.Show(ctx, log, "jobs", &c.Jobs)
	env.Show(ctx, log, "logging", &c.Logging)
	env.Show(ctx, log, "rates", &c.Rates)
	env.Show(ctx, log, "telemetry", &c.Telemetry)
}

// Warn logs settings that are probably mistakes.
func (c *Config) Warn(ctx context.Context, log *slog.Logger) {
	c.Postgres.WarnTrust(ctx, log)
	if c.Jobs.Retention.Parallelism != 1 {
		log.WarnContext(ctx, "this variable is ignored: retention runs one step at a time",
			slog.String(logging.KeyVariable, "RETENTION_PARALLELISM"))
	}
	env.WarnUnknown(ctx, log, os.Environ(), c)
}
