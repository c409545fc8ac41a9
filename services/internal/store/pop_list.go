package store

import (
	"context"
	"fmt"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// StateHeld is the state of a candidate that waits for a retry or a rate limit, is halted or is paused. Its Delayed
// is the time left, or 0 if the hold has no end.
const StateHeld = "held"

// PopList claims from the caller's candidates and reports the state of each one that it examined
// (log_pop_list_v3). A repeated candidate is ignored.
func (s *Store) PopList(ctx context.Context, queue string, partitions []string, skipWindow bool, p Pop) (PopListResult, error) {
	call := listCall{queue: queue, skipWindow: skipWindow, Pop: p}
	call.addCandidates(partitions, p.PartitionIDs)
	if err := s.popList(ctx, "pop list", &call); err != nil {
		return PopListResult{}, err
	}
	var report listReport
	if call.report != nil {
		if err := json.Unmarshal(call.report, &report); err != nil {
			return PopListResult{}, fmt.Errorf("pop list: %w: %w", sqlcall.ErrUnreadable, err)
		}
	}
	if p.GivenUp != nil {
		*p.GivenUp = append(*p.GivenUp, report.GivenUp...)
	}
	if c := p.Conflation; c != nil {
		c.Any, c.All = report.Conflation, report.Conflation
	}
	if p.Limit != nil {
		*p.Limit = report.limit()
	}
	return report.result(call.partitions, call.served), nil
}

// popBytes returns the limit on decoded bytes for Pop.MaxBytes.
func popBytes(maxBytes int64) int64 {
	if maxBytes <= 0 {
		return 16 << 20
	}
	return maxBytes
}

// listReport is the result of log_pop_report_v1.
type listReport struct {
	Unseeded   bool               `json:"unseeded"`
	Conflation bool               `json:"conflation"`
	Skipped    []skippedCandidate `json:"skipped"`
	GivenUp    []GivenUp          `json:"givenUp"`
	// These come from log_limit_report_v1.
	RateLimited bool   `json:"rateLimited"`
	GroupWaitUs *int64 `json:"groupWaitUs"`
}

func (r *listReport) limit() PopLimit {
	if r.GroupWaitUs == nil {
		return PopLimit{Limited: r.RateLimited}
	}
	return PopLimit{Limited: true, Shared: true, Wait: time.Duration(*r.GroupWaitUs) * time.Microsecond}
}

// skippedCandidate is a row of log_claim_skipped_v1.
type skippedCandidate struct {
	At      int       `json:"at"` // the position among the candidates, from 1
	State   string    `json:"state"`
	Until   time.Time `json:"until"`
	DelayUs int64     `json:"delayUs"`
}

// result lists the claims and the states in the order of the candidates.
func (r *listReport) result(candidates []string, served []servedCandidate) PopListResult {
	result := PopListResult{Claimed: make([]Popped, 0, len(served)), States: make([]CandidateState, 0, len(served))}
	skipped := r.Skipped
	for i := range served {
		switch s := &served[i]; {
		case s.PartitionID != uuid.Nil:
			result.Claimed = append(result.Claimed, s.Popped)
			result.States = append(result.States, CandidateState{Partition: s.Partition, State: StateTook, LastOffset: s.LastOffset})
		case len(skipped) > 0 && skipped[0].At == i+1:
			result.States = append(result.States, skipped[0].state(candidates[i]))
			skipped = skipped[1:]
		}
	}
	result.Unseeded = r.Unseeded && len(result.States) > 0
	return result
}

// state never reports a candidate that has messages as empty. It counts as leased until it is worth
// another try.
func (c *skippedCandidate) state(name string) CandidateState {
	s := CandidateState{
		Partition: name, State: StateEmpty, Until: c.Until.UTC(), Locked: c.State == "locked", Delayed: time.Duration(c.DelayUs) * time.Microsecond,
	}
	switch {
	case c.State == StateHeld:
		s.State = StateHeld
	case !c.Until.IsZero():
		s.State = StateLeased
	}
	return s
}
