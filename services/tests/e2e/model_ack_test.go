package e2e_test

import (
	"slices"
	"time"
)

// item is one ack together with its expected result.
type item struct {
	id, status string
	delay      *time.Duration

	success, noop  bool
	dlq, unapplied bool
	late           bool   // it became a dead letter after the cursor had passed it
	err            string // the start of the text
}

// ackOutcome is what an ack does beyond the results of its items.
type ackOutcome struct {
	released    bool
	conflated   int           // the messages that conflation skipped before a completed one
	least, most time.Duration // the bounds of the wait that begins, or 0
}

// ack applies the items of one partition, lease and group.
func (m *model) ack(r reader, lease string, items []item) ackOutcome {
	out := m.decide(r, lease, items)
	m.keepFailed(r, lease, items, out.released)
	return out
}

func (m *model) decide(r reader, lease string, items []item) (out ackOutcome) {
	c := m.cursors[r]
	switch {
	case c == nil:
		reject(items, "consumer not found")
		return out
	case lease != "" && (c.worker != lease || !c.live):
		reject(items, leaseText)
		return out
	case c.halted >= 0 && slices.ContainsFunc(items, func(it item) bool { return m.offset(r, it.id) >= c.halted }):
		m.seen["ack rejected by a halt"]++
		reject(items, "partition halted")
		return out
	case c.batchEnd < 0 && slices.ContainsFunc(items, func(it item) bool { return m.offset(r, it.id) > max(c.committed, c.deliveredEnd) }):
		m.seen["ack of what was never delivered"]++
		reject(items, "no leased batch")
		return out
	}
	if worker, first := c.worker, max(c.committed+1, c.attemptOffset); c.batchEnd >= 0 && !c.conflated {
		defer func() { m.passImplicitly(r, c, worker, first, c.committed, items) }()
	}
	head, stop := m.firstSignal(r, c, items)
	before := c.committed
	for i := range items {
		switch it := &items[i]; {
		case !it.success || it.noop:
		case it.status == "completed" && (stop < 0 || m.offset(r, it.id) < stop) && !m.passesFailure(r, lease, it, items):
			c.committed = max(c.committed, m.offset(r, it.id))
			c.settled(m.offset(r, it.id))
		default:
			it.unapplied = it != head || c.batchEnd < 0
		}
	}
	if first := before + 1; c.batchEnd < 0 {
		m.complete(r, first, c.committed)
	} else if c.conflated {
		m.complete(r, max(first, c.batchEnd), c.committed)
	} else {
		m.complete(r, max(first, c.attemptOffset), c.committed)
	}
	c.consumed += c.committed - before
	if c.conflated && c.committed > before {
		m.seen["conflated ack"]++
		out.conflated = c.committed - before - 1
	}
	if c.retries == 0 {
		m.spent[r] = map[int]int{}
	}
	switch {
	case c.batchEnd < 0 && c.committed >= c.awaited:
		c.waiting, c.awaited = false, -1
	case c.batchEnd < 0:
	case head != nil:
		out = m.fail(r, c, head)
		if head.dlq {
			return out
		}
	case c.committed >= c.batchEnd:
		c.reset()
		out.released, c.mayForget = true, true
	}
	// The row is written only if the ack changes something.
	if out.released || c.committed > before {
		c.retries = m.mostSpent(r)
	}
	return out
}

func (m *model) offset(r reader, id string) int { return slices.Index(m.partitions[r.partition], id) }

// mostSpent returns the highest retry count of any message above the cursor.
func (m *model) mostSpent(r reader) (most int) {
	for at, n := range m.spent[r] {
		if at > m.cursors[r].committed {
			most = max(most, n)
		}
	}
	return most
}

// attempt returns the attempt of the message at an offset.
func (m *model) attempt(r reader, at int) int {
	c := m.peek(r)
	switch {
	case c.retries == 0:
		return 1 + c.expiries[at]
	case m.conflates[r.group]:
		return 1 + c.expiries[at] + m.mostSpent(r)
	}
	return 1 + c.expiries[at] + m.spent[r][at]
}

// firstSignal resolves the items. It returns the lowest one that is not completed, and the offset
// that the cursor must stay below, or -1. Without a leased batch, so does the first message
// that no item completes.
func (m *model) firstSignal(r reader, c *cursor, items []item) (head *item, stop int) {
	stop = -1
	completed := map[int]bool{}
	for i := range items {
		it := &items[i]
		switch at := m.resolve(r, c, it); {
		case at < 0:
		case it.status == "completed":
			completed[at] = true
		case head == nil || at < stop || at == stop && rank(it.status) > rank(head.status):
			head, stop = it, at
		}
	}
	next := max(c.committed+1, c.attemptOffset)
	for completed[next] {
		next++
	}
	if c.batchEnd < 0 && (stop < 0 || next < stop) {
		stop = next
	}
	return head, stop
}

func reject(items []item, text string) {
	for i := range items {
		items[i].err = text
	}
}

func rank(status string) int {
	return slices.Index([]string{"", "retry", "failed", "unprocessable", "dlq"}, status)
}

// resolve sets an item's expected result. It returns the item's offset, or -1 if the item has no
// effect. The messages that a lease skips, by conflation or after a purge, count as committed.
func (m *model) resolve(r reader, c *cursor, it *item) int {
	at := m.offset(r, it.id)
	settled := at >= 0 && (at <= c.committed || c.conflated && at < c.batchEnd || c.batchEnd >= 0 && at < m.start[r.partition])
	switch {
	case settled && it.status == "completed":
		it.success, it.noop = true, true
	case settled:
		it.err = committedText
	case at < 0 || (c.batchEnd >= 0 && at > c.batchEnd):
		it.err = unresolvedText
	default:
		it.success = true
		return at
	}
	return -1
}

// fail applies the first non-completed status of an ack to the lease and the retry budget.
func (m *model) fail(r reader, c *cursor, head *item) ackOutcome {
	at, conflated := m.offset(r, head.id), c.conflated
	if conflated { // a push never resets the budget
		m.spent[r] = map[int]int{at: m.mostSpent(r)}
	}
	spent := m.spent[r][at]
	out := ackOutcome{released: true}
	m.refund(r, c, head, at)
	c.release()
	switch exhausted := head.status == "failed" && spent >= m.retryLimit; {
	case (exhausted || head.status == "unprocessable") && m.halts:
		m.seen["halt by failure"]++
		c.halted = at
	case head.status == "dlq", head.status == "unprocessable", exhausted && m.deadOn:
		head.dlq = true
		m.deadLetter(r, at, causeAck, conflated)
	case exhausted:
		c.pass(at, conflated)
	case head.delay != nil:
		m.seen["delayMs"]++
		c.awaited, out.least, out.most = at, *head.delay, *head.delay
	case head.status == "failed" && m.delayOn:
		m.seen["retry delay"]++
		c.awaited = at
		out.least, out.most = m.retryDelay(spent)
	}
	if head.status == "failed" && spent < m.retryLimit {
		m.spent[r][at]++
	}
	c.waiting = out.most > shortDelay
	return out
}
