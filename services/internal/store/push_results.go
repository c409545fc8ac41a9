package store

import (
	"fmt"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// appendResult is the result of log_push_multi_v2.
type appendResult struct {
	pids       pgtype.FlatArray[pgtype.UUID]
	bases      pgtype.FlatArray[pgtype.Int8]
	times      pgtype.FlatArray[pgtype.Timestamptz]
	duplicates pgtype.FlatArray[pgtype.Text] // nil if nothing was probed
}

func (r *appendResult) fields() pgtype.CompositeFields {
	return pgtype.CompositeFields{&r.pids, &r.bases, &r.times, &r.duplicates}
}

func (r *appendResult) results(n int) ([]PushVerdict, error) {
	if len(r.pids) != n || len(r.bases) != n || len(r.times) != n || r.duplicates != nil && len(r.duplicates) != n {
		return nil, fmt.Errorf("push: %w: %d results for %d segments", sqlcall.ErrUnreadable, len(r.pids), n)
	}
	results := make([]PushVerdict, n)
	for i := range results {
		switch {
		case r.bases[i].Valid:
			results[i] = PushVerdict{Status: PushQueued, PartitionID: r.pids[i].Bytes, BaseOffset: r.bases[i].Int64, CreatedAt: r.times[i].Time.UTC()}
		case r.duplicates != nil && r.duplicates[i].Valid:
			var d pushResult
			if err := json.Unmarshal([]byte(r.duplicates[i].String), &d); err != nil {
				return nil, fmt.Errorf("push: %w: %w", sqlcall.ErrUnreadable, err)
			}
			results[i] = PushVerdict(d)
		default:
			results[i] = PushVerdict{Status: PushBusy, PartitionID: r.pids[i].Bytes}
		}
	}
	return results, nil
}

// pushResult is the JSON result for one segment.
type pushResult struct {
	Status      PushStatus `json:"status"`
	PartitionID uuid.UUID  `json:"partitionId"`
	BaseOffset  int64      `json:"baseOffset"`
	CreatedAt   time.Time  `json:"createdAt"`
	Dups        []Dup      `json:"dups"`
}

// parseResults decodes the JSON results for n segments.
func parseResults(text []byte, n int) ([]PushVerdict, error) {
	var rows []pushResult
	if err := json.Unmarshal(text, &rows); err != nil {
		return nil, err
	}
	if len(rows) != n {
		return nil, fmt.Errorf("%d results for %d segments", len(rows), n)
	}
	results := make([]PushVerdict, n)
	for i, r := range rows {
		results[i] = PushVerdict(r)
	}
	return results, nil
}
