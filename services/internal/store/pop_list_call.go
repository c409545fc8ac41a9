package store

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// createdAtLayout is the format of PoppedSegment.CreatedAt.
const createdAtLayout = "2006-01-02T15:04:05.000000Z"

const listStatement = `SELECT * FROM queen.log_pop_list_v3($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17,
	$18, $19, $20::text[]::timestamptz[], $21, $22)`

// listCall is one call of log_pop_list_v3.
type listCall struct {
	Pop
	queue      string
	partitions []string
	ids        pgtype.FlatArray[pgtype.UUID] // of the partitions; NULL if unknown
	skipWindow bool
	// The result.
	served []servedCandidate // for each candidate
	report []byte            // JSON, or nil
}

// servedCandidate has no segments if the partition is missing, empty, leased, locked or not yet due.
type servedCandidate struct {
	Popped
	LastOffset int64 // of the partition when it was leased
}

// addCandidate appends a partition. Its id may be zero.
func (c *listCall) addCandidate(name string, id uuid.UUID) {
	c.partitions, c.ids = append(c.partitions, name), append(c.ids, pgtype.UUID{Bytes: id, Valid: id != uuid.Nil})
}

// addCandidates appends the first occurrence of each name. There may be fewer ids than names.
func (c *listCall) addCandidates(names []string, ids []uuid.UUID) {
	seen := make(map[string]bool, len(names))
	for i, name := range names {
		var id uuid.UUID
		if i < len(ids) {
			id = ids[i]
		}
		if !seen[name] {
			seen[name] = true
			c.addCandidate(name, id)
		}
	}
}

func (c *listCall) args() []any {
	var conflatedMax *int
	if c.Conflation != nil {
		conflatedMax = &c.Conflation.MaxPartitions
	}
	k := knownColumns(c.Known)
	return []any{
		c.Tenant, c.queue, c.Group, c.partitions, []string{c.Worker}, []int32{int32(min(c.Budget, math.MaxInt32))},
		[]int64{min(popBytes(c.MaxBytes), math.MaxInt32)}, []int32{int32(min(c.LeaseSeconds, math.MaxInt32))}, []bool{c.skipWindow},
		c.AutoAck, c.MaxPartitions, true, c.SubMode, c.SubFrom, false, conflatedMax, c.Conflation != nil && c.Conflation.Asked,
		k.partitions, k.bases, k.times, c.MaxStoredBytes, c.ids,
	}
}

// read reads the result.
func (c *listCall) read(rows pgx.Rows) error {
	c.served, c.report = make([]servedCandidate, len(c.partitions)), nil
	var r listRow
	_, err := pgx.ForEachRow(rows, r.dest(), func() error {
		if r.at == 0 {
			c.report = r.report
			return nil
		}
		return r.addTo(c.served, c.partitions)
	})
	return err
}

// popList makes the call.
func (s *Store) popList(ctx context.Context, name string, c *listCall) error {
	return sqlcall.For(s.db, c.Tenant).Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, listStatement, c.args()...)
		if err != nil {
			return err
		}
		return c.read(rows)
	})
}

// listRow is a row of log_pop_list_v3.
type listRow struct {
	at, attempt, start, take, count int32
	pid                             pgtype.UUID
	lastOffset, base                int64
	createdAt                       time.Time
	blob, report                    []byte
}

func (r *listRow) dest() []any {
	return []any{&r.at, &r.pid, &r.lastOffset, &r.attempt, &r.base, &r.start, &r.take, &r.count, &r.createdAt, &r.blob, &r.report}
}

// addTo appends the slice to the batch of its candidate.
func (r *listRow) addTo(served []servedCandidate, candidates []string) error {
	if r.at < 1 || int(r.at) > len(served) {
		return fmt.Errorf("%w: a slice of candidate %d of %d", sqlcall.ErrUnreadable, r.at, len(served))
	}
	s := &served[r.at-1]
	if n := len(s.Segments); n > 0 && s.Segments[n-1].Base >= r.base {
		return fmt.Errorf("%w: slices out of order", sqlcall.ErrUnreadable) // only a wrong query plan could cause this
	}
	if r.report != nil && len(s.Segments) == 0 {
		if err := json.Unmarshal(r.report, &s.History); err != nil {
			return fmt.Errorf("%w: %w", sqlcall.ErrUnreadable, err)
		}
	}
	s.Partition, s.PartitionID, s.DeliveryAttempt, s.LastOffset = candidates[r.at-1], r.pid.Bytes, max(int(r.attempt), 1), r.lastOffset
	s.Segments = append(s.Segments, PoppedSegment{
		Base: r.base, Start: int(r.start), Take: int(r.take), Count: int(r.count), CreatedAt: r.createdAt.UTC().Format(createdAtLayout), Blob: r.blob,
	})
	return nil
}
