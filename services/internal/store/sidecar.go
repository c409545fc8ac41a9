package store

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// sidecarHash is the size of one sidecar hash in bytes.
const sidecarHash = 16

// NoStart is the value of LaneState.Start when the window start was not looked up.
const NoStart int64 = -1

// LaneState is the partition state that is needed to start reading its dedup window.
type LaneState struct {
	Window      int       // dedup window of the queue in seconds, 0 = off
	PartitionID uuid.UUID // uuid.Nil while the partition does not exist
	Last        int64     // last offset assigned; -1 for none
	// Start is the first offset of the window, extended by the slack. It is Last + 1 if the window
	// is empty and NoStart if it was not looked up.
	Start int64
}

// Sidecar holds sidecar rows of one partition in offset order.
type Sidecar struct {
	Bases, Ends []int64 // inclusive offsets of each row
	Newest      time.Time
	Hashes      []byte // the hashes of all rows, in offset order
}

// Rows calls fn for each row, in order, with its hashes.
func (p *Sidecar) Rows(fn func(base, end int64, hashes []byte)) {
	rest := p.Hashes
	for i, base := range p.Bases {
		n := int(p.Ends[i]-base+1) * sidecarHash
		fn(base, p.Ends[i], rest[:n])
		rest = rest[n:]
	}
}

// check returns an error unless the rows are valid.
func (p *Sidecar) check() error {
	if !p.valid() {
		return fmt.Errorf("%w: %d rows, %d bytes of hashes", sqlcall.ErrUnreadable, len(p.Bases), len(p.Hashes))
	}
	return nil
}

// valid reports whether the rows are in order and match their hashes. PostgreSQL does not guarantee
// that an aggregate keeps its input order.
func (p *Sidecar) valid() bool {
	if len(p.Bases) != len(p.Ends) {
		return false
	}
	last, frames := int64(-1), int64(0)
	for i, base := range p.Bases {
		if base <= last || p.Ends[i] < base {
			return false
		}
		last, frames = p.Ends[i], frames+p.Ends[i]-base+1
	}
	return frames*sidecarHash == int64(len(p.Hashes))
}

// DedupQuery names a partition whose state is wanted. The start of its window is not looked up if
// its id is Known and its window is at most Window.
type DedupQuery struct {
	Tenant           uuid.UUID
	Queue, Partition string
	Known            uuid.UUID
	Window           int
	// Verified is the offset up to which the caller has the sidecar of the Known partition.
	Verified int64
}

// DedupState is the result of a DedupQuery.
type DedupState struct {
	LaneState
	// Rows holds the sidecar from Start on, or else above Verified. It is nil if that range is empty or
	// too long.
	Rows *Sidecar
}

// DedupStates reads partitions by name without locking them (log_dedup_states_v1), with the start
// of each dedup window extended by slack seconds and with up to maxOffsets of its sidecar. The state
// is nil for an unknown queue.
func (s *Store) DedupStates(ctx context.Context, queries []DedupQuery, slack, maxOffsets int) ([]*DedupState, error) {
	n := len(queries)
	tenants, known, verified := make([]uuid.UUID, n), make([]uuid.UUID, n), make([]int64, n)
	queues, partitions, windows := make([]string, n), make([]string, n), make([]int, n)
	for i, q := range queries {
		tenants[i], queues[i], partitions[i], known[i], windows[i], verified[i] = q.Tenant, q.Queue, q.Partition, q.Known, q.Window, q.Verified
	}
	states := make([]*DedupState, n)
	err := sqlcall.For(s.db, tenants...).Do(ctx, "read dedup states", func(ctx context.Context, conn *pgx.Conn) error {
		rows, _ := conn.Query(ctx, `SELECT r_ord, r_window, COALESCE(r_pid, $9), COALESCE(r_last, -1), COALESCE(r_start, -1),
				r_loaded, r_bases, r_ends, COALESCE(r_newest, 'epoch'), r_hashes
			FROM queen.log_dedup_states_v1($1, $2, $3, $4, $5, $6, $7, $8)`,
			tenants, queues, partitions, slack, known, windows, verified, maxOffsets, uuid.Nil)
		var position int
		var state LaneState
		var loaded bool
		var page Sidecar
		dest := []any{&position, &state.Window, &state.PartitionID, &state.Last, &state.Start, &loaded, &page.Bases, &page.Ends, &page.Newest, &page.Hashes}
		_, err := pgx.ForEachRow(rows, dest, func() error {
			states[position-1] = &DedupState{LaneState: state}
			if loaded {
				states[position-1].Rows = new(page)
			}
			return page.check()
		})
		return err
	})
	return states, err
}

// SidecarPage reads the sidecar rows after an offset that start within maxOffsets of the first,
// without locking (log_sidecar_page_v1). An empty page means that no rows follow.
func (s *Store) SidecarPage(ctx context.Context, pid uuid.UUID, after int64, maxOffsets int) (Sidecar, error) {
	return s.sidecar(ctx, "read sidecar page",
		`SELECT r_bases, r_ends, r_newest, r_hashes FROM queen.log_sidecar_page_v1($1, $2, $3)`, pid, after, maxOffsets)
}

// SidecarRows reads the sidecar rows with the given base offsets, without locking
// (log_sidecar_rows_v1). Missing rows are omitted.
func (s *Store) SidecarRows(ctx context.Context, pid uuid.UUID, bases []int64) (Sidecar, error) {
	return s.sidecar(ctx, "read sidecar rows",
		`SELECT r_bases, r_ends, r_newest, r_hashes FROM queen.log_sidecar_rows_v1($1, $2)`, pid, bases)
}

func (s *Store) sidecar(ctx context.Context, name, call string, args ...any) (Sidecar, error) {
	var p Sidecar
	var newest *time.Time
	if err := sqlcall.ForAll(s.db).Row(ctx, name, call, args, &p.Bases, &p.Ends, &newest, &p.Hashes); err != nil {
		return Sidecar{}, err
	}
	if err := p.check(); err != nil {
		return Sidecar{}, fmt.Errorf("%s: %w", name, err)
	}
	if newest != nil {
		p.Newest = *newest
	}
	return p, nil
}
