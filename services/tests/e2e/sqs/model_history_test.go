package sqs_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

// A call with an unknown outcome takes effect never, or at any time after it began: the statement of
// a killed broker can still commit. A call that was not made has no outcome.
const (
	callSucceeded = "succeeded"
	callRejected  = "rejected"
	callUnknown   = "unknown"
)

// wallClock reads the clock that the database uses, and not the monotonic one.
func wallClock() time.Time { return time.Now().Round(0) }

// timedCall is one request. The rules use only bounds that hold however long it took.
type timedCall struct {
	began, ended time.Time
	outcome      string
	seconds      int32 // the visibility timeout that it asked for
}

func (c timedCall) earliestExpiry() time.Time {
	return c.began.Add(time.Duration(c.seconds) * time.Second)
}

func (c timedCall) doneBefore(at time.Time) bool {
	return c.outcome == callSucceeded && c.ended.Before(at)
}

func (c timedCall) maybeBefore(at time.Time) bool {
	return (c.outcome == callSucceeded || c.outcome == callUnknown) && c.began.Before(at)
}

func (c timedCall) maybeAfter(at time.Time) bool {
	return c.outcome == callUnknown || c.outcome == callSucceeded && c.ended.After(at)
}

func (c timedCall) String() string {
	if c.outcome == "" {
		return "none"
	}
	return fmt.Sprintf("(%s to %s, %d s, %s)", c.began.Format("04:05.0000"), c.ended.Format("04:05.0000"), c.seconds, c.outcome)
}

// recordedDelivery is a received message, with the calls that its consumer made one after the other.
type recordedDelivery struct {
	in, count int
	message   types.Message
	behind    []string // the bodies before it in the response
	receive   timedCall
	changes   []timedCall
	deletion  timedCall
}

// hiddenUntil returns the earliest time at which the delivery can have ended.
func (d *recordedDelivery) hiddenUntil() time.Time {
	possible := []time.Time{d.receive.earliestExpiry()}
	for _, c := range d.changes {
		switch c.outcome {
		case callSucceeded:
			possible[0] = c.earliestExpiry()
		case callUnknown:
			possible = append(possible, c.earliestExpiry())
		}
	}
	return slices.MinFunc(possible, time.Time.Compare)
}

// messageHistory is all that the clients saw of a message. Deliveries with a lost response are missing.
type messageHistory struct {
	body       string
	id         string // empty if the outcome of the send is unknown
	due        time.Time
	previous   *messageHistory // in its FIFO group
	deliveries []*recordedDelivery
}

func (h *messageHistory) String() string {
	lines := []string{h.body}
	for _, d := range h.deliveries {
		lines = append(lines, fmt.Sprintf("  delivery %d from queue %d %v behind %v, changes %v, deletion %v", d.count, d.in, d.receive, d.behind, d.changes, d.deletion))
	}
	return strings.Join(lines, "\n")
}

// check returns a broken rule. Both queues must be empty, and all clients must have stopped.
func (l *modelLoad) check() error {
	for _, h := range l.messages {
		slices.SortFunc(h.deliveries, func(a, b *recordedDelivery) int { return a.count - b.count })
		err := h.checkNotLost()
		for i, d := range h.deliveries {
			err = cmp.Or(err, h.checkDelivery(d, l.fifo), h.checkOrder(d))
			for _, later := range h.deliveries[i+1:] {
				err = cmp.Or(err, d.checkRedelivery(later))
			}
		}
		if err != nil {
			return fmt.Errorf("%w\nhistory of %v", err, h)
		}
	}
	return nil
}

func (h *messageHistory) checkNotLost() error {
	if len(h.deliveries) == 0 {
		if h.id != "" {
			return errors.New("lost before its first delivery")
		}
		return nil
	}
	last := h.deliveries[len(h.deliveries)-1]
	if !slices.ContainsFunc(h.deliveries, func(d *recordedDelivery) bool { return d.in == last.in && d.deletion.maybeAfter(last.receive.began) }) {
		return errors.New("lost: it is gone, and nobody deleted it")
	}
	return nil
}

func (h *messageHistory) checkDelivery(d *recordedDelivery, fifo bool) error {
	switch {
	case h.id != "" && h.id != *d.message.MessageId:
		return fmt.Errorf("sent with id %s and delivered with %s", h.id, *d.message.MessageId)
	case d.receive.ended.Before(h.due):
		return errors.New("delivered during its delay")
	case (d.in == inDeadLetters) != (d.count > modelMaxReceives):
		return fmt.Errorf("delivery %d came from the wrong queue", d.count)
	case d.deletion.outcome == callRejected && (!fifo || d.deletion.ended.Before(d.hiddenUntil())):
		return fmt.Errorf("the valid handle of delivery %d was rejected", d.count)
	}
	return nil
}

// checkRedelivery also finds a message that is in both queues, or twice in one: its copies repeat a
// receive count, or one of them is delivered while the other is hidden or deleted.
func (d *recordedDelivery) checkRedelivery(later *recordedDelivery) error {
	switch {
	case later.count == d.count:
		return fmt.Errorf("two deliveries have the count %d", d.count)
	case later.receive.ended.Before(d.hiddenUntil()):
		return fmt.Errorf("delivered while delivery %d hid it", d.count)
	// A late delete does not reach a message that has moved to the other queue.
	case d.deletion.doneBefore(d.hiddenUntil()), d.in == later.in && d.deletion.doneBefore(later.receive.began):
		return errors.New("delivered after its deletion")
	}
	return nil
}

// checkOrder requires that each earlier message of the group is earlier in the response or has left the queue.
func (h *messageHistory) checkOrder(d *recordedDelivery) error {
	for earlier := h.previous; earlier != nil; earlier = earlier.previous {
		if !slices.Contains(d.behind, earlier.body) && earlier.outlasts(d) {
			return fmt.Errorf("delivery %d overtook %v", d.count, earlier)
		}
	}
	return nil
}

// outlasts reports whether the message certainly left the queue of another's delivery only after it.
func (h *messageHistory) outlasts(other *recordedDelivery) bool {
	var seen, deleted, hidden, moved bool
	for _, d := range h.deliveries {
		switch at := other.receive.ended; {
		case d.in != other.in:
			moved = d.in == inDeadLetters
		case d.receive.began.After(at):
			return true
		default:
			seen, deleted, hidden = true, deleted || d.deletion.maybeBefore(at), hidden || d.hiddenUntil().After(at)
		}
	}
	return seen && !deleted && (hidden || !moved)
}
