// Package redrive replays dead letters with the broker's redrive. That passes over a dead letter which it cannot
// read, so a plan ends before the first such one, and no later one overtakes it.
package redrive

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// ErrSeveralGroups means that a redrive would replay one message more than once.
var ErrSeveralGroups = errors.New("several groups gave up the same message")

// Plan describes the dead letters to replay.
type Plan struct {
	// Partitions counts the partitions of the selected dead letters.
	Partitions int
	// Matched counts all dead letters, Selected those to replay, and Timers those of timers,
	// which cannot be replayed.
	Matched, Selected, Timers int
	// GroupDeleted counts those that OnlyGroup cannot replay, because their group no longer reads the queue.
	GroupDeleted int
	// Groups has the groups of the selected ones.
	Groups []string

	// until is the last time of failure to replay. It also keeps out what fails again during the redrive.
	until time.Time
	// unreadable describes the dead letter before which the plan ends, or is nil.
	unreadable error
}

// Selection says which dead letters a plan takes.
type Selection struct {
	// Most limits their number.
	Most int
	// OnlyGroup says that each goes only to its own group, which must be among the queue's Readers.
	OnlyGroup bool
	Readers   []string
}

// position identifies a message. The offset is -1 if the message never reached its partition.
type position struct {
	partition string
	unordered client.Unordered
	offset    int64
}

func positionOf(d client.DeadLetter) position {
	if d.Offset == nil {
		return position{d.Partition, d.Unordered, -1}
	}
	return position{d.Partition, d.Unordered, *d.Offset}
}

type entry struct {
	position
	id, group    string
	failedAt     int64 // in milliseconds
	payloadError string
}

// NewPlan selects the oldest dead letters of one queue. It may read the list twice, and
// reports each dead letter that it reads to progress.
func NewPlan(list iter.Seq2[client.DeadLetter, error], s Selection, progress func(n int)) (Plan, error) {
	var plan Plan
	var entries []entry
	groups := map[string]bool{}
	for d, err := range list {
		if err != nil {
			return Plan{}, err
		}
		progress(1)
		if plan.Matched++; d.Group == client.TimerGroup {
			plan.Timers++
			continue
		}
		if s.OnlyGroup && d.Group != client.SendGroup && !slices.Contains(s.Readers, d.Group) {
			plan.GroupDeleted++
			continue
		}
		groups[d.Group] = true
		if entries = append(entries, entry{positionOf(d), d.ID, d.Group, d.FailedAt.UnixMilli(), d.PayloadError}); len(entries) >= 2*s.Most {
			entries = oldest(entries, s.Most)
		}
	}
	entries = oldest(entries, s.Most)
	if i := slices.IndexFunc(entries, func(e entry) bool { return e.payloadError != "" }); i >= 0 {
		first := entries[i]
		plan.unreadable = fmt.Errorf("%s cannot be read: %s; pass it with --from or --partition, or delete it", first.id, first.payloadError)
		entries = entries[:slices.IndexFunc(entries, func(e entry) bool { return e.failedAt == first.failedAt })]
	}
	if len(groups) > 1 && !s.OnlyGroup {
		if err := checkGroups(list, entries, progress); err != nil {
			return Plan{}, err
		}
	}
	plan.Selected = len(entries)
	partitions := map[string]bool{}
	for _, e := range entries {
		partitions[e.partition] = true
		if !slices.Contains(plan.Groups, e.group) {
			plan.Groups = append(plan.Groups, e.group)
		}
		// A listing has whole milliseconds, and the database microseconds.
		plan.until = time.UnixMilli(e.failedAt).Add(time.Millisecond - time.Microsecond).UTC()
	}
	plan.Partitions = len(partitions)
	return plan, nil
}

// oldest keeps the n entries that failed first. One ack can give up several messages at one instant,
// and their offsets then decide.
func oldest(entries []entry, n int) []entry {
	slices.SortFunc(entries, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.failedAt, b.failedAt), cmp.Compare(a.offset, b.offset))
	})
	return entries[:min(n, len(entries))]
}

// checkGroups reads the list again, because the second dead letter of a selected message may be
// among those that were not selected.
func checkGroups(list iter.Seq2[client.DeadLetter, error], selected []entry, progress func(n int)) error {
	groupOf := make(map[position]string, len(selected))
	for _, e := range selected {
		groupOf[e.position] = e.group
	}
	for d, err := range list {
		if err != nil {
			return err
		}
		progress(1)
		if group, ok := groupOf[positionOf(d)]; ok && d.Offset != nil && group != d.Group {
			return fmt.Errorf("%w: %q and %q have dead letters of %q in partition %q", ErrSeveralGroups, group, d.Group, d.TransactionID, d.Partition)
		}
	}
	return nil
}
