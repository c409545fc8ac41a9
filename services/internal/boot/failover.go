package boot

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"
)

// observeFailover exports what Run finds out.
func (d *Database) observeFailover(meter metric.Meter) error {
	flag := func(name, help string, on func() bool) error {
		_, err := meter.Int64ObservableGauge(name, metric.WithDescription(help),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				var value int64
				if on() {
					value = 1
				}
				o.Observe(value)
				return nil
			}))
		return err
	}
	_, err := meter.Int64ObservableCounter("queen.db_changes",
		metric.WithDescription("Times that the database was found on another server or timeline, restarted, or in another role."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(d.Changes())
			return nil
		}))
	return errors.Join(err,
		flag("queen.db_standby_wait", "1 while commits wait for a synchronous standby.", d.WaitsForStandby),
		flag("queen.db_login_failing", "1 while new connections fail because of a password, a privilege or a certificate.", d.LoginFailing))
}
