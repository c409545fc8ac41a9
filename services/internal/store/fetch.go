package store

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// FetchSegments limits the segments of one fetch, which would otherwise be very many if they are small.
const FetchSegments = 16384

// FetchPosition is an offset in a partition.
type FetchPosition struct {
	Tenant           uuid.UUID
	Queue, Partition string
	Offset           int64
	PartitionID      uuid.NullUUID // as in a FetchEntry
}

// FetchEntry asks for up to MaxBytes of a partition, from an offset.
type FetchEntry struct {
	Queue, Partition string
	Offset, MaxBytes int64
	PartitionID      uuid.NullUUID // the partition that the offset belongs to, if the reader knows it
}

// FetchLimits bounds a whole fetch.
type FetchLimits struct {
	First  int   // index of the entry that is served first
	Bytes  int64 // of the response; with 0, no segment is read
	Memory int64 // for the blobs and for decoding them
}

// FetchState says what a fetch found at an entry's offset.
type FetchState string

// The states of an entry.
const (
	FetchReady      FetchState = "ready"
	FetchEmpty      FetchState = "empty"    // no visible message yet
	FetchUnknown    FetchState = "unknown"  // no such queue
	FetchReplaced   FetchState = "replaced" // the partition with the entry's id is gone
	FetchOutOfRange FetchState = "out of range"
	FetchMissing    FetchState = "missing" // no segment holds the offset
	FetchNoKey      FetchState = "no key"
)

// Fetched is the result for one entry.
type Fetched struct {
	State       FetchState
	PartitionID uuid.NullUUID
	Start, High int64  // the lowest offset that can be read, and the next to be written
	Share       int64  // bytes of the response
	KeyID       string // with FetchNoKey
	// Segments are consecutive. The first holds the offset, or follows the replays for one group that
	// are there. A ready entry has none if the limits were reached.
	Segments []FetchedSegment
}

// FetchedSegment is a stored segment.
type FetchedSegment struct {
	Base, End int64  // inclusive offsets
	CreatedAt string // in the API's format
	Blob      []byte
}

// Fetch returns one result for each entry (log_fetch_v3). If the first segment alone exceeds
// limits.Memory, it returns no segment, and need is the memory with which to repeat the call.
func (s *Store) Fetch(ctx context.Context, tenant uuid.UUID, entries []FetchEntry, limits FetchLimits) (results []Fetched, need int64, err error) {
	n := len(entries)
	queues, partitions, offsets, sizes := make([]string, n), make([]string, n), make([]int64, n), make([]int64, n)
	ids := make([]uuid.NullUUID, n)
	for i, e := range entries {
		queues[i], partitions[i], offsets[i], sizes[i], ids[i] = e.Queue, e.Partition, e.Offset, e.MaxBytes, e.PartitionID
	}
	err = sqlcall.For(s.db, tenant).Do(ctx, "fetch", func(ctx context.Context, conn *pgx.Conn) error {
		results, need = make([]Fetched, n), 0
		rows, err := conn.Query(ctx, `SELECT r_ord - 1, r_kind, r_start, r_high, r_bytes,
				COALESCE(r_base, 0), COALESCE(r_end, 0), COALESCE(r_created_at, ''), COALESCE(r_key_id, ''), r_blob, r_pid
			FROM queen.log_fetch_v3($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, FALSE)`,
			tenant, queues, partitions, offsets, ids, sizes, limits.First+1, limits.Bytes, limits.Memory, FetchSegments)
		if err != nil {
			return err
		}
		var i int
		var row Fetched
		var seg FetchedSegment
		columns := []any{&i, &row.State, &row.Start, &row.High, &row.Share, &seg.Base, &seg.End, &seg.CreatedAt, &row.KeyID, &seg.Blob, &row.PartitionID}
		_, err = pgx.ForEachRow(rows, columns, func() error {
			switch row.State {
			case "segment":
				results[i].Segments = append(results[i].Segments, seg)
			case "too large":
				need = row.Share
			default:
				results[i] = row
			}
			return nil
		})
		return err
	})
	return results, need, err
}

// ProbeFetches returns the indexes of the positions whose state is not FetchEmpty (log_fetch_probe_v2).
func (s *Store) ProbeFetches(ctx context.Context, positions []FetchPosition) (found []int, err error) {
	n := len(positions)
	tenants, queues, partitions, offsets := make([]uuid.UUID, n), make([]string, n), make([]string, n), make([]int64, n)
	ids := make([]uuid.NullUUID, n)
	for i, p := range positions {
		tenants[i], queues[i], partitions[i], offsets[i], ids[i] = p.Tenant, p.Queue, p.Partition, p.Offset, p.PartitionID
	}
	err = sqlcall.For(s.db, tenants...).Row(ctx, "probe fetches", `SELECT queen.log_fetch_probe_v2($1, $2, $3, $4, $5)`,
		[]any{tenants, queues, partitions, offsets, ids}, &found)
	for i := range found {
		found[i]--
	}
	return found, err
}
