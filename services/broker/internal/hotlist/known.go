package hotlist

import (
	"slices"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/store"
)

// knownMax limits the pushes that are remembered. A push that is forgotten only costs the watch query its lookups.
const knownMax = 8192

// knownMargin covers the time by which a poll is late.
const knownMargin = 250 * time.Millisecond

// knownPushes holds this broker's pushes of about the last WatchSpan, oldest first.
type knownPushes struct {
	mu     sync.Mutex // protects the fields below; never held with another lock
	pushes []store.KnownPush
	times  []int64
}

// Stored records a push whose messages the caller announces, so that the watch query leaves it out. The query
// would otherwise look up every partition of it, and cause an empty claim for those that are consumed meanwhile.
func (l *List) Stored(push store.KnownPush) {
	if l == nil {
		return
	}
	k := &l.known
	k.mu.Lock()
	defer k.mu.Unlock()
	now := l.now()
	old, _ := slices.BinarySearch(k.times, now-int64(WatchSpan+knownMargin))
	old = max(old, len(k.times)+1-knownMax)
	k.pushes, k.times = append(k.pushes[old:], push), append(k.times[old:], now)
}

// Known returns the pushes that were recorded within a time.
func (l *List) Known(within time.Duration) []store.KnownPush {
	if l == nil {
		return nil
	}
	k := &l.known
	k.mu.Lock()
	defer k.mu.Unlock()
	first, _ := slices.BinarySearch(k.times, l.now()-int64(within))
	return slices.Clone(k.pushes[first:])
}
