package reports

import (
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

func (in *instruments) tenants(meter metric.Meter) (err error) {
	in.suspended, err = meter.Int64ObservableGauge("queen.tenants.suspended",
		metric.WithDescription("Tenants that are not active, by state and cause."))
	in.all = append(in.all, in.suspended)
	return err
}

// observeTenants also reports zeros, so that each series exists before the first suspension.
func (in *instruments) observeTenants(o metric.Observer, s *snapshot) {
	for _, state := range []string{"suspending", "suspended", "erasing", "erased"} {
		for _, cause := range []string{"operator", "split", "otherCell"} {
			o.ObserveInt64(in.suspended, s.suspended[state][cause], metric.WithAttributes(attribute.String("state", state), attribute.String("cause", cause)))
		}
	}
}
