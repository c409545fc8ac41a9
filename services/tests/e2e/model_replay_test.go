package e2e_test

import "slices"

// everyGroup is the group of a reader that stands for the whole queue.
const everyGroup = ""

// replay is a message that repeats a dead letter.
type replay struct {
	original  string // the transaction id of the first message, which is also the payload
	onlyGroup string // "" if all groups receive it
}

// delayedPush is a pushed message that is not due yet.
type delayedPush struct {
	partition, id string
	hours         int
}

// original returns the id of the message that a replay repeats, or else the id itself.
func (m *model) original(id string) string {
	if r, ok := m.replays[id]; ok {
		return r.original
	}
	return id
}

// passes reports whether a reader steps over an offset, because it is a replay for another group. The whole
// queue steps over a replay that its group has completed.
func (m *model) passes(r reader, at int) bool {
	switch only := m.replays[m.partitions[r.partition][at]].onlyGroup; {
	case only == "":
		return false
	case r.group == everyGroup:
		return m.peek(reader{r.partition, only}).committed >= at
	default:
		return only != r.group
	}
}

// receivable returns the offsets from one on that a reader does not step over.
func (m *model) receivable(r reader, from int) (offsets []int) {
	for at := from; at <= m.last(r.partition); at++ {
		if !m.passes(r, at) {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

// wanted returns the next offset that a group receives, which may not be written yet.
func (m *model) wanted(r reader) int {
	return append(m.receivable(r, m.next(r)), len(m.partitions[r.partition]))[0]
}

// newest returns the offset that a group with conflation receives. A replay for it alone supersedes no other message.
func (m *model) newest(r reader) int {
	offsets := m.open(r)
	for _, at := range slices.Backward(offsets) {
		if m.replays[m.partitions[r.partition][at]].onlyGroup == "" {
			return at
		}
	}
	return slices.Max(offsets)
}

// stepOver moves a cursor past the replays for other groups, as a claim does first.
func (m *model) stepOver(r reader) {
	if c := m.peek(r); !c.live && !m.held(r) && m.wanted(r) > m.next(r) {
		m.seen["replay stepped over"]++
		m.seed(r, false).committed = m.wanted(r) - 1
	}
}

// becomeDue appends the delayed messages with the shortest delay in the order of their pushes, and returns that delay.
func (m *model) becomeDue() (hours int) {
	hours = slices.MinFunc(m.delayed, func(a, b delayedPush) int { return a.hours - b.hours }).hours
	m.delayed = slices.DeleteFunc(m.delayed, func(d delayedPush) bool {
		if d.hours == hours {
			m.seen[map[bool]string{true: "delayed message due", false: "delayed duplicate"}[m.push(d.partition, []string{d.id})[0]]]++
		}
		return d.hours == hours
	})
	return hours
}
