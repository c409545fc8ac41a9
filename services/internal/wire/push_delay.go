package wire

import (
	"math"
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

// Delay says when one item of a push is due.
type Delay struct {
	Item  int           // the position in the request
	After time.Duration // counts by the database's clock
	At    time.Time     // used if After is 0
}

// delay reads when an item is due, and reports false if that is now.
func (f *Fields) delay(item int) (Delay, bool) {
	d := Delay{Item: item, At: f.Time(memberDeliverAt)}
	if text, given := f.Scalar(memberDelay); given {
		// A delay is often the difference of two times, and then has a fraction.
		millis, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(millis) || millis < 0 || millis > maxPushDelayMs {
			f.Invalid(memberDelay, "a number of milliseconds from 0 to "+strconv.Itoa(maxPushDelayMs))
			return d, false
		}
		d.After = time.Duration(math.Ceil(millis)) * time.Millisecond
	}
	if d.After > 0 && !d.At.IsZero() {
		f.Reject(memberDeliverAt, "only one of %q and %q is allowed", memberDelay, memberDeliverAt)
	}
	return d, d.After > 0 || d.At.After(time.Now())
}
