package deliver

import (
	"cmp"
	"time"
)

// Config holds the settings of a Service. Zero values take the defaults, which
// are those of POP_WAIT_* in the documentation.
type Config struct {
	// InitialInterval is the first interval between the re-checks that all pops
	// parked on one topic share (100 ms).
	InitialInterval time.Duration
	// BackoffThreshold is the number of empty re-checks before the interval grows (3).
	BackoffThreshold int
	// BackoffMultiplier is the factor by which the interval grows (2.0).
	BackoffMultiplier float64
	// MaxInterval is the longest interval (1 s).
	MaxInterval time.Duration
	// PendingGate puts the cheap pending probe before the re-checks of the
	// single-partition and discovery routes; wildcard pops always have it.
	PendingGate bool
	// MaxParked is the number of pops that may wait at once (20000).
	MaxParked int
	// SegmentCache is the memory in bytes for partly delivered segments (32 MiB). A negative value
	// switches the cache off.
	SegmentCache int64
	// ClaimAlone gives every claim a transaction of its own.
	ClaimAlone bool
	// Pace is the interval between the claims of a throttled group. 0 switches the throttle off.
	Pace time.Duration
	// AutopilotOff makes pops ignore autopilot=true.
	AutopilotOff bool
	// AutopilotBatch is the largest batch that autopilot chooses (100).
	AutopilotBatch int
}

// Defaults of Config.
const (
	InitialIntervalDefault   = 100 * time.Millisecond
	BackoffThresholdDefault  = 3
	BackoffMultiplierDefault = 2.0
	MaxIntervalDefault       = time.Second
	MaxParkedDefault         = 20_000
	SegmentCacheDefault      = 32 << 20
	AutopilotBatchDefault    = 100
)

func (c Config) withDefaults() Config {
	c.InitialInterval = cmp.Or(c.InitialInterval, InitialIntervalDefault)
	c.BackoffThreshold = cmp.Or(c.BackoffThreshold, BackoffThresholdDefault)
	c.BackoffMultiplier = cmp.Or(c.BackoffMultiplier, BackoffMultiplierDefault)
	c.MaxInterval = cmp.Or(c.MaxInterval, MaxIntervalDefault)
	c.MaxParked = cmp.Or(c.MaxParked, MaxParkedDefault)
	c.SegmentCache = cmp.Or(c.SegmentCache, SegmentCacheDefault)
	c.AutopilotBatch = cmp.Or(c.AutopilotBatch, AutopilotBatchDefault)
	return c
}

// interval returns the wait before the next re-check after n empty ones.
func (c Config) interval(n int) time.Duration {
	if n < c.BackoffThreshold {
		return min(c.InitialInterval, c.MaxInterval)
	}
	grown := float64(c.InitialInterval) * float64(n+1) * c.BackoffMultiplier
	return time.Duration(min(grown, float64(c.MaxInterval)))
}

// Some clients use the same 30 s for their own request timeout and for the wait that they ask for.
// Responding slightly early saves them a broken connection.
const (
	longPoll   = 20 * time.Second
	earlyReply = 250 * time.Millisecond
)

func (c Config) timeout(timeout time.Duration) time.Duration {
	if timeout >= longPoll {
		return timeout - earlyReply
	}
	return timeout
}
