package retention

import "errors"

// ErrNotLeader reports that the cycle was skipped because another replica holds the lock.
var ErrNotLeader = errors.New("another replica holds the retention lock (737001)")
