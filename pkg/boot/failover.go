package boot

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"
)

// observeFailover exports what Run finds out.
func (d *Database) observeFailover(meter metric.Meter) error {
	_, err1 := meter.Int64ObservableGauge("queen.db_standby_wait",
		metric.WithDescription("1 while commits wait for a synchronous standby."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			var waits int64
			if d.WaitsForStandby() {
				waits = 1
			}
			o.Observe(waits)
			return nil
		}))
	_, err2 := meter.Int64ObservableCounter("queen.db_changes",
		metric.WithDescription("Times that the database was found on another server or timeline, restarted, or in another role."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(d.Changes())
			return nil
		}))
	return errors.Join(err1, err2)
}
