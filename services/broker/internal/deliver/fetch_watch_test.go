package deliver

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/store"
)

// growingLog is a store in which every partition has the same high watermark.
type growingLog struct {
	FetchStore
	high, probes atomic.Int64
}

func (l *growingLog) ProbeFetches(_ context.Context, positions []store.FetchPosition) (found []int, _ error) {
	l.probes.Add(1)
	for i, p := range positions {
		if p.Offset < l.high.Load() {
			found = append(found, i)
		}
	}
	return found, nil
}

func TestWatchesFindWritesWithAndWithoutAnAnnouncement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log, hub, tenant := &growingLog{}, signal.NewHub(), uuid.New()
		s := NewFetcher(FetchDeps{Store: log, Hub: hub, Maintenance: func() bool { return false }, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler)})
		go func() { _ = signal.RunPolls(t.Context(), s.Logger, s.Polls()...) }()
		settle := func() {
			time.Sleep(4 * signal.Tick)
			synctest.Wait()
		}
		join := func(offset int64) (<-chan struct{}, func()) {
			e := store.FetchEntry{Queue: "q", Partition: "p", Offset: offset}
			return s.watches.join(tenant, []store.FetchEntry{e, e})
		}
		time.Sleep(4 * recheckEvery)
		settle()
		require.Zero(t, log.probes.Load(), "no statement without a waiting fetch")

		first, leaveFirst := join(0)
		second, leaveSecond := join(1)
		var popWoken atomic.Bool
		pop := hub.Register(signal.Topic{Tenant: tenant, Queue: "q", Partition: "p", Class: "g"}, signal.SleeperFunc(func() { popWoken.Store(true) }))
		defer pop.Close()
		require.False(t, pop.Rest())
		settle()
		require.Empty(t, first)

		log.high.Store(1)
		hub.Wake(tenant, "q", "p")
		settle()
		require.Len(t, first, 1, "before the next re-check")
		require.Empty(t, second, "it has nothing to read")
		require.True(t, popWoken.Load())

		late, leaveLate := join(0)
		settle()
		require.Len(t, late, 1, "the write was announced between its read and its wait")

		log.high.Store(2)
		time.Sleep(recheckEvery)
		synctest.Wait()
		require.Len(t, second, 1)

		leaveFirst()
		leaveSecond()
		leaveLate()
		require.Empty(t, s.watches.all)
	})
}
