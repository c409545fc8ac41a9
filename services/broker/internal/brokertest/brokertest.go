// Package brokertest builds parts of a broker for the tests of other parts.
package brokertest

import (
	"cmp"
	"log/slog"
	"reflect"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/limits"
	env "github.com/queenmq/queen/services/internal/config"
)

// Defaults returns a block of the configuration in which each zero field has the default of its variable.
func Defaults[T any](block T) T {
	var defaults T
	if err := env.Load(&defaults); err != nil {
		panic(err)
	}
	overlay(reflect.ValueOf(&defaults).Elem(), reflect.ValueOf(block))
	return defaults
}

func overlay(to, from reflect.Value) {
	switch {
	case from.IsZero() || !to.CanSet():
	case from.Kind() == reflect.Struct:
		for i := range from.NumField() {
			overlay(to.Field(i), from.Field(i))
		}
	default:
		to.Set(from)
	}
}

// Admission returns an Admission without metrics, by default with 32 slots.
func Admission(cfg limits.AdmissionConfig) *limits.Admission {
	cfg.Slots = cmp.Or(cfg.Slots, 32)
	return limits.NewAdmission(Defaults(cfg), noop.Meter{})
}

// Quotas returns Quotas without metrics, and without the rate limits that cfg omits.
func Quotas(cfg limits.QuotaConfig, db limits.QuotaStore, log *slog.Logger) *limits.Quotas {
	all := Defaults(cfg)
	all.ReadRate, all.WriteRate, all.BrokerRate = cfg.ReadRate, cfg.WriteRate, cfg.BrokerRate
	all.Horizon = cmp.Or(cfg.Horizon, Defaults(config.Timers{}).Horizon())
	return limits.NewQuotas(all, db, noop.Meter{}, log)
}

// Pops is like Defaults for the configuration of pops. A SegmentCacheMB of -1 stands for no cache.
func Pops(flow config.Flow) config.Flow {
	flow = Defaults(flow)
	flow.SegmentCacheMB = max(flow.SegmentCacheMB, 0)
	return flow
}
