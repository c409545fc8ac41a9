package browse

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

const (
	// searchNames is how many partitions one call examines, and namesPerRead how many it reads at once.
	searchNames  = 100_000
	namesPerRead = 5000
)

// SearchPartitions lists up to f.Limit partitions whose names contain text. It searches a limited amount,
// so a page can be empty and still have a next one.
func (s *Service) SearchPartitions(ctx context.Context, f store.MessageFilter, text string, from Position) ([]byte, error) {
	ids, next, err := s.matchNames(ctx, f, text, from)
	if err != nil {
		return nil, err
	}
	var out struct {
		Partitions store.RawJSON `json:"partitions"`
		progress
	}
	if out.Partitions, err = s.Store.DescribePartitions(ctx, ids); err != nil {
		return nil, err
	}
	out.Search.Searched = next.Passed - from.Passed
	if next.Queue == "" {
		out.complete()
		return encode(out)
	}
	total, _, err := s.Store.SearchSize(ctx, f)
	if err != nil {
		return nil, err
	}
	out.continueAt(next, total)
	return encode(out)
}

// matchNames returns the matches of one call. next has no queue if nothing is left.
func (s *Service) matchNames(ctx context.Context, f store.MessageFilter, text string, from Position) (ids []uuid.UUID, next Position, err error) {
	matches, deadline := entry.NameContains(text), time.Now().Add(s.cfg.SearchTime)
	for next = from; ; {
		rows, err := s.Store.SearchPartitions(ctx, f, next.SearchPosition, namesPerRead+1)
		if err != nil {
			return nil, next, err
		}
		n := 0
		for ; n < min(len(rows), namesPerRead) && len(ids) < f.Limit; n++ {
			if matches(rows[n].Name) {
				ids = append(ids, rows[n].ID)
			}
		}
		next = Position{Passed: next.Passed + int64(n)}
		if n < len(rows) {
			next.Queue, next.Partition = rows[n].Queue, rows[n].Name
		}
		if n == len(rows) || len(ids) == f.Limit || next.Passed-from.Passed >= searchNames || time.Now().After(deadline) {
			return ids, next, nil
		}
	}
}
