package collector

import (
	"time"
)

// FlushFloor is the minimum flush interval. Smaller values are raised to it.
const FlushFloor = time.Second

// Config sets the flush interval and limits the number of per-queue series.
type Config struct {
	// Flush is the time between two flushes, at least FlushFloor.
	Flush time.Duration `envconfig:"METRICS_FLUSH_MS" default:"60000" between:"0,86_400_000" floor:"1000"`
	// MaxQueues is the number of queues that get their own series in a scrape. The rest are summed
	// under the name "other". With more than a few thousand, a scrape is slow and large.
	MaxQueues int `envconfig:"QUEEN_METRICS_MAX_QUEUES" default:"1000" between:"0,100_000"`
}

// interval returns the effective flush interval.
func (c Config) interval() time.Duration { return max(c.Flush, FlushFloor) }
