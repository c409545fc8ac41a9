package e2e_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// model is the expected state of one queue: each log as a list of transaction ids indexed by
// offset, and one cursor per partition and group.
type model struct {
	modelOptions
	groups     []string
	partitions map[string][]string
	start      map[string]int // the first offset that no purge has deleted
	cursors    map[reader]*cursor
	registered map[string]bool        // groups with a durable record
	conflates  map[string]bool        // has an entry for every group that has popped
	pauses     map[reader]bool        // true if it has an end; the partition "" is the whole queue
	dead       []string               // group, partition, id and cause of every dead letter
	spent      map[reader]map[int]int // retries, by offset
	replays    map[string]replay      // by transaction id
	delayed    []delayedPush          // in the order of their pushes
	seen       map[string]int         // how often each rule applied, over all sequences

	limits map[string]modelLimit // by group
	// A seek back removes messages from completed, but not from everCompleted.
	completed, everCompleted map[position]bool
}

// modelOptions are the options of the queue.
type modelOptions struct {
	retryLimit, maxDeliveries int
	deadOn, halts             bool
	delayOn                   bool
	backoff                   float64
}

// Delays are so long that only the test ends them, or so short that it can wait for their end.
const (
	modelDelay    = time.Hour
	modelMaxDelay = 3 * time.Hour
	shortDelay    = 5 * time.Millisecond
)

type reader struct{ partition, group string }

// cursorRow is the expected row of queen.log_consumers.
type cursorRow struct {
	committed     int
	batchEnd      int // -1: none
	worker        string
	live          bool // the lease has not run out
	retries       int  // highest retry count of any message above the cursor
	attemptOffset int  // -1: none
	attempts      int
	consumed      int
	halted        int // -1: none
	waiting       bool
}

// cursor adds the state that the test checks only by its effects.
type cursor struct {
	cursorRow
	stored           bool        // the row has been seen in the database
	beganBelow       bool        // it began among purged offsets, which acks may or may not count as consumed
	mayForget        bool        // a whole batch was just completed, which may discard the retry counts above it
	hasGaps          bool        // it may have passed messages of which the database keeps no exact record
	concurrent       bool        // the lease is that of a worker
	conflated, alone bool        // properties of the lease
	awaited          int         // the message whose retry was delayed and is not delivered yet, or -1
	suspectEnd       int         // the end of the last batch that expired, or -1
	inRow            int         // leases that expired without progress and were taken over
	expiries         map[int]int // leases that expired on a message that was alone, by offset

	deliveredEnd int    // the last offset that was leased since a seek, or -1
	ended        string // the last lease that has ended
	implicit     []implicitRange
	open         map[int]string // the last lease of each message that has had no ack of its own
	owed         map[int]bool   // the messages that were reported as failed since their last delivery
}

func newModel(seen map[string]int) *model {
	return &model{
		partitions: map[string][]string{}, start: map[string]int{}, cursors: map[reader]*cursor{}, registered: map[string]bool{},
		conflates: map[string]bool{}, pauses: map[reader]bool{}, spent: map[reader]map[int]int{}, replays: map[string]replay{}, seen: seen,
		limits: map[string]modelLimit{}, completed: map[position]bool{}, everCompleted: map[position]bool{},
	}
}

// String leaves out the attempts of a message that the cursor has passed, which have no effect.
func (c *cursorRow) String() string {
	row := *c
	if row.batchEnd < 0 && row.attemptOffset <= row.committed {
		row.attemptOffset, row.attempts = -1, 0
	}
	return fmt.Sprintf("%+v", row)
}

func (m *model) last(partition string) int { return len(m.partitions[partition]) - 1 }

// next returns the first offset above a cursor that is not purged.
func (m *model) next(r reader) int { return max(m.peek(r).committed+1, m.start[r.partition]) }

// push appends the ids that are new, and reports which those are. Purged ids are still duplicates.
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
		m.cursors[r] = m.peek(r)
		if tail && r.group != harness.QueueMode && !m.registered[r.group] {
			m.cursors[r].committed = m.last(r.partition)
		}
	}
	return m.cursors[r]
}

// peek returns a cursor, or one at the start that it does not store.
func (m *model) peek(r reader) *cursor {
	if c := m.cursors[r]; c != nil {
		return c
	}
	c := &cursor{deliveredEnd: -1, open: map[int]string{}, owed: map[int]bool{}}
	c.committed = m.start[r.partition] - 1
	c.restart()
	return c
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

// due returns how many messages a pop of the partition delivers now, if its batch size allows.
func (m *model) due(r reader) int {
	c := m.peek(r)
	if c.live || m.held(r) || m.allowance(r) == 0 {
		return 0
	}
	from := m.wanted(r) - 1
	if at := m.givesUp(c); at >= 0 {
		if m.halts {
			return 0
		}
		from = at
	}
	offsets, n := m.receivable(r, from+1), 0
	if m.conflates[r.group] || len(offsets) > 0 && m.maxDeliveries > 0 && max(c.suspectEnd, c.batchEnd) >= offsets[0] {
		return min(len(offsets), 1)
	}
	for n < len(offsets) && offsets[n] == offsets[0]+n { // a batch ends before a replay for another group
		n++
	}
	return min(n, m.allowance(r))
}

// deliver moves a cursor as a pop does that takes n messages from it, and returns the offset of the first one.
// alone means that an expiry of the lease counts.
func (m *model) deliver(r reader, n int, worker string, auto, alone bool) (first, attempt int) {
	c := m.seed(r, false)
	first, next := m.next(r), m.next(r)
	if m.conflates[r.group] {
		first, next = m.newest(r), c.committed+1
	}
	c.awaited, c.hasGaps = -1, c.hasGaps || first > c.committed+1
	m.spend(r, n)
	for at := first; at < first+n; at++ {
		if c.settled(at); !auto {
			c.open[at], c.deliveredEnd = worker, max(c.deliveredEnd, at)
		}
	}
	if auto {
		m.complete(r, first, first+n-1)
		c.committed = first + n - 1
		c.consumed += n
		c.release()
		return first, 1
	}
	if c.attemptOffset == next {
		if c.attempts++; c.worker != "" {
			c.inRow++
		}
	} else {
		c.attemptOffset, c.attempts, c.inRow = next, 1, 0
	}
	c.batchEnd, c.worker, c.live = first+n-1, worker, true
	c.conflated, c.alone = m.conflates[r.group], alone
	return first, c.attempts
}

// release ends the lease.
func (c *cursor) release() {
	c.ended = cmp.Or(c.worker, c.ended)
	c.batchEnd, c.worker, c.live, c.conflated = -1, "", false, false
}

// reset ends the lease and gives the next message fresh budgets.
func (c *cursor) reset() {
	c.release()
	c.retries, c.attemptOffset, c.attempts = 0, -1, 0
	c.halted, c.waiting, c.awaited = -1, false, -1
}

// restart forgets everything but the position.
func (c *cursor) restart() {
	c.reset()
	c.suspectEnd, c.expiries = -1, map[int]int{}
}
