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

func (c *cursor) release() { c.batchEnd, c.worker, c.live = -1, "", false }

func (c *cursor) reset() {
	c.release()
	c.retries, c.attemptOffset, c.attempts = 0, -1, 0
}
