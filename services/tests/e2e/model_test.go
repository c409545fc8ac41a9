package e2e_test

import (
	"fmt"
	"slices"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// model is the expected state of one queue: each log as a list of transaction ids indexed by
// offset, and one cursor per partition and group.
type model struct {
	partitions map[string][]string
	cursors    map[reader]*cursor
	registered map[string]bool        // groups with a durable record
	dead       []string               // group, partition and id of every dead letter
	spent      map[reader]map[int]int // retries, by offset
	retryLimit int
	deadOn     bool
}

type reader struct{ partition, group string }

// cursor is the expected row of queen.log_consumers.
type cursor struct {
	committed     int
	batchEnd      int // -1: none
	worker        string
	live          bool // the lease has not run out
	retries       int  // highest retry count of any message above the cursor
	attemptOffset int  // -1: none
	attempts      int
	consumed      int
}

func newModel() *model {
	return &model{
		partitions: map[string][]string{}, cursors: map[reader]*cursor{}, registered: map[string]bool{},
		spent: map[reader]map[int]int{}, retryLimit: 3, deadOn: true,
	}
}

func newCursor(committed int) *cursor {
	return &cursor{committed: committed, batchEnd: -1, attemptOffset: -1}
}

func (c *cursor) String() string { return fmt.Sprintf("%+v", *c) }

// push appends the ids that are new, and reports which those are.
func (m *model) push(partition string, ids []string) []bool {
	fresh := make([]bool, len(ids))
	for i, id := range ids {
		if fresh[i] = !slices.Contains(m.partitions[partition], id); fresh[i] {
			m.partitions[partition] = append(m.partitions[partition], id)
		}
	}
	return fresh
}

// seed creates a group's cursor on its first contact with a partition. A registered group was
// seeded on all partitions that existed at the time, so it reads any later partition from the
// start.
func (m *model) seed(r reader, tail bool) *cursor {
	if m.cursors[r] == nil {
		committed := -1
		if tail && r.group != harness.QueueMode && !m.registered[r.group] {
			committed = len(m.partitions[r.partition]) - 1
		}
		m.cursors[r] = newCursor(committed)
	}
	return m.cursors[r]
}

// register seeds every partition on the first wildcard pop of a group.
func (m *model) register(group string, tail bool) {
	if m.registered[group] {
		return
	}
	for partition := range m.partitions {
		m.seed(reader{partition, group}, tail)
	}
	m.registered[group] = true
}

// pending returns how many messages a pop of the partition could deliver now.
func (m *model) pending(r reader) int {
	c := m.cursors[r]
	switch {
	case c == nil:
		return len(m.partitions[r.partition])
	case c.live:
		return 0
	}
	return len(m.partitions[r.partition]) - 1 - c.committed
}

// deliver moves a cursor as a pop of n messages does.
func (m *model) deliver(r reader, n int, worker string, auto bool) (ids []string, attempt int) {
	c := m.seed(r, false)
	first := c.committed + 1
	ids = m.partitions[r.partition][first : first+n]
	if auto {
		c.committed, c.batchEnd, c.worker, c.live = c.committed+n, -1, "", false
		c.consumed += n
		return ids, 1
	}
	if c.attemptOffset == first {
		c.attempts++
	} else {
		c.attemptOffset, c.attempts = first, 1
	}
	c.batchEnd, c.worker, c.live = c.committed+n, worker, true
	return ids, c.attempts
}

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

func (c *cursor) release() { c.batchEnd, c.worker, c.live = -1, "", false }

func (c *cursor) reset() {
	c.release()
	c.retries, c.attemptOffset, c.attempts = 0, -1, 0
}
