package timers

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

func TestSleepDependsOnOutcome(t *testing.T) {
	t.Parallel()
	in := func(d time.Duration) *time.Duration { return &d }
	for name, tc := range map[string]struct {
		outcome outcome
		want    time.Duration
	}{
		"work: the floor":                                {outcome{work: true}, 5 * ms},
		"work wins over what is next":                    {outcome{work: true, next: in(time.Hour)}, 5 * ms},
		"work under the least pressure":                  {outcome{work: true, pressure: 1}, 10 * ms},
		"work under pressure, below the ceiling":         {outcome{work: true, pressure: 7}, 640 * ms},
		"work under pressure, at the ceiling":            {outcome{work: true, pressure: 8}, time.Second},
		"empty claim: the least jitter":                  {outcome{emptyClaim: true, jitter: 25 * ms}, 25 * ms},
		"empty claim: the most jitter":                   {outcome{emptyClaim: true, jitter: 200 * ms}, 200 * ms},
		"empty claim: between":                           {outcome{emptyClaim: true, jitter: 99 * ms}, 99 * ms},
		"empty claim: below its band":                    {outcome{emptyClaim: true, jitter: 24 * ms}, 25 * ms},
		"empty claim: above its band":                    {outcome{emptyClaim: true, jitter: 201 * ms}, 200 * ms},
		"empty claim wins over what is next":             {outcome{emptyClaim: true, jitter: 50 * ms, next: in(-time.Hour)}, 50 * ms},
		"empty claim under pressure":                     {outcome{emptyClaim: true, jitter: 100 * ms, pressure: 2}, 400 * ms},
		"empty claim under pressure, at the ceiling":     {outcome{emptyClaim: true, jitter: 200 * ms, pressure: 8}, time.Second},
		"next: overdue":                                  {outcome{next: in(-time.Hour)}, 5 * ms},
		"next: now":                                      {outcome{next: in(0)}, 5 * ms},
		"next: just below the floor":                     {outcome{next: in(4 * ms)}, 5 * ms},
		"next: just above the floor":                     {outcome{next: in(6 * ms)}, 6 * ms},
		"next: just below the ceiling":                   {outcome{next: in(999 * ms)}, 999 * ms},
		"next: just above the ceiling":                   {outcome{next: in(1001 * ms)}, time.Second},
		"next: in a year":                                {outcome{next: in(365 * 24 * time.Hour)}, time.Second},
		"next under pressure":                            {outcome{next: in(0), pressure: 3}, 40 * ms},
		"idle: the ceiling, however long there was none": {outcome{}, time.Second},
		"idle under pressure":                            {outcome{pressure: 8}, time.Second},
		"switched off":                                   {outcome{off: true}, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := defaults()
			require.Equal(t, tc.want, cfg.sleep(tc.outcome))
		})
	}
}

func TestSleepNeverExceedsMaxSleep(t *testing.T) {
	t.Parallel()
	cfg := defaults()
	cfg.MaxSleep = 10 * ms
	require.Equal(t, 10*ms, cfg.sleep(outcome{emptyClaim: true, jitter: 200 * ms}))
	require.Equal(t, 10*ms, cfg.minSleep(outcome{emptyClaim: true, jitter: 200 * ms}))
	require.Equal(t, 10*ms, cfg.sleep(outcome{work: true, pressure: 8}))
	require.Equal(t, 10*ms, cfg.minSleep(outcome{work: true, pressure: 8}))
}

func TestHintsRespectMinimumSleep(t *testing.T) {
	t.Parallel()
	cfg := defaults()
	require.Equal(t, 5*ms, cfg.minSleep(outcome{}))
	require.Equal(t, 5*ms, cfg.minSleep(outcome{work: true}))
	require.Equal(t, 25*ms, cfg.minSleep(outcome{emptyClaim: true, jitter: 150 * ms}))
	require.Equal(t, 80*ms, cfg.minSleep(outcome{pressure: 4}))
}

func TestOutcomeIsEmptyOnlyWithoutTimers(t *testing.T) {
	t.Parallel()
	next := time.Hour
	require.True(t, outcome{}.empty())
	require.False(t, outcome{next: &next}.empty())
	require.False(t, outcome{off: true}.empty(), "what a switched off fire leaves is there")
	require.False(t, outcome{work: true}.empty())
	require.False(t, outcome{emptyClaim: true}.empty())
}
