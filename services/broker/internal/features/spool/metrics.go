package spool

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/services/internal/meters"
)

// metrics counts drained messages by their result.
type metrics struct {
	stored, duplicate, rejected, erased *telemetry.Counter
}

func newMetrics(meter metric.Meter) *metrics {
	drained := meters.NewAtomic(meter, "queen.file_buffer_drained", "Messages that have left the disk spool, by result.")
	return &metrics{
		stored: drained.With("result", "stored"), duplicate: drained.With("result", "duplicate"),
		rejected: drained.With("result", "rejected"), erased: drained.With("result", "erased"),
	}
}

// observe exports the gauges of a spool. They are all 0 if s is nil.
func observe(meter metric.Meter, s *Spool) {
	g := meters.NewGroup(meter)
	pending := g.Int("queen.file_buffer_pending", "", "Messages in the disk spool.")
	suspended := g.Int("queen.file_buffer_suspended", "", "Messages in the disk spool that are set aside for suspended tenants.")
	suspendedSize := g.Int("queen.file_buffer_suspended_bytes", "", "Size of the files that the disk spool has set aside for suspended tenants.")
	unwritten := g.Int("queen.file_buffer_failed", "", "Messages that could not be written to the disk spool since the broker started.")
	size := g.Int("queen.file_buffer_bytes", "", "Size of the files of the disk spool.")
	limit := g.Int("queen.file_buffer_max_bytes", "", "FILE_BUFFER_MAX_BYTES, or 0 without a disk spool.")
	failedFiles := g.Int("queen.file_buffer_failed_files", "", "Files in the folder failed of the disk spool.")
	oldest := g.Int("queen.file_buffer_oldest_age_seconds", "", "Age of the oldest message in the disk spool.")
	keyMissing := g.Int("queen.file_buffer_key_missing", "", "1 while the disk spool waits for an encryption key.")
	g.Observe(func(_ context.Context, o meters.Observer) {
		stats := s.Stats()
		var age time.Duration
		if !stats.Oldest.IsZero() {
			age = max(time.Since(stats.Oldest), 0)
		}
		o.Int(pending, stats.Pending)
		o.Int(suspended, stats.Suspended)
		o.Int(suspendedSize, stats.SuspendedBytes)
		o.Int(unwritten, stats.Unwritten)
		o.Int(size, stats.Bytes)
		o.Int(limit, stats.MaxBytes)
		o.Int(failedFiles, int64(stats.FailedFiles))
		o.Int(oldest, int64(age.Seconds()))
		o.Int(keyMissing, meters.Bit(stats.KeyMissing))
	})
}
