package limits

import (
	"fmt"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Error codes and reasons.
const (
	CodeKVDisabled        = "kv_disabled"
	CodeKVQuota           = "kv_quota_exceeded"
	CodeKVUnavailable     = "kv_unavailable"
	CodeTimersDisabled    = "timers_disabled"
	CodeTimersQuota       = "timers_quota_exceeded"
	CodeTimersUnavailable = "timers_unavailable"

	ReasonUnread = "quotas_not_read"
)

// timersHint is added to the error of a call that mixes rejected schedules with other operations.
const timersHint = "cancel with DELETE /api/v1/timers/:queue/:timerKey, which is never rejected"

// KVDemand summarizes the resources that a call of key/value operations needs.
type KVDemand struct {
	Reads, Writes int   // numbers of operations
	Rows, Bytes   int64 // upper bounds on the data that may be created
	InTransaction bool  // the operations are part of a transaction
}

// TimersDemand summarizes the resources that a call of timer operations needs.
type TimersDemand struct {
	Schedules     int  // number of schedules and reschedules
	ReplacesOnly  bool // they add no rows, so the quota does not apply
	Others        bool // the call also has other operations
	InTransaction bool // the operations are part of a transaction
}

// KV admits a call of key/value operations, or rejects it with a *wire.RejectionError. The charge is nil
// if there is nothing to refund.
func (k *Quotas) KV(id uuid.UUID, d KVDemand) (*Charge, error) {
	rejected := func(reason int) { k.metrics.rejectedKV(reason, d.Reads > 0, d.Writes > 0) }
	if !k.Switches().KV {
		rejected(disabled)
		return nil, switchedOff(CodeKVDisabled, "operations on keys are switched off by an operator", d.InTransaction)
	}
	return k.pass(id, request{
		noun: "keys", absent: CodeKVUnavailable, quota: CodeKVQuota, rejected: rejected,
		reads: d.Reads, writes: d.Writes, more: [resources]int64{rows: d.Rows, storedBytes: d.Bytes},
	})
}

// switchedOff returns the error for a disabled feature. It is retryable, except inside a
// transaction, whose client would repeat all the other operations too and treat this broker as
// broken.
func switchedOff(code, detail string, inTransaction bool) *wire.RejectionError {
	r := &wire.RejectionError{Code: code, RetryAfter: pauseRetry, Detail: detail}
	if inTransaction {
		r.RetryAfter = 0
	}
	return r
}

// Timers is like KV for timer operations. Only schedules are limited, but a rejection applies to
// the whole call.
func (k *Quotas) Timers(id uuid.UUID, d TimersDemand) (*Charge, error) {
	if d.Schedules == 0 {
		return nil, nil //nolint:nilnil // a call without schedules is neither charged nor rejected
	}
	c, err := k.schedule(id, d)
	if err != nil && d.Others && !d.InTransaction {
		err.Hint = timersHint
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (k *Quotas) schedule(id uuid.UUID, d TimersDemand) (*Charge, *wire.RejectionError) {
	if !k.Switches().TimersSchedule {
		k.metrics.rejectedTimers(disabled)
		return nil, switchedOff(CodeTimersDisabled,
			"scheduling timers is switched off by an operator; timers that are pending are delivered and can be cancelled", d.InTransaction)
	}
	q := request{noun: "timers", absent: CodeTimersUnavailable, quota: CodeTimersQuota, rejected: k.metrics.rejectedTimers, writes: d.Schedules}
	if !d.ReplacesOnly {
		q.more[timers] = int64(d.Schedules)
	}
	return k.admit(id, q)
}

// request is the common form of KVDemand and TimersDemand.
type request struct {
	noun          string // "keys" or "timers", for error texts
	absent, quota string // error codes
	rejected      func(reason int)
	reads, writes int
	more          [resources]int64
}

// pass calls admit and converts its nil *wire.RejectionError to a nil error.
func (k *Quotas) pass(id uuid.UUID, q request) (*Charge, error) {
	c, rejection := k.admit(id, q)
	if rejection != nil {
		return nil, rejection
	}
	return c, nil
}

// admit checks the grant, the usage and the rate, in that order.
func (k *Quotas) admit(id uuid.UUID, q request) (*Charge, *wire.RejectionError) {
	if rejection := k.granted(id, &q); rejection != nil {
		q.rejected(overQuota)
		return nil, rejection
	}
	t := k.tenant(id)
	charge, full, ok := t.occupy(q.more)
	if !ok {
		q.rejected(overQuota)
		return nil, &wire.RejectionError{
			Code: q.quota, Reason: q.quota,
			Detail: fmt.Sprintf("the quota of %s is used up; reading and deleting stay possible", resourceNames()[full]),
		}
	}
	if rejection := k.takeTokens(t, &q); rejection != nil {
		charge.Refund()
		q.rejected(rateLimited)
		return nil, rejection
	}
	return charge, nil
}

// granted checks whether a tenant may use keys and timers at all.
func (k *Quotas) granted(id uuid.UUID, q *request) *wire.RejectionError {
	r := k.quotas.Load()
	needsGrant := k.cfg.RequireGrant && (!k.cfg.ExemptDefault || id != store.DefaultTenant())
	if r == nil {
		if !needsGrant {
			return nil
		}
		return &wire.RejectionError{
			Code: q.absent, Reason: ReasonUnread, RetryAfter: hotFloor,
			Detail: "the quotas of tenants have not been read yet",
		}
	}
	quota := r.quota(id)
	switch {
	case !quota.Enabled:
		return &wire.RejectionError{Code: wire.CodeFeatureGated, Detail: q.noun + " are disabled for this tenant"}
	case needsGrant && !quota.Granted:
		return &wire.RejectionError{Code: wire.CodeFeatureGated, Detail: q.noun + " are not granted to this tenant"}
	}
	return nil
}

// bucket is a token bucket and the number of tokens that a request needs from it.
type bucket struct {
	limiter *rate.Limiter
	n       int
	whose   string
}

// takeTokens takes a request's tokens from all of its buckets, or from none.
func (k *Quotas) takeTokens(t *tenant, q *request) *wire.RejectionError {
	reads, writes := t.limits()
	take := tokens{now: time.Now()}
	for _, b := range []bucket{
		{reads, q.reads, "the reads of this tenant"}, {writes, q.writes, "the writes of this tenant"}, {k.broker, q.reads + q.writes, "all tenants together"},
	} {
		wait, never := take.take(b.limiter, b.n)
		if wait == 0 && !never {
			continue
		}
		take.giveBack()
		if never {
			wait = k.cfg.Refresh // the quota cannot change before the next read
		}
		return &wire.RejectionError{
			Code: wire.CodeRateLimited, RetryAfter: wait,
			Detail: fmt.Sprintf("%g operations per second are allowed for %s", float64(b.limiter.Limit()), b.whose),
		}
	}
	return nil
}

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
