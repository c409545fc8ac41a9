package round

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	claimStatement = `SELECT * FROM queen.log_pop_round_v2($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, $19)`

	codeSerialization = "40001"
)

// DB is the Store of a broker.
type DB struct {
	*store.Store
	Pool *pgdb.DB
}

// Commit writes w in one transaction and one round trip. The pushes go first, because they alone may wait for a lock
// (invariant lock-order). After an error the results are not valid, and nothing was written unless sqlcall.Ambiguous says so.
func (db DB) Commit(ctx context.Context, w *Work) error {
	if slices.ContainsFunc(w.Segments, func(s store.PushSegment) bool { return s.Tenant == uuid.Nil }) ||
		slices.ContainsFunc(w.Claims, func(c *Claim) bool { return c.Tenant == uuid.Nil }) {
		return sqlcall.ErrNoTenant
	}
	stored := w.storedSegments()
	mayBeNew := slices.ContainsFunc(stored, func(i int) bool { return i >= 0 && w.Segments[i].PartitionID == uuid.Nil })
	return db.Pool.Do(ctx, "commit round", func(ctx context.Context, conn *pgx.Conn) error {
		var batch pgx.Batch
		if len(w.Segments) > 0 {
			store.QueuePush(&batch, w.Segments, mayBeNew, func(results []store.PushVerdict) { w.Verdicts = results })
		}
		if len(w.Acks) > 0 {
			w.Acked = store.QueueAckWhole(&batch, w.Acks)
		}
		if len(w.Claims) > 0 {
			batch.Queue(claimStatement, append(claimArguments(w.Claims), w.storedArguments(stored)...)...).Query(
				func(rows pgx.Rows) error { return w.readClaims(rows, stored) })
		}
		return conn.SendBatch(ctx, &batch).Close()
	})
}

// VersionPages returns, for each sample, how many pages hold versions of its row.
func (db DB) VersionPages(ctx context.Context, rows []Sample) (pages []int64, err error) {
	ids, groups := column(rows, func(s Sample) uuid.UUID { return s.Partition }), column(rows, func(s Sample) string { return s.Group })
	err = sqlcall.ForAll(db.Pool).Row(ctx, "count row versions", `SELECT queen.log_version_pages_v1($1, $2)`, []any{ids, groups}, &pages)
	return pages, err
}

// abortedBy returns an error that says to repeat a call whose transaction another statement has aborted.
func abortedBy(cause error) error {
	return &pgconn.PgError{Severity: "ERROR", Code: codeSerialization, Message: "the round was aborted: " + cause.Error()}
}

// column returns one value of each row, as an array argument.
func column[R, T any](rows []R, value func(R) T) []T {
	values := make([]T, len(rows))
	for i, row := range rows {
		values[i] = value(row)
	}
	return values
}

// idOrNull is NULL for the zero id.
func idOrNull(id uuid.UUID) pgtype.UUID { return pgtype.UUID{Bytes: id, Valid: id != uuid.Nil} }

func narrow[N int | int64](n N) int32 { return int32(min(n, math.MaxInt32)) }

func claimArguments(claims []*Claim) []any {
	var groups []*Claim // the first of each run of claims that share a group
	var groupEnds, ends []int32
	var ids pgtype.FlatArray[pgtype.UUID]
	var names []string
	var knownBases pgtype.FlatArray[pgtype.Int8]
	var knownTimes pgtype.FlatArray[pgtype.Timestamptz]
	for n, c := range claims {
		if n == 0 || c.Group != claims[n-1].Group || c.Queue != claims[n-1].Queue || c.Tenant != claims[n-1].Tenant {
			groups, groupEnds = append(groups, c), append(groupEnds, 0)
		}
		groupEnds[len(groups)-1] = int32(n + 1)
		for _, id := range c.PartitionIDs {
			var base pgtype.Int8
			var at pgtype.Timestamptz
			if i := slices.IndexFunc(c.Known, func(k store.KnownSegment) bool { return k.PartitionID == id }); i >= 0 {
				t, err := time.Parse(store.CreatedAtLayout, c.Known[i].CreatedAt)
				base, at = pgtype.Int8{Int64: c.Known[i].Base, Valid: true}, pgtype.Timestamptz{Time: t, Valid: err == nil}
			}
			ids, knownBases, knownTimes = append(ids, idOrNull(id)), append(knownBases, base), append(knownTimes, at)
		}
		names = append(names, c.Partitions...)
		ends = append(ends, int32(len(names)))
	}
	return []any{
		column(groups, func(c *Claim) uuid.UUID { return c.Tenant }),
		column(groups, func(c *Claim) string { return c.Queue }),
		column(groups, func(c *Claim) string { return c.Group }),
		groupEnds,
		column(claims, func(c *Claim) string { return c.Worker }),
		column(claims, func(c *Claim) bool { return c.Concurrent }),
		column(claims, func(c *Claim) int32 { return narrow(max(c.Budget, 1)) }),
		column(claims, func(c *Claim) int32 { return narrow(cmp.Or(max(c.MaxPartitions, 0), math.MaxInt32)) }),
		column(claims, func(c *Claim) int32 { return narrow(c.MaxBytes) }),
		column(claims, func(c *Claim) int32 { return narrow(c.LeaseSeconds) }),
		column(claims, func(c *Claim) bool { return c.AutoAck }),
		ends, ids, names, knownBases, knownTimes,
		column(claims, func(c *Claim) string { return c.WorkerName }),
	}
}

