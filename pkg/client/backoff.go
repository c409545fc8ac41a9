package client

import (
	"math"
	"math/rand/v2"
	"time"
)

// ExponentialBackoff returns a [ConsumerConfig.Backoff] that waits for first after the first attempt, and
// twice as long after each further one, up to limit. A wait varies by up to 10 % in either direction, so
// that partitions do not all return at once. A limit of zero means [MaxRetryDelay].
func ExponentialBackoff(first, limit time.Duration) func(attempt int) time.Duration {
	if limit <= 0 || limit > MaxRetryDelay {
		limit = MaxRetryDelay
	}
	return func(attempt int) time.Duration {
		wait := min(math.Ldexp(float64(max(first, 0)), max(attempt, 1)-1), float64(limit))
		return min(time.Duration(wait*(0.9+0.2*rand.Float64())), limit)
	}
}
