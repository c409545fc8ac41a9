package boot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// Observe registers metrics for the connection pool, commit durability and process uptime.
func (d *Database) Observe(meter metric.Meter) error {
	began := time.Now()
	_, err := meter.Int64ObservableGauge("queen.uptime_seconds", metric.WithDescription("Age of the process."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(int64(time.Since(began).Seconds()))
			return nil
		}))
	if err := errors.Join(err, d.observePool(meter), d.observeWaits(meter), d.observeSettings(meter), d.observeConditions(meter), d.observeFailover(meter)); err != nil {
		return fmt.Errorf("create process metrics: %w", err)
	}
	return nil
}

// states lists the connection pool gauges.
var states = [...]struct { //nolint:gochecknoglobals // a constant
	name, state, help string
	value             func(*pgdb.Stat) int
}{
	{"queen.db_pool_size", "size", "Open connections.", func(s *pgdb.Stat) int { return s.Size }},
	{"queen.db_pool_idle", "idle", "Open connections that are idle.", func(s *pgdb.Stat) int { return s.Idle }},
	{"queen.db_pool_active", "active", "Connections in use.", func(s *pgdb.Stat) int { return s.InUse }},
	{"queen.db_pool_max", "max", "Maximum number of open connections.", func(s *pgdb.Stat) int { return s.Max }},
	{"queen.db_pool_waiting", "waiting", "Callers waiting for a connection.", func(s *pgdb.Stat) int { return s.Waiting }},
}

func (d *Database) observePool(meter metric.Meter) error {
	var errs []error
	for _, g := range states {
		_, err := meter.Int64ObservableGauge(g.name, metric.WithDescription(g.help),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				s := d.Stat()
				o.Observe(int64(g.value(&s)))
				return nil
			}))
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// observeWaits registers counters for the number and duration of waits for a connection.
func (d *Database) observeWaits(meter metric.Meter) error {
	_, err1 := meter.Int64ObservableCounter("queen.db_pool_waits",
		metric.WithDescription("Times that a caller had to wait for a connection because none was idle."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(d.Stat().Waits)
			return nil
		}))
	_, err2 := meter.Float64ObservableCounter("queen.db_pool_wait", metric.WithUnit("s"),
		metric.WithDescription("Total time spent waiting for a connection."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			o.Observe(d.Stat().WaitTime.Seconds())
			return nil
		}))
	return errors.Join(err1, err2)
}

// ObserveStates exports an additional connection pool as one gauge with a state label.
func (d *Database) ObserveStates(meter metric.Meter, name, help string) error {
	_, err := meter.Int64ObservableGauge(name, metric.WithDescription(help),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			s := d.Stat()
			for _, g := range states {
				o.Observe(int64(g.value(&s)), metric.WithAttributes(attribute.String("state", g.state)))
			}
			return nil
		}))
	if err != nil {
		return fmt.Errorf("create pool metrics: %w", err)
	}
	return nil
}
