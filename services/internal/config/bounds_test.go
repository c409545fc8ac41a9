package config_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

type Embedded struct {
	Share int `envconfig:"BOUNDS_SHARE" default:"1" between:"0,1"`
}

type bounded struct {
	Embedded
	Count  int `envconfig:"BOUNDS_COUNT" default:"5" between:"-1,10_000" floor:"1" ceiling:"100"`
	Nested struct {
		Wait time.Duration `envconfig:"BOUNDS_WAIT_MS" default:"50" between:"1,1000" floor:"10"`
	}
}

func TestTagsBoundValuesOnBothSides(t *testing.T) {
	for name, c := range map[string]struct{ low, high, below, above, allowed string }{
		"BOUNDS_SHARE":   {"0", "1", "-1", "2", "a whole number between 0 and 1"},
		"BOUNDS_COUNT":   {"-1", "10000", "-2", "10001", "a whole number between -1 and 10000"},
		"BOUNDS_WAIT_MS": {"1", "1000", "0", "1001", "a number of milliseconds between 1 and 1000"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, value := range []string{c.low, c.high} {
				t.Setenv(name, value)
				require.NoError(t, config.Load(new(bounded)))
			}
			for _, value := range []string{c.below, c.above} {
				t.Setenv(name, value)
				require.EqualError(t, config.Load(new(bounded)), "configuration: 1 problem\n  "+name+`="`+value+`": `+c.allowed+" is allowed")
			}
		})
	}
}

func TestTagsRaiseAndLowerValidValues(t *testing.T) {
	t.Setenv("BOUNDS_COUNT", "101")
	t.Setenv("BOUNDS_WAIT_MS", "9")
	var c bounded
	require.NoError(t, config.Load(&c))
	require.Equal(t, 100, c.Count)
	require.Equal(t, 10*time.Millisecond, c.Nested.Wait)

	log, lines := logtest.NewRecorder()
	config.WarnUnknown(t.Context(), log, nil, &c)
	require.Equal(t, 1, strings.Count(lines.String(), "value is below its floor and was raised"))
	require.Regexp(t, `BOUNDS_WAIT_MS\W+requested\W+9\W+effective\W+10\b`, lines.String())
	require.Contains(t, lines.String(), `"value is above its ceiling and was lowered" variable=BOUNDS_COUNT requested=101 effective=100`)
}

func TestAFloorAtTheLowerBoundRaisesEverySmallerValue(t *testing.T) {
	var c struct {
		Count int `envconfig:"BOUNDS_COUNT" between:"2,9" floor:"2"`
	}
	t.Setenv("BOUNDS_COUNT", "-1")
	require.NoError(t, config.Load(&c))
	require.Equal(t, 2, c.Count)
	t.Setenv("BOUNDS_COUNT", "10")
	require.ErrorContains(t, config.Load(&c), "between 2 and 9")
}
