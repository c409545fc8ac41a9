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

// Pops returns a configuration for pops that are not throttled, and have a pending gate only if flow has it.
func Pops(flow config.Flow) *config.Config {
	cfg := Defaults(config.Config{Flow: flow})
	cfg.Flow.PendingGate, cfg.PopFusion.MaxPace = flow.PendingGate, 0
	cfg.Flow.SegmentCacheMB = max(cfg.Flow.SegmentCacheMB, 0) // -1 stands for no cache
	return &cfg
}

// KV is like Defaults, and also chooses a concurrency.
func KV(cfg config.KV) config.KV {
	cfg.Concurrency = cmp.Or(cfg.Concurrency, 12)
	return Defaults(cfg)
}
