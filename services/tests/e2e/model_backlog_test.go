package e2e_test

import (
	"slices"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// reads reports whether a group has a position in a partition.
func (m *model) reads(r reader) bool { return m.registered[r.group] || m.peek(r).stored }

// open returns the offsets that a reader has yet to complete.
func (m *model) open(r reader) []int {
	if r.group == everyGroup {
		return m.receivable(r, m.next(m.slowest(r.partition, m.next)))
	}
	return m.receivable(r, m.next(r))
}

func (m *model) pending(r reader) int { return len(m.open(r)) }

// slowest returns the reader that decides what is pending in a partition. Without any, that is
// the queue mode, which then stands at the start.
func (m *model) slowest(partition string, position func(reader) int) reader {
	var readers []reader
	for _, group := range m.groups {
		if r := (reader{partition, group}); m.reads(r) {
			readers = append(readers, r)
		}
	}
	if len(readers) == 0 {
		return reader{partition, harness.QueueMode}
	}
	return slices.MinFunc(readers, func(a, b reader) int { return position(a) - position(b) })
}

// backlog is what some readers have yet to complete.
type backlog struct {
	messages int
	behind   []reader // those with messages
	withWork int      // those of them that are not held
}

func (b *backlog) add(m *model, r reader) {
	if m.pending(r) == 0 {
		return
	}
	b.messages += m.pending(r)
	b.behind = append(b.behind, r)
	if !m.held(r) {
		b.withWork++
	}
}

func (m *model) queueBacklog() (b backlog) {
	for partition := range m.partitions {
		b.add(m, reader{partition, everyGroup})
	}
	return b
}

// groupBacklog sums the partitions that a group reads or, with everywhere, all of them.
func (m *model) groupBacklog(group string, everywhere bool) (b backlog) {
	for partition := range m.partitions {
		if r := (reader{partition, group}); everywhere || m.reads(r) {
			b.add(m, r)
		}
	}
	return b
}
