package webhooks

import (
	"math"
	"time"
)

const (
	// Requests begin slowInterval apart once the endpoint has seemed down for failuresToSlow partitions in a row.
	failuresToSlow = 10
	slowInterval   = time.Second
	// maxWait limits how long Retry-After stops the requests for other partitions.
	maxWait = time.Minute
	// timerSlack is how late a request may begin without delaying the next ones. Timers are too coarse
	// for high rates otherwise.
	timerSlack = 10 * time.Millisecond
)

// throttle decides when the next request of a webhook may begin. Requests are evenly spaced, without bursts.
type throttle struct {
	rateInterval time.Duration // 0 without ratePerSecond
	last         time.Time     // when the last request was due
	notBefore    time.Time
	failed       map[string]bool // the partitions that have failed since the endpoint last seemed up
	slow         bool
}

func (t *throttle) setRate(perSecond *float64, now time.Time) {
	if t.rateInterval = 0; perSecond != nil {
		t.rateInterval = time.Duration(float64(time.Second) / *perSecond)
	}
	// The wait that the previous broker has left may stem from a lower rate.
	if latest := now.Add(max(t.rateInterval, maxWait)); t.notBefore.After(latest) {
		t.notBefore = now.Add(t.rateInterval)
	}
}

func (t *throttle) interval() time.Duration {
	if t.slow {
		return max(t.rateInterval, slowInterval)
	}
	return t.rateInterval
}

// next returns the earliest time of the next request.
func (t *throttle) next() time.Time { return later(t.last.Add(t.interval()), t.notBefore) }

// allows returns how many requests may begin within d.
func (t *throttle) allows(now time.Time, d time.Duration) int {
	switch left := now.Add(d).Sub(later(t.next(), now)); {
	case left < 0:
		return 0
	case t.interval() == 0:
		return math.MaxInt
	default:
		return int(left/t.interval()) + 1
	}
}

// begin records a request, which must not be before next.
func (t *throttle) begin(now time.Time) {
	if t.last = t.next(); now.Sub(t.last) > timerSlack || t.interval() > 10*timerSlack {
		t.last = now
	}
}

// repeat records a further request that has begun out of turn.
func (t *throttle) repeat() { t.last = t.last.Add(t.rateInterval) }

// waitUntil lets no request begin before until.
func (t *throttle) waitUntil(until time.Time) { t.notBefore = later(t.notBefore, until) }

func (t *throttle) fail(partition string) {
	if t.slow {
		return
	}
	if t.failed == nil {
		t.failed = map[string]bool{}
	}
	t.failed[partition] = true
	t.slow = len(t.failed) >= failuresToSlow
}

func (t *throttle) forgetFailures() { t.failed, t.slow = nil, false }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
