package deliver

import (
	"time"

	"github.com/queenmq/queen/services/broker/internal/config"
)

// recheckInterval returns the wait before the next re-check after n empty ones.
func recheckInterval(c config.Flow, n int) time.Duration {
	if n < c.Threshold {
		return min(c.InitialInterval, c.MaxInterval)
	}
	grown := float64(c.InitialInterval) * float64(n+1) * c.Multiplier
	return time.Duration(min(grown, float64(c.MaxInterval)))
}

// Some clients use the same 30 s for their own request timeout and for the wait that they ask for.
// Responding slightly early saves them a broken connection.
const (
	longPoll   = 20 * time.Second
	earlyReply = 250 * time.Millisecond
)

func waitFor(timeout time.Duration) time.Duration {
	if timeout >= longPoll {
		return timeout - earlyReply
	}
	return timeout
}
