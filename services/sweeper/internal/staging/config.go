package staging

import (
	"errors"
	"time"

	"github.com/queenmq/queen/pkg/config"
)

// dedupCacheMax is the upper bound of the dedup cache, in MiB.
const dedupCacheMax = 1 << 20

// Config tunes the loop. The tags are read by pkg/config.
type Config struct {
	// Poll is the time between probes while messages keep coming.
	Poll time.Duration `envconfig:"QUEEN_SWEEPER_STAGING_POLL_MS" default:"20"`
	// DedupCacheMB bounds the cache of dedup windows, in MiB. Only partitions that are sent messages
	// with transaction ids use it.
	DedupCacheMB int `envconfig:"QUEEN_SWEEPER_DEDUP_CACHE_MB" default:"64"`
}

// Defaults returns the configuration that applies when no variable is set.
func Defaults() Config { return Config{Poll: 20 * time.Millisecond, DedupCacheMB: 64} }

// Validate checks the bounds.
func (c Config) Validate() error {
	return errors.Join(
		config.MillisBetween("QUEEN_SWEEPER_STAGING_POLL_MS", c.Poll, time.Millisecond, maxPoll),
		config.Between("QUEEN_SWEEPER_DEDUP_CACHE_MB", c.DedupCacheMB, 1, dedupCacheMax),
	)
}
