package store

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
)

// StateHeld is the state of a candidate that waits for a retry, is halted or is paused. Its Delayed
// is the time left, or 0 if the hold has no end.
const StateHeld = "held"

// createdAtLayout is the format of PoppedSegment.CreatedAt.
const createdAtLayout = "2006-01-02T15:04:05.000000Z"

const popList = `SELECT seg_at, seg_pid, seg_try, seg_last, seg_base, seg_start, seg_take, seg_count, seg_time, queen.log_pop_fit_v1(blobs, $16),
		skip_at, skip_state, skip_until, skip_delay, unseeded, conflated, given_up
	FROM queen.log_pop_list_v2($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14::text[]::timestamptz[], $15, $17, $18)`

// PopList claims from the caller's candidates and reports the state of each one that it examined
// (log_pop_list_v2). A repeated candidate is ignored.
func (s *Store) PopList(ctx context.Context, queue string, partitions []string, skipWindow bool, p Pop) (PopListResult, error) {
	partitions = distinct(partitions)
	k := knownColumns(p.Known)
	var conflatedMax *int
	if p.Conflation != nil {
		conflatedMax = &p.Conflation.MaxPartitions
	}
	args := []any{
		queue, p.Group, partitions, p.Budget, p.LeaseSeconds, p.Worker, p.AutoAck, p.MaxPartitions, p.SubMode, p.SubFrom, skipWindow, p.Tenant,
		k.partitions, k.times, p.MaxBytes, p.MaxStoredBytes, conflatedMax, p.Conflation != nil && p.Conflation.Asked,
	}
	var row listRow
	if err := s.of(p.Tenant).scanOne(ctx, "pop list", popList, args, row.dest()...); err != nil {
		return PopListResult{}, err
	}
	if row.meta != nil {
		row.meta.reportGivenUp(p.GivenUp)
	}
	if c := p.Conflation; c != nil {
		c.Any, c.All = row.conflated, row.conflated
	}
	result, err := row.result(partitions)
	if err != nil {
		return PopListResult{}, fmt.Errorf("pop list: %w", err)
	}
	return result, nil
}

// distinct returns the first occurrence of each name.
func distinct(names []string) []string {
	seen, first := make(map[string]bool, len(names)), make([]string, 0, len(names))
	for _, name := range names {
		if !seen[name] {
			seen[name], first = true, append(first, name)
		}
	}
	return first
}

// listRow is the result row of log_pop_list_v2.
type listRow struct {
	slices              multiResult
	times               []time.Time
	skipAt              []int32
	skipStates          []string
	skipUntil           []pgtype.Timestamptz
	skipDelays          []pgtype.Int8 // microseconds
	unseeded, conflated bool
	meta                *popMeta
}

func (r *listRow) dest() []any {
	c := &r.slices
	return []any{
		&c.segAt, &c.pids, &c.tries, &c.lasts, &c.bases, &c.starts, &c.takes, &c.counts, &r.times, &c.blobs,
		&r.skipAt, &r.skipStates, &r.skipUntil, &r.skipDelays, &r.unseeded, &r.conflated, &r.meta,
	}
}

// result lists the claims and the states in the order of the candidates.
func (r *listRow) result(candidates []string) (PopListResult, error) {
	r.slices.partitionAt, r.slices.times = r.slices.segAt, make([]string, len(r.times))
	for i, at := range r.times {
		r.slices.times[i] = at.UTC().Format(createdAtLayout)
	}
	served, err := r.slices.assign(len(candidates), func(i int) string { return candidates[i] })
	if err != nil {
		return PopListResult{}, err
	}
	result := PopListResult{Claimed: make([]Popped, 0, len(served)), States: make([]CandidateState, 0, len(served))}
	skipped := 0
	for i := range served {
		switch s := &served[i]; {
		case s.PartitionID != uuid.Nil:
			result.Claimed = append(result.Claimed, s.Popped)
			result.States = append(result.States, CandidateState{Partition: s.Partition, State: StateTook, LastOffset: s.LastOffset})
		case skipped < len(r.skipAt) && int(r.skipAt[skipped]) == i+1:
			result.States = append(result.States, r.skipped(skipped, candidates[i]))
			skipped++
		}
	}
	result.Unseeded = r.unseeded && len(result.States) > 0
	return result, nil
}

// skipped returns the state of the i-th skipped candidate. One that has messages is never empty:
// it counts as leased until it is worth another try.
func (r *listRow) skipped(i int, name string) CandidateState {
	s := CandidateState{
		Partition: name, State: StateEmpty, Until: r.skipUntil[i].Time.UTC(), Locked: r.skipStates[i] == "locked",
		Delayed: time.Duration(r.skipDelays[i].Int64) * time.Microsecond,
	}
	switch {
	case r.skipStates[i] == StateHeld:
		s.State = StateHeld
	case r.skipUntil[i].Valid:
		s.State = StateLeased
	}
	return s
}
