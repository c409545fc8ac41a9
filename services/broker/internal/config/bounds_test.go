package config_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
)

func loadNumber(t *testing.T, name string, value int) (*config.Config, error) {
	t.Helper()
	cleanEnv(t, "JWT_SECRET", strings.Repeat("s", 32), name, strconv.Itoa(value))
	return config.Load()
}

func TestNumbersAreBoundedOnBothSides(t *testing.T) {
	const day = 86_400_000
	for name, bounds := range map[string][2]int{
		"FILE_BUFFER_EVENTS_PER_FILE":     {1, 1 << 20},
		"FILE_BUFFER_MAX_BYTES":           {1, 1 << 40},
		"JWT_CLOCK_SKEW":                  {0, 86_400},
		"JWT_JWKS_REFRESH_INTERVAL":       {1, 604_800},
		"JWT_JWKS_TIMEOUT_MS":             {1, 60_000},
		"METRICS_FLUSH_MS":                {0, day},
		"QUEEN_ACK_REGISTRY_MB":           {1, 1 << 20},
		"QUEEN_ADMISSION_MAX_WAITING":     {1, 1_000_000},
		"QUEEN_BROWSE_PREVIEW_BYTES":      {1, 1 << 20},
		"QUEEN_CACHE_REFRESH_INTERVAL_MS": {1000, day},
		"QUEEN_DEDUP_CACHE_MB":            {1, 1 << 20},
		"QUEEN_FETCH_SAFE_FLOOR_MS":       {1, day},
		"QUEEN_HOTLIST_RESEED_MS":         {1000, day},
		"QUEEN_KV_CELL_RATE":              {0, 10_000_000},
		"QUEEN_KV_MAX_TENANTS":            {1, 1_000_000},
		"QUEEN_KV_QUOTA_REFRESH_MS":       {0, day},
		"QUEEN_KV_READ_BURST":             {0, 10_000_000},
		"QUEEN_KV_READ_RATE":              {0, 10_000_000},
		"QUEEN_KV_WRITE_BURST":            {0, 10_000_000},
		"QUEEN_KV_WRITE_RATE":             {0, 10_000_000},
		"QUEEN_LOG_RATES_MS":              {0, day},
		"QUEEN_MAX_PARKED_POPS":           {1, 1_000_000},
		"QUEEN_SEGMENT_CACHE_MB":          {0, 1 << 20},
		"QUEEN_SHUTDOWN_DELAY_MS":         {0, 300_000},
		"QUEEN_TIMERS_MAX_HORIZON_S":      {1, 3_153_600_000},
		"QUEEN_TIMERS_MAX_OPS_PER_CALL":   {1, 1024},
		"QUEEN_TIMERS_MAX_PAYLOAD_BYTES":  {1, 64 << 20},
		"QUEEN_V2_FUSION_MAX_INFLIGHT":    {0, 1024},
		"QUEEN_WEBHOOK_MAX_PER_TENANT":    {1, 1 << 20},
	} {
		for _, good := range bounds {
			_, err := loadNumber(t, name, good)
			require.NoError(t, err)
		}
		for _, bad := range []int{bounds[0] - 1, bounds[1] + 1} {
			allowed := fmt.Sprintf("a whole number between %d and %d", bounds[0], bounds[1])
			if strings.HasSuffix(name, "_MS") && bad < 0 {
				allowed = "a whole number of milliseconds, 0 or more,"
			} else if strings.HasSuffix(name, "_MS") {
				allowed = fmt.Sprintf("a number of milliseconds between %d and %d", bounds[0], bounds[1])
			}
			_, err := loadNumber(t, name, bad)
			require.ErrorContains(t, err, fmt.Sprintf(`%s="%d": %s is allowed`, name, bad, allowed))
		}
	}
}

func TestNumbersAreRaisedToTheirFloorsAndLoweredToTheirCeilings(t *testing.T) {
	millis := func(d time.Duration) int { return int(d.Milliseconds()) }
	limit := func(ceiling int) map[int]int {
		return map[int]int{0: 1, 1: 1, 2: 2, ceiling: ceiling, ceiling + 1: ceiling}
	}
	interval := map[int]int{0: 1000, 999: 1000, 1000: 1000, 1001: 1001, 86_400_000: 86_400_000}
	for name, tc := range map[string]struct {
		effective map[int]int
		get       func(*config.Config) int
	}{
		"QUEEN_KV_MAX_VALUE_BYTES":   {limit(65536), func(c *config.Config) int { return c.KV.MaxValueBytes }},
		"QUEEN_KV_MAX_KEY_BYTES":     {limit(512), func(c *config.Config) int { return c.KV.MaxKeyBytes }},
		"QUEEN_KV_MAX_OPS_PER_CALL":  {limit(256), func(c *config.Config) int { return c.KV.MaxOps }},
		"QUEEN_KV_MAX_KEYS_PER_CALL": {limit(4096), func(c *config.Config) int { return c.KV.MaxKeys }},
		"QUEEN_KV_PREFIX_LIMIT":      {limit(1000), func(c *config.Config) int { return c.KV.PrefixLimit }},
		"QUEEN_KV_QUOTA_REFRESH_MS":  {interval, func(c *config.Config) int { return millis(c.KV.Refresh) }},
		"METRICS_FLUSH_MS":           {interval, func(c *config.Config) int { return millis(c.Metrics.Flush) }},
		"QUEEN_LOG_RATES_MS":         {interval, func(c *config.Config) int { return millis(c.Rates.Every) }},
		"QUEEN_SHUTDOWN_DELAY_MS":    {map[int]int{0: 0, 300_000: 300_000}, func(c *config.Config) int { return millis(c.Server.ShutdownDelay) }},
	} {
		for set, want := range tc.effective {
			got, err := loadNumber(t, name, set)
			require.NoError(t, err)
			require.Equal(t, want, tc.get(got), "%s=%d", name, set)
		}
	}
}

func TestTheLongestHorizonOfTimersFitsADuration(t *testing.T) {
	got, err := loadNumber(t, "QUEEN_TIMERS_MAX_HORIZON_S", 3_153_600_000)
	require.NoError(t, err)
	require.Equal(t, 100*365*24*time.Hour, got.Timers.Horizon())
}
