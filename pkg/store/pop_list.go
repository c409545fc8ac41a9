package store

import (
	"context"
	"fmt"
	"time"

	"github.com/go-json-experiment/json"
)

// StateHeld is the state of a candidate that waits for a retry, is halted or is paused. Its Delayed
// is the time left, or 0 if the hold has no end.
const StateHeld = "held"

// PopList claims from the caller's candidates and reports the state of each one that it examined
// (log_pop_list_v1).
func (s *Store) PopList(ctx context.Context, queue string, partitions []string, skipWindow bool, p Pop) (PopListResult, error) {
	const call = `SELECT meta, queen.log_pop_fit_v1(blobs, $16), states
		FROM queen.log_pop_list_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14::text[]::timestamptz[], $15, $17, $18)`
	k := knownColumns(p.Known)
	var conflatedMax *int
	if p.Conflation != nil {
		conflatedMax = &p.Conflation.MaxPartitions
	}
	args := []any{
		queue, p.Group, partitions, p.Budget, p.LeaseSeconds, p.Worker, p.AutoAck, p.MaxPartitions, p.SubMode, p.SubFrom, skipWindow, p.Tenant,
		k.partitions, k.times, p.MaxBytes, p.MaxStoredBytes, conflatedMax, p.Conflation != nil && p.Conflation.Asked,
	}
	var text, states []byte
	resp := popResult{name: "pop list"}
	if err := s.of(p.Tenant).scanOne(ctx, "pop list", call, args, &text, &resp.blobs, &states); err != nil {
		return PopListResult{}, err
	}
	if err := json.Unmarshal(text, &resp.meta); err != nil {
		return PopListResult{}, fmt.Errorf("pop list: %w: %w", errUnreadable, err)
	}
	resp.meta.reportGivenUp(p.GivenUp)
	if c := p.Conflation; c != nil {
		c.Any, c.All = resp.meta.Conflation, resp.meta.Conflation
	}
	var result PopListResult
	var err error
	if result.Claimed, err = resp.popped(); err != nil {
		return result, err
	}
	if result.States, result.Unseeded, err = parseStates(states); err != nil {
		return result, fmt.Errorf("pop list: %w", err)
	}
	return result, nil
}

// parseStates decodes the states of a list pop. unseeded reports that the group is not registered
// on the queue.
func parseStates(text []byte) (states []CandidateState, unseeded bool, err error) {
	var rows []struct {
		Partition string    `json:"p"`
		State     string    `json:"s"`
		Until     time.Time `json:"until"`
		LastOff   int64     `json:"lastOff"`
		Locked    bool      `json:"locked"`
		DelayedUs int64     `json:"delayedUs"`
		Held      bool      `json:"held"`
		Unseeded  bool      `json:"unseeded"`
	}
	if err := json.Unmarshal(text, &rows); err != nil {
		return nil, false, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	states = make([]CandidateState, len(rows))
	for i, r := range rows {
		states[i] = CandidateState{
			Partition: r.Partition, State: r.State, Until: r.Until, LastOffset: r.LastOff, Locked: r.Locked,
			Delayed: time.Duration(r.DelayedUs) * time.Microsecond,
		}
		if r.Held {
			states[i].State = StateHeld
		}
		unseeded = unseeded || r.Unseeded
	}
	return states, unseeded, nil
}
