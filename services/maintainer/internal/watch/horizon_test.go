package watch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAgeOfASlot(t *testing.T) {
	t.Parallel()
	const polls = int64(maxReadings) + 10 // of 100 transactions each
	for name, c := range map[string]struct {
		behind func(next int64) int64
		want   time.Duration
	}{
		"keeps up":  {func(int64) int64 { return 5 }, 0},
		"lags":      {func(int64) int64 { return 350 }, 3 * Every},
		"abandoned": {func(next int64) int64 { return next }, time.Duration(polls-1) * Every},
	} {
		var clock horizonClock
		var age time.Duration
		now := time.Now()
		for next := int64(100); next <= 100*polls; next += 100 {
			now = now.Add(Every)
			age = clock.age(&DatabaseHealth{NextTransaction: next, Horizons: map[string]int64{"slot": c.behind(next)}}, now)
		}
		require.Equal(t, c.want, age, name)
		require.LessOrEqual(t, len(clock.readings), maxReadings, name)
		require.Zero(t, clock.age(&DatabaseHealth{NextTransaction: 100 * polls}, now), "%s, and then dropped", name)
	}
}
