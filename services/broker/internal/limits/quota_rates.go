package limits

import (
	"time"

	"golang.org/x/time/rate"
)

// limiter returns a token bucket. A rate of 0 means no limit.
func limiter(perSecond, burst int) *rate.Limiter {
	if perSecond <= 0 {
		return rate.NewLimiter(rate.Inf, 0)
	}
	return rate.NewLimiter(rate.Limit(perSecond), max(burst, 1))
}

// adjust sets a bucket to the tenant's rate, or to the configured one if quota is nil. With a
// tenant's rate, the burst keeps the configured ratio of burst to rate.
func adjust(l *rate.Limiter, quota *int64, perSecond, burst int) *rate.Limiter {
	limit, size := rate.Inf, 0
	switch {
	case quota != nil && *quota <= 0:
		limit = 0 // with a size of 0, this rejects everything
	case quota != nil:
		limit, size = rate.Limit(*quota), proportional(*quota, perSecond, burst)
	case perSecond > 0:
		limit, size = rate.Limit(perSecond), max(burst, 1)
	}
	if l == nil {
		return rate.NewLimiter(limit, size)
	}
	if l.Limit() != limit || l.Burst() != size {
		now := time.Now()
		l.SetLimitAt(now, limit)
		l.SetBurstAt(now, size)
	}
	return l
}

// proportional returns the burst for a tenant's own rate. It uses the configured ratio of burst to
// rate, or 2 if no rate is configured.
func proportional(own int64, perSecond, burst int) int {
	ratio := 2.0
	if perSecond > 0 {
		ratio = float64(burst) / float64(perSecond)
	}
	return int(min(max(float64(own)*ratio, 1), maxBurst))
}

const maxBurst = 1 << 30

// tokens tracks the tokens that a request has taken, so that they can be returned if another bucket
// rejects it.
type tokens struct {
	now   time.Time
	taken []*rate.Reservation
}

// take takes n tokens, or takes none and returns how long to wait for them. If n exceeds the burst,
// the excess becomes a debt. never is true if the bucket admits nothing.
func (t *tokens) take(l *rate.Limiter, n int) (wait time.Duration, never bool) {
	if n == 0 || l.Limit() == rate.Inf {
		return 0, false
	}
	burst := l.Burst()
	if burst == 0 {
		return 0, true
	}
	for first := true; n > 0; first = false {
		part := min(n, burst)
		r := l.ReserveN(t.now, part)
		if !r.OK() {
			return 0, true // the burst was lowered concurrently
		}
		if wait = r.DelayFrom(t.now); first && wait > 0 {
			r.CancelAt(t.now)
			return wait, false
		}
		t.taken = append(t.taken, r)
		n -= part
	}
	return 0, false
}

// giveBack returns all tokens that were taken.
func (t *tokens) giveBack() {
	for i := len(t.taken) - 1; i >= 0; i-- {
		t.taken[i].CancelAt(t.now)
	}
}

// TakeRate takes n tokens from a tenant's bucket, and reports whether it had them. The bucket is
// created if it is nil, and follows the tenant's own rate if own is not nil. Calls for one bucket
// must not overlap.
func TakeRate(bucket *rate.Limiter, own *int64, perSecond, burst, n int) (_ *rate.Limiter, ok bool) {
	bucket = adjust(bucket, own, perSecond, burst)
	t := tokens{now: time.Now()}
	wait, never := t.take(bucket, n)
	return bucket, wait == 0 && !never
}
