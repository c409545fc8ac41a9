package timers

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/rates"

	"github.com/queenmq/queen/pkg/logging"
)

// totals counts timers since the process started.
type totals struct{ claimed, fired, stale, failed, deadLettered atomic.Int64 }

func (s *totals) add(d Report) {
	s.claimed.Add(int64(d.Claimed))
	s.fired.Add(int64(d.Fired))
	s.stale.Add(int64(d.Stale))
	s.failed.Add(int64(d.Failed))
	s.deadLettered.Add(int64(d.DeadLettered))
}

// Rates adds the timer and key totals, and the result of the last probe, to the periodic statistics
// log line.
func (s *Sweeper) Rates(r *rates.Sample) {
	m := &s.totals
	r.Total(logging.KeyClaimedRate, m.claimed.Load())
	r.Total(logging.KeyFiredRate, m.fired.Load())
	r.Total(logging.KeyStaleRate, m.stale.Load())
	r.Total(logging.KeyFailedRate, m.failed.Load())
	r.Total(logging.KeyDeadLetteredRate, m.deadLettered.Load())
	r.Total(logging.KeyPrunedRate, s.keys.Pruned())
	r.State(slog.Int64(logging.KeyDue, s.metrics.dueNow.Load()), slog.Duration(logging.KeyLate, time.Duration(s.metrics.oldest.Load())),
		slog.Int64(logging.KeyPressure, s.metrics.pressure.Load()))
}
