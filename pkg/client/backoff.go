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
		return min(doubling(max(first, 0), limit, attempt, 0.9, 1.1), limit)
	}
}

// doubling returns the nth of the waits that double from first up to limit, times a random factor from low to high.
func doubling(first, limit time.Duration, n int, low, high float64) time.Duration {
	wait := min(math.Ldexp(float64(first), max(n, 1)-1), float64(limit))
	return time.Duration(wait * (low + (high-low)*rand.Float64()))
}
