package limits

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

func TestRatesLogSlotsAndWaitersPerClass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := NewAdmission(AdmissionConfig{Slots: 1, MaxWaiting: 10}, noop.Meter{})
		release, err := g.Acquire(t.Context(), ClassPush)
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _, _ = g.Acquire(ctx, ClassPop) }()
		synctest.Wait()
		time.Sleep(250 * time.Millisecond)

		log, lines := logtest.NewRecorder()
		var sent int64
		r := rates.New(rates.Config{}, log, g.Rates, func(s *rates.Sample) {
			s.Total("sent_s", sent)
			sent++
		})
		over, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- r.Run(over) }()
		time.Sleep(rates.EveryFloor)
		synctest.Wait()
		stop()
		require.NoError(t, <-done)
		require.Contains(t, lines.String(), `adm_budget=1 adm_lanes.round="0/1 +0" adm_lanes.ack="0/1 +0" adm_lanes.pop="0/1 +1" adm_lanes.push="1/1 +0"`)
		require.Contains(t, lines.String(), `adm_lanes.maint="0/1 +0" oldest_wait_ms=1250`)
		cancel()
		release()
		synctest.Wait()
	})
}
