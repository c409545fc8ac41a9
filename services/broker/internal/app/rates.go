package app

import (
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/store"
)

// newRates builds the reporter of the periodic statistics in the log.
func (a *App) newRates() *rates.Reporter {
	r := rates.New(a.cfg.Rates, a.log, a.traffic, a.db.Rates, a.core.Admission.Rates)
	r.Detail(func(ctx context.Context, _ time.Duration) { a.logSizes(ctx) })
	r.Detail(func(ctx context.Context, elapsed time.Duration) { a.logQueues(ctx, elapsed) })
	return r
}

// loggedQueues is how many of the busiest queues get a line of their own.
const loggedQueues = 10

// percentiles are the names of quantiles in the log.
var percentiles = map[string]string{"0.5": "p50", "0.99": "p99"}

// traffic samples the message rates and the durations of their database calls.
func (a *App) traffic(s *rates.Sample) {
	n := a.core.Counters.Totals()
	s.Total(logging.KeyPushRate, n.PushMessages)
	s.Total(logging.KeyPopRate, n.PopMessages)
	s.Total(logging.KeyAckRate, n.AckSuccess)
	s.Total(logging.KeyAckFailedRate, n.AckFailed)
	s.Total(logging.KeyPushRequestsRate, n.PushRequests)
	s.Total(logging.KeyPopRequestsRate, n.PopRequests)
	s.Total(logging.KeyPopEmptyRate, n.PopEmpty)
	s.Total(logging.KeyAckRequestsRate, n.AckRequests)
	s.Total(logging.KeyTransactionsRate, n.Transactions)
	for _, op := range []dbcall.Op{dbcall.Push, dbcall.Pop, dbcall.Ack} {
		a.core.Calls.EachMillis(op, func(quantile string, ms float64) {
			key := op.String() + "_ms_" + percentiles[quantile]
			s.State(slog.Float64(key, math.Round(ms*100)/100)) //nolint:sloglint // push, pop and ack, as all else is named
		})
	}
	s.State(slog.Int(logging.KeyParked, a.core.Pops.Waiting()))
}

// logSizes logs how much memory the process and its caches take.
func (a *App) logSizes(ctx context.Context) {
	a.log.InfoContext(ctx, "sizes", slog.Float64(logging.KeyRSSGB, math.Round(float64(collector.ResidentBytes())/(1<<30)*1000)/1000),
		slog.Int64(logging.KeyDedupBytes, a.core.Dedup.Bytes()), slog.Int64(logging.KeyRegistryBytes, a.core.Registry.Bytes()), slog.Int64(logging.KeySegmentCacheBytes, a.core.Pops.CachedBytes()))
}

// logQueues logs the rates of the busiest queues.
func (a *App) logQueues(ctx context.Context, elapsed time.Duration) {
	for _, t := range a.core.Counters.Busiest(loggedQueues) {
		attrs := []slog.Attr{
			slog.String(logging.KeyQueue, t.Key.Name()),
			slog.Float64(logging.KeyPushRate, rates.PerSecond(t.Pushed, elapsed)), slog.Float64(logging.KeyPopRate, rates.PerSecond(t.Popped, elapsed)),
			slog.Float64(logging.KeyAckRate, rates.PerSecond(t.Acked, elapsed)), slog.Int64(logging.KeyParked, t.Parked),
		}
		if tenant := t.Key.Tenant(); tenant != store.DefaultTenant() {
			attrs = append(attrs, slog.String(logging.KeyTenant, tenant.String()))
		}
		a.log.LogAttrs(ctx, slog.LevelInfo, "queue rates", attrs...)
	}
}
