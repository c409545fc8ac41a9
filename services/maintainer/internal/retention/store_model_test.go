package retention_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
)

// stretch models a stored segment or its sidecar row.
type stretch struct {
	base, end int64
	at        time.Time
}

// partitionModel models a partition. The zero value is a partition that does not exist yet.
type partitionModel struct {
	id          uuid.UUID
	last        int64
	start, txns int64
	segments    []stretch
	sidecar     []stretch
	cursors     map[string]int64
	frames      int64 // deleted frames that the history must record under the partition's id
}

func (l *partitionModel) exists() bool { return l.id != uuid.Nil }

// pushed records a stored segment.
func (l *partitionModel) pushed(id uuid.UUID, frames int64, at time.Time) {
	if !l.exists() {
		*l = partitionModel{id: id, last: -1, cursors: map[string]int64{}}
	}
	s := stretch{l.last + 1, l.last + frames, at}
	l.segments, l.sidecar, l.last = append(l.segments, s), append(l.sidecar, s), s.end
}

// after returns the first n stored offsets after the given one.
func (l *partitionModel) after(offset int64, n int) (offsets []int64) {
	for _, s := range l.segments {
		for o := max(s.base, offset+1); o <= s.end && len(offsets) < n; o++ {
			offsets = append(offsets, o)
		}
	}
	return offsets
}

// slowest returns the lowest cursor, or false if there is none.
func (l *partitionModel) slowest() (int64, bool) {
	if len(l.cursors) == 0 {
		return 0, false
	}
	return slices.Min(slices.Collect(maps.Values(l.cursors))), true
}

// stale returns the base of the first stretch that is not older than the cutoff, or the offset
// after the last one.
func stale(stretches []stretch, from int64, cutoff time.Time) int64 {
	for _, s := range stretches {
		if !s.at.Before(cutoff) {
			return s.base
		}
		from = s.end + 1
	}
	return from
}

// bound returns the offset below which the two rules allow deletion.
func (l *partitionModel) bound(all, completed *time.Time) int64 {
	bound := l.start
	if all != nil {
		bound = max(bound, stale(l.segments, l.start, *all))
	}
	if slowest, any := l.slowest(); any && completed != nil {
		bound = max(bound, min(slowest+1, stale(l.segments, l.start, *completed)))
	}
	return bound
}

// cut splits stretches into those that a step deletes and those left, and reports whether the step
// is done.
func cut(stretches []stretch, bound int64, rows int) (gone, left []stretch, frames int64, done bool) {
	due := 0
	for due < len(stretches) && stretches[due].end < bound {
		due++
	}
	n := min(due, rows)
	for _, s := range stretches[:n] {
		frames += s.end - s.base + 1
	}
	return stretches[:n], stretches[n:], frames, n == due
}

// older backdates everything in the partition.
func (l *partitionModel) older(by time.Duration) {
	for _, stretches := range [][]stretch{l.segments, l.sidecar} {
		for i := range stretches {
			stretches[i].at = stretches[i].at.Add(-by)
		}
	}
}

// String formats the partition in the same way as partitionState.
func (l *partitionModel) String() string {
	return fmt.Sprintf("last %d start %d txns %d oldest %s %s segments %s sidecar %s deleted %d",
		l.last, l.start, l.txns, oldest(l.segments), oldest(l.sidecar), stretchesText(l.segments), stretchesText(l.sidecar), l.frames)
}

func oldest(stretches []stretch) string {
	if len(stretches) == 0 {
		return "none"
	}
	return fmt.Sprint(stretches[0].at.UnixMicro())
}

func stretchesText(stretches []stretch) string {
	texts := make([]string, len(stretches))
	for i, s := range stretches {
		texts[i] = fmt.Sprintf("%d-%d@%d", s.base, s.end, s.at.UnixMicro())
	}
	return "[" + strings.Join(texts, " ") + "]"
}

// partitionState formats the partitions in $1 in the same way as partitionModel.String.
const partitionState = `SELECT p.id, format('last %s start %s txns %s oldest %s %s segments [%s] sidecar [%s] deleted %s',
		p.last_offset, p.log_start, p.txns_start,
		coalesce((extract(epoch FROM p.oldest_live_at) * 1000000)::bigint::text, 'none'),
		coalesce((extract(epoch FROM p.oldest_txn_at) * 1000000)::bigint::text, 'none'),
		(SELECT string_agg(format('%s-%s@%s', base_offset, end_offset, (extract(epoch FROM created_at) * 1000000)::bigint), ' ' ORDER BY base_offset)
			FROM queen.log_segments WHERE partition_id = p.id),
		(SELECT string_agg(format('%s-%s@%s', base_offset, end_offset, (extract(epoch FROM created_at) * 1000000)::bigint), ' ' ORDER BY base_offset)
			FROM queen.log_txns WHERE partition_id = p.id),
		(SELECT coalesce(sum(messages_deleted), 0) FROM queen.retention_history WHERE partition_id = p.id))
	FROM queen.log_partitions AS p WHERE p.id = ANY ($1)`
