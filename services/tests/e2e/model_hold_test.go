package e2e_test

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// The causes of a dead letter, as its error text shows them.
const (
	causeAck      = "ack"
	causeExpiries = "maxDeliveries"
	causeSkip     = "Skipped"
	causePattern  = "^(?:" + causeExpiries + "|" + causeSkip + ")"
)

func (m *model) paused(r reader) bool {
	_, partition := m.pauses[r]
	_, queue := m.pauses[reader{"", r.group}]
	return partition || queue
}

// held reports whether every pop must pass over the partition.
func (m *model) held(r reader) bool {
	c := m.peek(r)
	return c.halted >= 0 || c.waiting || m.paused(r)
}

// retryDelay returns the bounds of the wait after the failure of a message with spent retries.
func (m *model) retryDelay(spent int) (least, most time.Duration) {
	delay, jitter := float64(modelDelay)*math.Pow(m.backoff, float64(spent)), 0.0
	if m.backoff > 1 {
		jitter = 0.1
	}
	capped := min(delay, float64(modelMaxDelay))
	return time.Duration(capped * (1 - jitter)), min(time.Duration(capped*(1+jitter)), modelMaxDelay)
}

// givesUp returns the offset of the message that the next claim of a cursor gives up, or -1.
func (m *model) givesUp(c *cursor) int {
	if m.maxDeliveries == 0 || c.live || c.batchEnd < 0 || !c.alone || c.expiries[c.batchEnd]+1 < m.maxDeliveries {
		return -1
	}
	return c.batchEnd
}

// countExpiry does what the first claim after the expiry of a lease does under maxDeliveries.
func (m *model) countExpiry(r reader) {
	c := m.peek(r)
	if m.maxDeliveries == 0 || c.live || c.batchEnd < 0 || m.held(r) {
		return
	}
	at := m.givesUp(c)
	if c.suspectEnd = max(c.suspectEnd, c.batchEnd); c.alone {
		c.expiries[c.batchEnd]++
	} else {
		m.seen["batch expired without blame"]++
	}
	c.release()
	if c.inRow++; at >= 0 {
		c.inRow = 0
	}
	switch {
	case at < 0:
	case m.halts:
		m.seen["halt by maxDeliveries"]++
		c.halted = at
	case m.deadOn:
		m.deadLetter(r, at, causeExpiries, false)
	default:
		m.seen["drop by maxDeliveries"]++
		c.pass(at, false)
		c.retries = 0
	}
}

// pass moves the cursor to a message that is not completed. With conflated, the messages before
// it count as consumed too.
func (c *cursor) pass(at int, conflated bool) {
	c.settled(at)
	if c.consumed++; conflated {
		c.consumed += at - 1 - c.committed
	}
	c.committed, c.hasGaps = at, c.hasGaps || at > c.committed+1
}

func (m *model) deadLetter(r reader, at int, cause string, conflated bool) {
	m.seen["dead letter by "+cause]++
	m.dead = append(m.dead, strings.Join([]string{r.group, r.partition, m.partitions[r.partition][at], cause}, " "))
	if c := m.cursors[r]; cause == causeSkip && !m.conflates[r.group] {
		m.passImplicitly(r, c, "", max(c.committed+1, c.attemptOffset), at, nil)
	}
	m.cursors[r].pass(at, conflated)
	m.cursors[r].reset()
}

// head returns the offset of the message that holds a group up, or -1 if nothing is pending.
func (m *model) head(r reader) int {
	switch c := m.peek(r); {
	case c.halted >= 0:
		return c.halted
	case c.awaited > c.committed:
		return c.awaited
	case c.conflated:
		return c.batchEnd
	case m.pending(r) == 0:
		return -1
	case m.conflates[r.group]:
		return m.newest(r)
	default:
		return m.wanted(r)
	}
}

// expiring reports whether three leases in a row have expired without progress.
func (c *cursor) expiring() bool {
	return c.attemptOffset > c.committed && (c.inRow >= 3 || c.inRow == 2 && c.worker != "" && !c.live)
}

// resume lifts a pause and the halts that it covers. It ends the waits with waiting, or of one partition.
func (m *model) resume(target reader, waiting bool) {
	delete(m.pauses, target)
	for r, c := range m.cursors {
		if r.group != target.group || target.partition != "" && r != target {
			continue
		}
		if c.halted >= 0 {
			m.seen["halt resumed"]++
			c.restart()
		}
		c.waiting = c.waiting && r != target && !waiting
	}
}

// seek makes next the next offset that a cursor delivers.
func (m *model) seek(r reader, next int) {
	c := m.seed(r, false)
	if c.halted >= 0 || c.waiting {
		m.seen["hold ended by a seek or purge"]++
	}
	maps.DeleteFunc(m.completed, func(at position, _ bool) bool { return at.reader == r && at.offset >= next })
	c.committed, c.deliveredEnd, c.implicit = next-1, -1, nil
	clear(c.open)
	clear(c.owed)
	c.restart()
}

// purge deletes the messages of a partition, and returns their number.
func (m *model) purge(partition string, deadLetters bool) int {
	end := len(m.partitions[partition])
	for r, c := range m.cursors {
		if r.partition == partition && c.committed < end-1 {
			m.seek(r, end)
		}
	}
	m.dead = slices.DeleteFunc(m.dead, func(text string) bool { return deadLetters && strings.Fields(text)[1] == partition })
	deleted := end - m.start[partition]
	m.start[partition] = end
	return deleted
}

// stuckRow is the part of an entry of the stuck route that the model knows.
type stuckRow struct {
	Partition, State string
	Offset           *int
}

// stuck lists the held partitions of a group by name. A pause of the whole queue lists those with
// messages.
func (m *model) stuck(group string) []stuckRow {
	names := slices.Collect(maps.Keys(m.partitions))
	for r := range m.pauses {
		names = append(names, r.partition)
	}
	slices.Sort(names)
	rows := []stuckRow{}
	for _, partition := range slices.Compact(names) {
		r, row := reader{partition, group}, stuckRow{Partition: partition}
		_, pausedAlone := m.pauses[r]
		if head := m.head(r); head >= 0 {
			row.Offset = &head
		}
		switch c := m.peek(r); {
		case partition == "":
			continue
		case c.halted >= 0:
			row.State = "halted"
		case pausedAlone, m.paused(r) && row.Offset != nil:
			row.State = "paused"
		case c.waiting:
			row.State = "waiting"
		case c.expiring():
			m.seen["lease keeps expiring"]++
			row.State = "expiring"
		default:
			continue
		}
		rows = append(rows, row)
	}
	return rows
}
