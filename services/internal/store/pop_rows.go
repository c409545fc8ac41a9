package store

import (
	"fmt"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// CreatedAtLayout is the format of PoppedSegment.CreatedAt.
const CreatedAtLayout = "2006-01-02T15:04:05.000000Z"

// popRow is a row of log_pop_list_v4 or log_pop_search_v1: a slice of a segment, or the final report.
type popRow struct {
	at                          int // the position of the candidate, from 1; 0 in the final row
	attempt, start, take, count int
	pid                         pgtype.UUID
	lastOffset, base            int64
	createdAt                   time.Time
	blob, report                []byte
}

// batchReport is the report of the first slice of a batch. Only a search has the names.
type batchReport struct {
	PopHistory
	Queue       string `json:"queue"`
	Partition   string `json:"partition"`
	RateLimited bool   `json:"rateLimited"`

	Ranges    []uuid.UUID `json:"ranges"`
	RangeSize int         `json:"rangeSize"`
}

// finalReport is the report of the final row.
type finalReport struct {
	GivenUp    []GivenUp `json:"givenUp"`
	Conflation bool      `json:"conflation"`

	// These come from log_pop_report_v1 and log_limit_report_v1.
	Unseeded    bool               `json:"unseeded"`
	Skipped     []skippedCandidate `json:"skipped"`
	RateLimited bool               `json:"rateLimited"`
	GroupWaitUs *int64             `json:"groupWaitUs"`
	GroupFull   bool               `json:"groupFull"`

	// These come from log_pop_search_v1.
	SomeConflation bool  `json:"someConflation"`
	Seeding        bool  `json:"seeding"`
	Contended      bool  `json:"contended"`
	Unregistered   bool  `json:"unregistered"`
	DueUs          int64 `json:"dueUs"`
}

// skippedCandidate is a row of log_claim_skipped_v1.
type skippedCandidate struct {
	At      int       `json:"at"` // the position among the candidates, from 1
	State   string    `json:"state"`
	Until   time.Time `json:"until"`
	DelayUs int64     `json:"delayUs"`
}

// state never reports a candidate that has messages as empty. It counts as leased until it is worth
// another try.
func (c *skippedCandidate) state(name string) CandidateState {
	s := CandidateState{
		Partition: name, State: StateEmpty, Until: c.Until.UTC(), Locked: c.State == "locked", Delayed: time.Duration(c.DelayUs) * time.Microsecond,
	}
	switch {
	case c.State == StateHeld, c.State == StateShare, c.State == StateFull:
		s.State = c.State
	case !c.Until.IsZero():
		s.State = StateLeased
	}
	return s
}

// popReader builds the result of a claim from its rows.
type popReader struct {
	PopResult
	candidates []string // nil for a search
	served     []popRow // the first row of each element of Claimed
	final      finalReport
}

// readPop reads the rows of a claim from the candidates, or of a search if there are none.
func readPop(rows pgx.Rows, candidates []string, asked *Conflation) (PopResult, error) {
	p := popReader{candidates: candidates}
	var r popRow
	dest := []any{&r.at, &r.pid, &r.lastOffset, &r.attempt, &r.base, &r.start, &r.take, &r.count, &r.createdAt, &r.blob, &r.report}
	if _, err := pgx.ForEachRow(rows, dest, func() error { return p.add(&r) }); err != nil {
		return PopResult{}, err
	}
	f := &p.final
	p.GivenUp, p.Seeding = f.GivenUp, f.Seeding
	p.Miss = PopMiss{Contended: f.Contended, Unregistered: f.Unregistered, Due: time.Duration(f.DueUs) * time.Microsecond}
	p.Limit.Limited = p.Limit.Limited || f.RateLimited
	if f.GroupWaitUs != nil {
		p.Limit.Shared, p.Limit.Full, p.Limit.Wait = true, f.GroupFull, time.Duration(*f.GroupWaitUs)*time.Microsecond
	}
	if asked != nil {
		p.Conflation = *asked
		p.Conflation.Any, p.Conflation.All = f.Conflation || f.SomeConflation, f.Conflation
	}
	p.States = p.states()
	p.Unseeded = f.Unseeded && len(p.States) > 0
	return p.PopResult, nil
}

func (p *popReader) add(r *popRow) error {
	if r.at == 0 {
		if p.candidates == nil {
			p.Began = r.createdAt
		}
		return decodeReport(r.report, &p.final)
	}
	if n := len(p.served); n == 0 || r.at > p.served[n-1].at || r.report != nil {
		if err := p.beginBatch(r); err != nil {
			return err
		}
	}
	last := len(p.Claimed) - 1
	batch := &p.Claimed[last]
	if n := len(batch.Segments); r.at != p.served[last].at || n > 0 && batch.Segments[n-1].Base >= r.base {
		return fmt.Errorf("%w: slices out of order", sqlcall.ErrUnreadable) // only a wrong query plan could cause this
	}
	batch.Segments = append(batch.Segments, PoppedSegment{
		Base: r.base, Start: r.start, Take: r.take, Count: r.count, CreatedAt: r.createdAt.UTC().Format(CreatedAtLayout), Blob: r.blob,
	})
	return nil
}

// beginBatch adds the batch of which r is the first slice.
func (p *popReader) beginBatch(r *popRow) error {
	var report batchReport
	if err := decodeReport(r.report, &report); err != nil {
		return err
	}
	if p.candidates != nil {
		if r.at < 1 || r.at > len(p.candidates) {
			return fmt.Errorf("%w: a slice of candidate %d of %d", sqlcall.ErrUnreadable, r.at, len(p.candidates))
		}
		report.Partition = p.candidates[r.at-1]
	}
	p.Limit.Limited = p.Limit.Limited || report.RateLimited
	p.served = append(p.served, *r)
	p.Claimed = append(p.Claimed, Popped{
		Queue: report.Queue, Partition: report.Partition, PartitionID: r.pid.Bytes, DeliveryAttempt: max(r.attempt, 1), History: report.PopHistory,
		Ranges: report.Ranges, RangeSize: report.RangeSize,
	})
	return nil
}

func decodeReport(text []byte, report any) error {
	if text == nil {
		return nil
	}
	if err := json.Unmarshal(text, report); err != nil {
		return fmt.Errorf("%w: %w", sqlcall.ErrUnreadable, err)
	}
	return nil
}

// states merges the served and the skipped candidates.
func (p *popReader) states() (states []CandidateState) {
	served, skipped := p.served, p.final.Skipped
	for i, name := range p.candidates {
		s := CandidateState{Partition: name, State: StateTook}
		took := false
		for ; len(served) > 0 && served[0].at == i+1; served = served[1:] {
			s.LastOffset, took = served[0].lastOffset, true
		}
		if len(skipped) > 0 && skipped[0].At == i+1 {
			// A group that conflates leases an unordered log like any other.
			if !took || skipped[0].State != StateLeased {
				s = skipped[0].state(name)
			}
			skipped = skipped[1:]
		} else if !took {
			continue
		}
		states = append(states, s)
	}
	return states
}
