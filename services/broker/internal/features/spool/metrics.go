package spool

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
)

// metrics counts drained messages by their result.
type metrics struct {
	stored, duplicate, rejected, erased *telemetry.Counter
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	drained, err := telemetry.NewCounters(meter, "queen.file_buffer_drained", "Messages that have left the disk spool, by result.")
	of := func(result string) *telemetry.Counter { return drained.With(attribute.String("result", result)) }
	return &metrics{stored: of("stored"), duplicate: of("duplicate"), rejected: of("rejected"), erased: of("erased")}, err
}

// gauges lists the gauges of a spool.
var gauges = []struct {
	name, help string
	value      func(*Stats) int64
}{
	{"pending", "Messages in the disk spool.", func(s *Stats) int64 { return s.Pending }},
	{"suspended", "Messages in the disk spool that are set aside for suspended tenants.", func(s *Stats) int64 { return s.Suspended }},
	{"suspended_bytes", "Size of the files that the disk spool has set aside for suspended tenants.", func(s *Stats) int64 { return s.SuspendedBytes }},
	{"failed", "Messages that could not be written to the disk spool since the broker started.", func(s *Stats) int64 { return s.Unwritten }},
	{"bytes", "Size of the files of the disk spool.", func(s *Stats) int64 { return s.Bytes }},
	{"max_bytes", "FILE_BUFFER_MAX_BYTES, or 0 without a disk spool.", func(s *Stats) int64 { return s.MaxBytes }},
	{"failed_files", "Files in the folder failed of the disk spool.", func(s *Stats) int64 { return int64(s.FailedFiles) }},
	{"oldest_age_seconds", "Age of the oldest message in the disk spool.", func(s *Stats) int64 {
		if s.Oldest.IsZero() {
			return 0
		}
		return int64(max(time.Since(s.Oldest), 0).Seconds())
	}},
	{"key_missing", "1 while the disk spool waits for an encryption key.", func(s *Stats) int64 {
		if s.KeyMissing {
			return 1
		}
		return 0
	}},
}

// Observe exports the gauges of a spool. They are all 0 if s is nil.
func Observe(meter metric.Meter, s *Spool) error {
	instruments, all, errs := make([]metric.Int64Observable, len(gauges)), make([]metric.Observable, len(gauges)), make([]error, len(gauges))
	for i, g := range gauges {
		instruments[i], errs[i] = meter.Int64ObservableGauge("queen.file_buffer_"+g.name, metric.WithDescription(g.help))
		all[i] = instruments[i]
	}
	_, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		stats := s.Stats()
		for i, g := range gauges {
			o.ObserveInt64(instruments[i], g.value(&stats))
		}
		return nil
	}, all...)
	return errors.Join(append(errs, err)...)
}