// storedSegments returns, for each claim, the position of the only segment that it wants to lease, or -1.
func (w *Work) storedSegments() []int {
	return column(w.Claims, func(c *Claim) int {
		if !c.OnlyPushes || c.AutoAck || len(c.Partitions) != 1 {
			return -1
		}
		return slices.IndexFunc(w.Segments, func(s store.PushSegment) bool {
			return s.Partition == c.Partitions[0] && s.Queue == c.Queue && s.Tenant == c.Tenant
		})
	})
}

func (w *Work) storedArguments(positions []int) []any {
	counts, sizes := make(pgtype.FlatArray[pgtype.Int4], len(positions)), make(pgtype.FlatArray[pgtype.Int4], len(positions))
	for n, i := range positions {
		if i >= 0 {
			s := &w.Segments[i]
			decoded, _, _ := segment.DecodedSize(s.Blob) // this broker has packed it
			counts[n] = pgtype.Int4{Int32: narrow(s.Count), Valid: true}
			sizes[n] = pgtype.Int4{Int32: narrow(max(int64(decoded), int64(len(s.Blob)))), Valid: true}
		}
	}
	return []any{counts, sizes}
}

// claimRow is a row of log_pop_round_v2.
type claimRow struct {
	candidate                   int32
	state                       string
	id                          pgtype.UUID
	lastOffset, base            pgtype.Int8
	attempt, start, take, count pgtype.Int4
	at                          pgtype.Timestamptz
	blob                        []byte
}

var errOutOfOrder = errors.New("the rows of the claims are out of order") // only a wrong query plan could cause this

func (w *Work) readClaims(rows pgx.Rows, stored []int) error {
	starts := make([]int, len(w.Claims)+1) // the position of each claim's first candidate
	for i, c := range w.Claims {
		c.Result, c.Declined, starts[i+1] = store.PopResult{}, ForGroup, starts[i]+len(c.Partitions)
	}
	var r claimRow
	last := make([]int32, len(w.Claims)) // the candidate of each claim's latest row
	_, err := pgx.ForEachRow(rows, []any{&r.candidate, &r.state, &r.id, &r.lastOffset, &r.attempt, &r.base, &r.start, &r.take, &r.count, &r.at, &r.blob}, func() error {
		n := sort.SearchInts(starts, int(r.candidate)) - 1
		if r.candidate < last[n] {
			return errOutOfOrder
		}
		if stored[n] >= 0 && r.blob == nil {
			if v := &w.Verdicts[stored[n]]; v.Status == store.PushQueued && v.BaseOffset == r.base.Int64 {
				r.blob = segment.WithoutKeyID(w.Segments[stored[n]].Blob)
			}
		}
		first := r.candidate > last[n]
		last[n] = r.candidate
		return r.addTo(w.Claims[n], w.Claims[n].Partitions[int(r.candidate)-starts[n]-1], first)
	})
	return err
}

// addTo adds the row to the result of its claim. first means that it is the first row of its candidate.
func (r *claimRow) addTo(c *Claim, name string, first bool) error {
	c.Declined = 0
	state := store.CandidateState{Partition: name, State: r.state, LastOffset: r.lastOffset.Int64}
	switch r.state {
	case "alone":
		c.Declined = ForCandidate
		return nil
	case "locked":
		state.State, state.Locked = store.StateLeased, true
	case store.StateLeased:
		state.Until = r.at.Time
	case store.StateTook:
		if first {
			c.Result.Claimed = append(c.Result.Claimed, store.Popped{Partition: name, PartitionID: r.id.Bytes, DeliveryAttempt: int(r.attempt.Int32)})
		}
		p := &c.Result.Claimed[len(c.Result.Claimed)-1]
		if !first && p.Segments[len(p.Segments)-1].Base >= r.base.Int64 {
			return errOutOfOrder
		}
		p.Segments = append(p.Segments, store.PoppedSegment{
			Base: r.base.Int64, Start: int(r.start.Int32), Take: int(r.take.Int32), Count: int(r.count.Int32), CreatedAt: r.at.Time.UTC().Format(store.CreatedAtLayout), Blob: r.blob,
		})
	}
	if first {
		c.Result.States = append(c.Result.States, state)
	}
	return nil
}
