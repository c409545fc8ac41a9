package admission

import "time"

// commitGroups derives the database's flush cycle from the times at which commits complete. One WAL
// flush completes all transactions that wait for it, so commits arrive in groups. One cycle is the
// time between the starts of two groups.
type commitGroups struct {
	gap time.Duration // a longer pause starts a new group

	last, start time.Time // last and first commit of the current group

	// These are reset by take.
	commits, count int
	cycles         int           // number of groups that had a predecessor
	span           time.Duration // total length of those cycles
}

// commit records one completed commit.
func (t *commitGroups) commit(now time.Time) {
	t.commits++
	if t.last.IsZero() || now.Sub(t.last) > t.gap {
		if !t.start.IsZero() {
			t.cycles++
			t.span += now.Sub(t.start)
		}
		t.start = now
		t.count++
	}
	t.last = now
}

// leastCycles is how many cycles a tick needs for their mean to be meaningful.
const leastCycles = 2

// groupSample holds the commit group statistics of one tick.
type groupSample struct {
	count, commits int
	cycle          time.Duration // 0 if there were too few cycles
}

// take returns the statistics and resets them.
func (t *commitGroups) take() groupSample {
	s := groupSample{count: t.count, commits: t.commits}
	if t.cycles >= leastCycles {
		s.cycle = t.span / time.Duration(t.cycles)
	}
	t.commits, t.count, t.cycles, t.span = 0, 0, 0, 0
	return s
}
