package e2e_test

import (
	"cmp"
	"slices"
	"strings"
)

// implicitRange is a run of messages that only the ack of a later one has completed. The lease "" stands for any.
type implicitRange struct {
	first, last int
	lease       string
}

const implicitRanges = 8

// setImplicit stores ranges as the database does, which merges the oldest.
func (c *cursor) setImplicit(ranges []implicitRange) {
	ranges = slices.DeleteFunc(ranges, func(g implicitRange) bool { return g.first > g.last })
	slices.SortFunc(ranges, func(a, b implicitRange) int { return a.first - b.first })
	for len(ranges) > implicitRanges {
		if ranges[1].first = ranges[0].first; ranges[0].lease != ranges[1].lease {
			ranges[1].lease = ""
		}
		ranges = ranges[1:]
	}
	c.implicit = ranges
}

// passImplicitly records the messages of the lease from first up to the one before last that no item names.
func (m *model) passImplicitly(r reader, c *cursor, lease string, first, last int, items []item) {
	var added []implicitRange
	for at := first; at < last; at++ {
		switch n := len(added); {
		case slices.ContainsFunc(items, func(it item) bool { return m.offset(r, it.id) == at }):
		case n > 0 && added[n-1].last == at-1:
			added[n-1].last = at
		default:
			added = append(added, implicitRange{at, at, lease})
		}
	}
	if added != nil {
		for i := range c.implicit {
			c.implicit[i].last = min(c.implicit[i].last, first-1)
		}
		c.setImplicit(append(c.implicit, added...))
	}
}

// keepFailed applies the failures that an ack has reported without effect.
func (m *model) keepFailed(r reader, lease string, items []item, released bool) {
	c := m.cursors[r]
	for i := range items {
		it := &items[i]
		at := m.offset(r, it.id)
		if c == nil || at < 0 || it.status == "completed" || it.success && (!it.unapplied || released) {
			continue
		}
		n := slices.IndexFunc(c.implicit, func(g implicitRange) bool {
			return g.first <= at && at <= min(g.last, c.committed) && (lease == "" || cmp.Or(g.lease, lease) == lease)
		})
		switch ended := lease == "" || lease == c.ended; {
		case n >= 0:
			m.deadLetterLate(r, n, at, it)
		case at <= c.committed || at < c.attemptOffset || m.conflates[r.group]:
		case c.batchEnd > at && c.worker == lease && !c.live:
			m.seen["expired lease cut at a failure"]++
			c.batchEnd = at
		case c.halted > at && ended:
			m.seen["halt moved to an earlier failure"]++
			c.halted = at
		case c.awaited > at && ended:
			m.seen["wait moved to an earlier failure"]++
			c.awaited = at
		}
	}
}

// deadLetterLate gives up the message at an offset in the cursor's implicit range n.
func (m *model) deadLetterLate(r reader, n, at int, it *item) {
	c, described := m.cursors[r], strings.Join([]string{r.group, r.partition, it.id, ""}, " ")
	c.settled(at)
	if slices.ContainsFunc(m.dead, func(text string) bool { return strings.HasPrefix(text, described) }) {
		return
	}
	rest := c.implicit[n]
	c.implicit[n].last, rest.first = at-1, at+1
	c.setImplicit(append(c.implicit, rest))
	delete(m.completed, position{r, at})
	if at >= m.start[r.partition] {
		m.seen["dead letter by a late failure"]++
		m.dead = append(m.dead, described+causeAck)
		it.success, it.dlq, it.late, it.err = true, true, true, ""
	}
}

// report notes the failures of an ack whose consumer was the last to get their messages, whatever its result will be.
func (m *model) report(l lease, items []item) {
	c := m.peek(l.reader)
	for _, it := range items {
		if at := m.offset(l.reader, it.id); it.status != "completed" && c.open[at] == l.id && !m.conflates[l.group] {
			c.owed[at] = true
		}
	}
}

// settled notes that a message has had an ack of its own, or was given up.
func (c *cursor) settled(at int) {
	delete(c.open, at)
	delete(c.owed, at)
}

// lost returns the messages that a cursor has passed although they were reported as failed, and have neither come
// again nor become dead letters. Purged ones do not count.
func (m *model) lost(r reader) (offsets []int) {
	for at := range m.cursors[r].owed {
		if at <= m.cursors[r].committed && at >= m.start[r.partition] {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

// passesFailure reports whether an item without a lease id would implicitly complete a message that has failed.
func (m *model) passesFailure(r reader, lease string, it *item, items []item) bool {
	c := m.cursors[r]
	if lease != "" || c.batchEnd < 0 || c.conflated || c.retries == 0 || c.inRow > 0 {
		return false
	}
	for at := max(c.committed+1, c.attemptOffset); at < m.offset(r, it.id); at++ {
		if m.spent[r][at] > 0 && !slices.ContainsFunc(items, func(other item) bool { return m.offset(r, other.id) == at }) {
			return true
		}
	}
	return false
}
