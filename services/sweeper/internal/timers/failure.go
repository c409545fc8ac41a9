package timers

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
)

// These are the failure classes, used as metric label values.
const (
	classTransient     = "transient"     // not caused by the timer
	classPermanent     = "permanent"     // recurs on every attempt
	classConfiguration = "configuration" // the schema is missing an object or privilege
	classLost          = "lost"          // the response was lost and the timer was not fired
)

// unclaimReason describes why timers are released without using an attempt.
type unclaimReason struct {
	text    string
	backoff time.Duration
}

// stopping releases timers without a backoff, so that another sweeper can take them.
var stopping = unclaimReason{text: "released because the sweeper stopped"} //nolint:gochecknoglobals // a constant

// notPacked releases the timers that a batch has left out, although they are not at fault.
var notPacked = unclaimReason{text: "released because an earlier timer failed, or its batch took too long to pack"} //nolint:gochecknoglobals // a constant

// backoff returns the delay after a number of permanent failures. r, in [0, 1), selects a point
// between least and a bound that doubles with each failure, up to most.
func backoff(least, most time.Duration, failures int, r float64) time.Duration {
	return least + time.Duration(r*float64(lifecycle.Doubled(failures, least, most)-least))
}

// unclaim releases timers without using an attempt.
func (d *drain) unclaim(ctx context.Context, timers []*claimedTimer, why unclaimReason) {
	d.release(ctx, timers, TimerFailure{Backoff: why.backoff, Error: why.text, Transient: true, MaxAttempts: d.cfg.MaxAttempts})
}

// transient handles a failure that the timers did not cause.
func (d *drain) transient(ctx context.Context, timers []*claimedTimer, err error) {
	d.fail(err)
	d.logFailure(ctx, "timers could not be fired and will be tried again", timers, err)
	d.countFailed(ctx, classTransient, len(timers))
	d.unclaim(ctx, timers, unclaimReason{text: err.Error(), backoff: d.cfg.TransientBackoff})
}

// misconfigured handles a schema error. It uses an attempt, so that retries back off. The timers
// are not at fault, so none is dead-lettered, and all fire once the schema is repaired.
func (d *drain) misconfigured(ctx context.Context, timers []*claimedTimer, err error) {
	d.fail(err)
	d.logFailure(ctx, "timers could not be fired: the schema lacks a required object or privilege", timers, err)
	d.countFailed(ctx, classConfiguration, len(timers))
	d.countAttempt(ctx, timers, err)
}

// rejected handles timers that failed permanently.
func (d *drain) rejected(ctx context.Context, timers []*claimedTimer, err error) {
	d.logFailure(ctx, "timers cannot be fired", timers, err)
	d.countFailed(ctx, classPermanent, len(timers))
	if exhausted := d.countAttempt(ctx, timers, err); len(exhausted) > 0 {
		d.metrics.poisoned.Add(ctx, int64(len(exhausted)))
		d.deadLetter(ctx, timers, exhausted, err)
	}
}

// countAttempt records a failed attempt and releases the timers with a backoff that depends on
// their attempts. It returns the timers that have no attempts left.
func (d *drain) countAttempt(ctx context.Context, timers []*claimedTimer, err error) (exhausted []ExhaustedTimer) {
	byAttempts := map[int][]*claimedTimer{}
	for _, h := range timers {
		byAttempts[h.Attempts] = append(byAttempts[h.Attempts], h)
	}
	for attempts, group := range byAttempts {
		out, _ := d.release(ctx, group, TimerFailure{
			Backoff: backoff(d.cfg.BackoffMin, d.cfg.BackoffMax, attempts+1, rand.Float64()),
			Error:   err.Error(), MaxAttempts: d.cfg.MaxAttempts,
		})
		exhausted = append(exhausted, out.Exhausted...)
	}
	return exhausted
}

// release ends the lease on timers, skipping those that this sweeper no longer holds. It retries
// transient errors, because the fault that broke the fire's connection often breaks this one too,
// and the timers would otherwise wait for a long lease to expire. It uses its own timeout, since
// ctx may already be cancelled.
func (d *drain) release(ctx context.Context, timers []*claimedTimer, f TimerFailure) (out Failed, ok bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ReleaseTimeout)
	defer cancel()
	keys := make([]HeldTimer, len(timers))
	for i, h := range timers {
		keys[i] = HeldTimer{TimerKey: h.TimerKey, Token: h.Token}
	}
	out, err := d.db.TimersFail(ctx, keys, f)
	for err != nil && sqlcall.Classify(err) == sqlcall.Transient && lifecycle.Sleep(ctx, releaseRetryDelay) {
		out, err = d.db.TimersFail(ctx, keys, f)
	}
	if err != nil {
		if sqlcall.Classify(err) == sqlcall.Transient {
			d.interrupted.Store(true) // an error that lasted for the whole timeout is an outage
		}
		d.fail(err)
		d.logFailure(ctx, "timers could not be released", timers, err)
		return out, false
	}
	return out, true
}

