package e2e_test

import (
	"slices"
)

// item is one ack together with its expected result.
type item struct {
	id, status string

	success, noop  bool
	dlq, unapplied bool
	err            string
}

// ack applies the items of one partition, lease and group, and reports whether the lease has ended.
func (m *model) ack(r reader, lease string, items []item) (released bool) {
	c := m.cursors[r]
	switch {
	case c == nil:
		reject(items, "consumer not found")
		return false
	case lease != "" && (c.worker != lease || !c.live):
		reject(items, leaseText)
		return false
	}
	before := c.committed
	signal, signalAt, head, newest := "", -1, -1, c.committed
	for i := range items {
		at := m.resolve(r, c, &items[i])
		if at < 0 || items[i].status == "completed" {
			continue
		}
		if signalAt < 0 || at < signalAt || (at == signalAt && rank(items[i].status) > rank(signal)) {
			signal, signalAt, head = items[i].status, at, i
		}
	}
	for i := range items {
		at := slices.Index(m.partitions[r.partition], items[i].id)
		switch it := &items[i]; {
		case !it.success || it.noop:
		case it.status == "completed" && (signalAt < 0 || at < signalAt):
			newest = max(newest, at)
		default:
			it.unapplied = i != head || c.batchEnd < 0
		}
	}
	c.consumed += newest - c.committed
	c.committed = newest
	if c.retries == 0 {
		m.spent[r] = map[int]int{}
	}
	dead := len(m.dead)
	released = m.settle(r, c, signal, signalAt)
	if len(m.dead) > dead {
		items[head].dlq = true
		return released
	}
	// The row is written only if the ack changes something.
	if !released && newest == before {
		return false
	}
	c.retries = 0
	for at, n := range m.spent[r] {
		if at > c.committed {
			c.retries = max(c.retries, n)
		}
	}
	return released
}

func reject(items []item, text string) {
	for i := range items {
		items[i].err = text
	}
}

func rank(status string) int { return slices.Index([]string{"", "retry", "failed", "dlq"}, status) }

// resolve sets an item's expected result. It returns the item's offset, or -1 if the item has no
// effect.
func (m *model) resolve(r reader, c *cursor, it *item) int {
	at := slices.Index(m.partitions[r.partition], it.id)
	switch {
	case at >= 0 && at <= c.committed && it.status == "completed":
		it.success, it.noop = true, true
	case at >= 0 && at <= c.committed:
		it.err = committedText
	case at < 0 || (c.batchEnd >= 0 && at > c.batchEnd):
		it.err = unresolvedText
	default:
		it.success = true
		return at
	}
	return -1
}

// settle applies the first non-completed status of an ack to the lease and the retry budget.
func (m *model) settle(r reader, c *cursor, signal string, at int) (released bool) {
	if c.batchEnd < 0 {
		return false
	}
	switch {
	case signal == "dlq", signal == "failed" && m.spent[r][at] >= m.retryLimit && m.deadOn:
		m.dead = append(m.dead, r.group+" "+r.partition+" "+m.partitions[r.partition][at])
		c.committed = max(c.committed, at)
		c.consumed++
		c.reset()
		return true
	case signal == "failed" && m.spent[r][at] >= m.retryLimit: // dropped
		c.committed = at
		c.consumed++
		c.release()
		return true
	case signal == "failed":
		m.spent[r][at]++
		c.release()
		return true
	case signal == "retry":
		c.release()
		return true
	case c.committed >= c.batchEnd:
		c.reset()
		return true
	}
	return false
}
