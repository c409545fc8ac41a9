package collector

import (
	"errors"
	"time"

	"github.com/queenmq/queen/services/internal/config"
)

const (
	// FlushDefault is the default flush interval.
	FlushDefault = time.Minute
	// FlushFloor is the minimum flush interval. Smaller values are raised to it.
	FlushFloor = time.Second
	flushMax   = 24 * time.Hour
	// QueuesMax is the upper bound of MaxQueues. With more than a few thousand queues, a scrape is
	// slow and large.
	QueuesMax = 100_000
)

// Config sets the flush interval and limits the number of per-queue series.
type Config struct {
	// Flush is the time between two flushes, at least FlushFloor.
	Flush time.Duration `envconfig:"METRICS_FLUSH_MS" default:"60000"`
	// MaxQueues is the number of queues that get their own series in a scrape. The rest are summed
	// under the name "other".
	MaxQueues int `envconfig:"QUEEN_METRICS_MAX_QUEUES" default:"1000"`
}

// Validate checks the bounds. An interval below FlushFloor is valid and is raised.
func (c Config) Validate() error {
	return errors.Join(
		config.MillisBetween("METRICS_FLUSH_MS", c.Flush, 0, flushMax),
		config.Between("QUEEN_METRICS_MAX_QUEUES", c.MaxQueues, 0, QueuesMax),
	)
}

// interval returns the effective flush interval.
func (c Config) interval() time.Duration { return max(c.Flush, FlushFloor) }