// deadLetter moves timers without attempts left to the dead-letter queue, with the payload that a
// consumer would have received. If that fails, they are fired again after their backoff, fail, and
// return here.
func (d *drain) deadLetter(ctx context.Context, timers []*claimedTimer, exhausted []ExhaustedTimer, cause error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ReleaseTimeout)
	defer cancel()
	byKey := make(map[TimerKey]*claimedTimer, len(timers))
	for _, h := range timers {
		byKey[h.TimerKey] = h
	}
	for _, e := range exhausted {
		deadLetter := d.deadLetterOf(byKey[e.TimerKey], cause)
		archived, err := d.db.TimerDeadLetter(ctx, deadLetter, d.cfg.MaxAttempts)
		if err != nil {
			d.logFailure(ctx, "timer could not be dead-lettered and will be tried again", []*claimedTimer{byKey[e.TimerKey]}, err)
			if sqlcall.Classify(err) == sqlcall.Transient {
				d.fail(err)
				return
			}
			continue
		}
		if !archived { // the timer was rescheduled in the meantime
			continue
		}
		d.metrics.deadLettered.Add(ctx, 1)
		d.metrics.phases.Rows(ctx, phases.Fire, 1)
		d.count(func(sum *Report) { sum.DeadLettered++ })
		d.log.WarnContext(ctx, "timer was dead-lettered", slog.String(logging.KeyTenant, e.Tenant.String()),
			slog.String(logging.KeyQueue, e.Queue), slog.String(logging.KeyTimerKey, e.Key), slog.Int(logging.KeyAttempt, e.Attempts), logging.Err(cause))
	}
}

// deadLetterOf returns a dead letter with the decompressed payload of a timer, or with the stored
// bytes if they cannot be decompressed. It is encrypted if the message would have been.
func (d *drain) deadLetterOf(h *claimedTimer, cause error) TimerLetter {
	l := TimerLetter{TimerKey: h.TimerKey, Payload: h.Payload, KeyID: h.KeyID, Error: cause.Error()}
	payload, err := d.builder.payload(h)
	key := d.builder.key(h)
	if h.KeyID != "" && (err != nil || key == nil) {
		return l // the stored envelope
	}
	if err == nil {
		l.Payload = payload
	}
	if key != nil {
		l.Payload, l.KeyID = key.Seal(nil, l.Payload), key.ID()
	}
	return l
}

func (d *drain) claimFailed(ctx context.Context, err error) {
	d.fail(err)
	d.logFailure(ctx, "timers could not be claimed", nil, err)
}

func (d *drain) countFailed(ctx context.Context, class string, n int) {
	d.metrics.failures.With("class", class).Add(ctx, int64(n))
	d.count(func(sum *Report) { sum.Failed += n })
}

// logFailure logs a failure, at most once per errorLogInterval for each kind.
func (s *Sweeper) logFailure(ctx context.Context, what string, timers []*claimedTimer, err error) {
	s.logMu.Lock()
	q, ok := s.logLimits[what]
	if !ok {
		q = &logging.Quiet{Every: errorLogInterval}
		s.logLimits[what] = q
	}
	left, ok := q.Speak()
	s.logMu.Unlock()
	if ok {
		attrs := []slog.Attr{slog.String(logging.KeyReason, what), slog.Int(logging.KeyCount, len(timers)), slog.Int(logging.KeyNotLogged, left)}
		if len(timers) > 0 && timers[0] != nil { // a fire has few partitions, so the first is representative
			attrs = append(attrs, slog.String(logging.KeyTenant, timers[0].Tenant.String()),
				slog.String(logging.KeyQueue, timers[0].Queue), slog.String(logging.KeyPartition, timers[0].Partition))
		}
		s.log.LogAttrs(ctx, slog.LevelWarn, "work on timers failed", append(attrs, logging.Err(err))...)
	}
}

// DatabaseChanged ends the drain in progress, whose claims the new server may lack.
func (s *Sweeper) DatabaseChanged() { s.interrupted.Store(true) }

// isOutage reports whether a call failed for a reason that affects all timers alike. After any other
// failure, such as a locked partition, the other timers must be able to go ahead.
func isOutage(err error) bool { return sqlcall.Ambiguous(err) || errors.Is(err, pgdb.ErrPool) }

// resume ends the leases and backoffs that an outage has left, because their partitions wait for
// them. It does nothing if there was no outage.
func (s *Sweeper) resume(ctx context.Context) error {
	if !s.interrupted.Swap(false) {
		return nil
	}
	err := s.db.TimersResume(ctx, max(s.cfg.Lease, s.cfg.TransientBackoff))
	if isOutage(err) {
		s.interrupted.Store(true)
	}
	return err
}
