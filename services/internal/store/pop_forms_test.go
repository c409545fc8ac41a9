package store_test

import (
	"bytes"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/store"
)

// neutral clears the ids and timestamps, which differ between two equal partitions.
func neutral(r store.PopListResult) store.PopListResult {
	for i := range r.Claimed {
		r.Claimed[i].PartitionID = uuid.Nil
		for k := range r.Claimed[i].Segments {
			s := &r.Claimed[i].Segments[k]
			s.CreatedAt, s.Blob = "", bytes.Clone(s.Blob)
		}
	}
	for i := range r.States {
		r.States[i].Delayed = min(r.States[i].Delayed, 1)
		if !r.States[i].Until.IsZero() {
			r.States[i].Until = r.States[i].Until.Truncate(1 << 62)
		}
	}
	return r
}

// cursor returns the columns that a claim writes, except for the timestamps.
func (b *bench) cursor(pid uuid.UUID) (row string) {
	b.t.Helper()
	b.one([]any{&row}, `SELECT COALESCE((SELECT ROW(committed, batch_end, worker_id, batch_retry_count, attempt_offset, attempt_count, total_consumed,
			round(extract(epoch FROM lease_expires_at - lease_acquired_at)))::text
		FROM queen.log_consumers WHERE partition_id = $1 AND consumer_group = 'g'), 'none')`, pid)
	return row
}
