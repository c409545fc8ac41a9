package stats

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// RetainedBytes is one scan over all segments that measures the bytes each queue retains. Each step
// is a short transaction under the statistics lock, and a failed step can be retried. It is not
// safe for concurrent use.
type RetainedBytes struct {
	db       Database
	page     int
	position segmentKey
	scanned  bool
	sums     map[uuid.UUID]*retained
	unsaved  []uuid.UUID // queues whose sums are still to be written, ascending
}

// segmentKey is a position in the primary key order of all segments.
type segmentKey struct {
	partition uuid.UUID
	base      int64
}

type retained struct{ segments, bytes int64 }

// BeginRetainedBytes starts a scan if every has passed since any replica last started one. The scan
// is recorded as started immediately, so other replicas do not repeat it even if this one fails.
func (d Database) BeginRetainedBytes(ctx context.Context, every time.Duration) (*RetainedBytes, Turn, error) {
	return d.beginRetainedBytes(ctx, every, statsPageSegments)
}

func (d Database) beginRetainedBytes(ctx context.Context, every time.Duration, page int) (walk *RetainedBytes, turn Turn, err error) {
	turn, err = d.statsTurn(ctx, "begin to measure the retained bytes", func(ctx context.Context, tx pgx.Tx) (Turn, error) {
		turn, err := statsDue(ctx, tx, statsRetainedJob, every)
		if err != nil || turn.State != Done {
			return turn, err
		}
		ids, err := statsQueues(ctx, tx)
		if err != nil {
			return turn, err
		}
		walk = &RetainedBytes{db: d, page: page, unsaved: ids, sums: make(map[uuid.UUID]*retained, len(ids))}
		for _, id := range ids {
			walk.sums[id] = &retained{}
		}
		return turn, statsBegan(ctx, tx, statsRetainedJob)
	})
	if err != nil || turn.State != Done {
		return nil, turn, err
	}
	return walk, turn, nil
}

// Finished reports whether all segments are measured and all sums written.
func (w *RetainedBytes) Finished() bool { return w.scanned && len(w.unsaved) == 0 }

// Step measures the next page of segments or, after the last page, writes the sums of some queues.
// Busy means that nothing was done.
func (w *RetainedBytes) Step(ctx context.Context) (Turn, error) {
	if !w.scanned {
		return w.measure(ctx)
	}
	return w.save(ctx)
}

func (w *RetainedBytes) measure(ctx context.Context) (Turn, error) {
	var page []retainedRow
	turn, err := w.db.statsTurn(ctx, "measure the retained bytes", func(ctx context.Context, tx pgx.Tx) (_ Turn, err error) {
		page, err = readRetained(ctx, tx, w.position, w.page)
		return Turn{State: Done}, err
	})
	if err != nil || turn.State != Done {
		return turn, err
	}
	w.scanned = true
	for _, row := range page {
		// A queue created after the scan started is left for the next scan.
		if sum, ok := w.sums[row.queue]; ok {
			sum.segments += row.segments
			sum.bytes += row.bytes
		}
		if row.partition != nil {
			w.position, w.scanned = segmentKey{*row.partition, *row.base}, false
		}
	}
	return turn, nil
}

// retainedRow holds one queue's sums for a page. partition and base are the last key of the page,
// or nil on the last page.
type retainedRow struct {
	queue           uuid.UUID
	segments, bytes int64
	partition       *uuid.UUID
	base            *int64
}

func readRetained(ctx context.Context, tx pgx.Tx, after segmentKey, limit int) ([]retainedRow, error) {
	rows, err := tx.Query(ctx, `SELECT r_queue, r_segments, r_bytes, r_partition, r_base FROM queen.log_stats_bytes_page_v1($1, $2, $3)`,
		after.partition, after.base, limit)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (r retainedRow, err error) {
		return r, row.Scan(&r.queue, &r.segments, &r.bytes, &r.partition, &r.base)
	})
}

func (w *RetainedBytes) save(ctx context.Context) (Turn, error) {
	chunk := w.unsaved[:min(statsWriteQueues, len(w.unsaved))]
	if len(chunk) == 0 {
		return Turn{State: Done}, nil
	}
	var segments, bytes []int64
	for _, id := range chunk {
		segments, bytes = append(segments, w.sums[id].segments), append(bytes, w.sums[id].bytes)
	}
	turn, err := w.db.statsTurn(ctx, "write the retained bytes", func(ctx context.Context, tx pgx.Tx) (Turn, error) {
		_, err := tx.Exec(ctx, `SELECT queen.log_stats_bytes_write_v1($1, $2, $3)`, chunk, segments, bytes)
		return Turn{State: Done}, err
	})
	if err == nil && turn.State == Done {
		w.unsaved = w.unsaved[len(chunk):]
	}
	return turn, err
}
