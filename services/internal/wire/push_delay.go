package wire

import (
	"math"
	"net/http"
	"strconv"
	"time"
)

const (
	memberDelay     = "delayMs"
	memberDeliverAt = "deliverAt"
	// maxPushDelayMs is ten years, like the longest interval of a schedule.
	maxPushDelayMs = 3650 * 24 * 60 * 60 * 1000
)

// WithoutDelay rejects the names under which users ask for a delay, unless they are known members. To ignore
// one would deliver the message early.
func (n *Names) WithoutDelay(advice string) *Names {
	for _, name := range []string{
		memberDelay, memberDeliverAt, "delay", "delaySeconds", "delaySec", "delaySecs", "delayMillis", "delayMilliseconds", "delayUntil", "deliverAfter",
	} {
		n = n.with(mistake{folded: fold(name), meant: noIndex, advice: advice, unlessZero: true})
	}
	return n
}

// pushDelay says when one item is due: after a time, or else at one.
type pushDelay struct {
	item  int
	after time.Duration
	at    time.Time
}

// delay reads when an item is due, and reports false if that is now.
func (f *Fields) delay(item int) (pushDelay, bool) {
	d := pushDelay{item: item, at: f.Time(memberDeliverAt)}
	if text, given := f.Scalar(memberDelay); given {
		// A delay is often the difference of two times, and then has a fraction.
		millis, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(millis) || millis < 0 || millis > maxPushDelayMs {
			f.Invalid(memberDelay, "a number of milliseconds from 0 to "+strconv.Itoa(maxPushDelayMs))
			return d, false
		}
		d.after = time.Duration(math.Ceil(millis)) * time.Millisecond
	}
	if d.after > 0 && !d.at.IsZero() {
		f.Reject(memberDeliverAt, "only one of %q and %q is allowed", memberDelay, memberDeliverAt)
	}
	return d, d.after > 0 || d.at.After(time.Now())
}

// delayedError comes with the items of a valid push that delays some of them. A PushItem cannot hold a delay,
// so the push is an error for every caller but the broker, which asks for the delays.
type delayedError []pushDelay

func (e delayedError) Error() string { return e.Unwrap().Error() }

func (e delayedError) Unwrap() error {
	return &Error{http.StatusBadRequest, "items[" + strconv.Itoa(e[0].item) + "]: a delay is not supported here"}
}

// EachDelay visits the delayed items in their order.
func (e delayedError) EachDelay(visit func(item int, after time.Duration, at time.Time)) {
	for _, d := range e {
		visit(d.item, d.after, d.at)
	}
}
