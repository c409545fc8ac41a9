package store

import (
	"context"
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Pop holds the arguments common to all pops.
type Pop struct {
	Tenant        uuid.UUID
	Group         string // QueueModeGroup for none
	Budget        int    // messages, over all partitions
	LeaseSeconds  int    // <= 0: the queue's own lease time
	Worker        string // becomes the lease id
	WorkerName    string
	Concurrent    bool // the consumer handles other messages at the same time
	AutoAck       bool
	MaxPartitions int // <= 0: no limit
	// RangeSize is wire.PopQuery.UnorderedBatch. With 0, an unordered log delivers one range.
	RangeSize int
	// Waited says that the pop has waited, so that PopWildcard and PopSpecific create no queue.
	Waited  bool
	SubMode string // "all" or "new"; first contact only
	SubFrom string // "", "now" or a timestamp; first contact only
	// SubFromAge, if positive, says that SubFrom was read from the database's clock at least this long
	// ago. A search then starts no later than that, in case the clock was set back meanwhile.
	SubFromAge time.Duration
	MaxBytes   int64 // limit on decoded bytes, though one message is always claimed; <= 0: 16 MiB
	// MaxStoredBytes limits the total size of the returned blobs; <= 0 means no limit. A larger
	// claim is rolled back with an error for which OversizeClaim reports true.
	MaxStoredBytes int64
	// Known lists segments that the caller has cached, whose blobs are omitted from the result.
	Known []KnownSegment
	// PartitionIDs holds the ids of the candidates of PopList, by position, which spares the database a
	// search by name. An id that is missing, zero or stale does not change the result.
	PartitionIDs []uuid.UUID
	// Conflation, if not nil, lets the pop conflate. Without it, every group gets all messages.
	Conflation *Conflation
}

// KnownSegment identifies a stored segment and its content. A partition id is never reused. A base
// offset is reused only after the database has lost data, which CreatedAt detects.
type KnownSegment struct {
	PartitionID uuid.UUID
	Base        int64
	CreatedAt   string // formatted as in PoppedSegment
}

// Conflation holds what a pop asks for and, in a result, the policy of its group. Brokers send it to each other.
type Conflation struct {
	// Asked is the policy that the pop stores if it is the group's first on a queue.
	Asked bool
	// MaxPartitions replaces Pop.MaxPartitions if the group conflates.
	MaxPartitions int
	// Any and All report whether the group conflates on any and on all of the pop's queues. They
	// differ only for PopDiscover.
	Any, All bool
}

// Both statements start with the values of Pop.args.
const (
	listStatement = `SELECT * FROM queen.log_pop_list_v4($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11,
		$12, $13, $14, $15, $16::text[]::timestamptz[], $17, $20, $21, $22, $23, $18, $19)`
	searchStatement = `SELECT * FROM queen.log_pop_search_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10,
		CASE WHEN $25::interval > '0' THEN queen.iso_us_v1(least(queen.try_timestamptz($11), now() - $25)) ELSE $11 END,
		$12, $13, $14, $15, $16::text[]::timestamptz[], $17, $20, $21, $22, $23, $24, $18, $19)`
)

// args returns the arguments that all claims share, followed by more.
func (p *Pop) args(more ...any) []any {
	var conflatedMax *int
	if p.Conflation != nil {
		conflatedMax = &p.Conflation.MaxPartitions
	}
	var partitions []uuid.UUID
	var bases []int64
	var times []string
	for _, k := range p.Known {
		partitions, bases, times = append(partitions, k.PartitionID), append(bases, k.Base), append(times, k.CreatedAt)
	}
	return append([]any{
		p.Tenant, p.Group, p.Worker, p.Concurrent, min(p.Budget, math.MaxInt32), p.MaxBytes, min(p.LeaseSeconds, math.MaxInt32),
		p.AutoAck, p.MaxPartitions, p.SubMode, p.SubFrom, conflatedMax, p.Conflation != nil && p.Conflation.Asked,
		partitions, bases, times, p.MaxStoredBytes, p.WorkerName, pgtype.Int4{Int32: int32(max(p.RangeSize, 0)), Valid: p.RangeSize != 0},
	}, more...)
}

// pop makes a claim. candidates are those that the statement names, if any.
func (s *Store) pop(ctx context.Context, name string, p *Pop, candidates []string, statement string, more ...any) (PopResult, error) {
	var result PopResult
	err := sqlcall.For(s.db, p.Tenant).Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, statement, p.args(more...)...)
		if err != nil {
			return err
		}
		result, err = readPop(rows, candidates, p.Conflation)
		return err
	})
	if err != nil {
		return PopResult{}, err
	}
	return result, nil
}

// PopList claims from the caller's candidates and reports the state of each one that it examined
// (log_pop_list_v4). A repeated candidate is ignored.
func (s *Store) PopList(ctx context.Context, queue string, partitions []string, skipWindow bool, p Pop) (PopResult, error) {
	var names []string
	var ids pgtype.FlatArray[pgtype.UUID] // NULL where unknown
	seen := make(map[string]bool, len(partitions))
	for i, name := range partitions {
		var id uuid.UUID
		if i < len(p.PartitionIDs) {
			id = p.PartitionIDs[i]
		}
		if !seen[name] {
			seen[name] = true
			names, ids = append(names, name), append(ids, pgtype.UUID{Bytes: id, Valid: id != uuid.Nil})
		}
	}
	return s.pop(ctx, "pop list", &p, names, listStatement, queue, names, ids, skipWindow)
}

// PopSpecific claims from one partition (log_pop_search_v1). It creates the queue or the partition only to
// store that the group conflates, or that it starts with new messages.
func (s *Store) PopSpecific(ctx context.Context, queue, partition string, p Pop) (PopResult, error) {
	return s.pop(ctx, "pop partition", &p, nil, searchStatement, queue, partition, "", "", p.Waited, p.SubFromAge)
}

// PopWildcard claims from partitions of a queue that the database chooses (log_pop_search_v1). It creates the
// queue, and registers the group on its first contact; see PopResult.Seeding for a queue of very many partitions.
func (s *Store) PopWildcard(ctx context.Context, queue string, p Pop) (PopResult, error) {
	return s.pop(ctx, "pop queue", &p, nil, searchStatement, queue, nil, "", "", p.Waited, p.SubFromAge)
}

// PopDiscover claims over all queues that carry the labels (log_pop_search_v1). An empty label matches every queue.
func (s *Store) PopDiscover(ctx context.Context, namespace, task string, p Pop) (PopResult, error) {
	return s.pop(ctx, "pop discovery", &p, nil, searchStatement, nil, nil, namespace, task, p.Waited, p.SubFromAge)
}

// ResolveConflation reports whether a group conflates on a queue, without popping (log_pop_conflation_v2). It stores
// the policy that is asked for if the group has none yet.
func (s *Store) ResolveConflation(ctx context.Context, tenant uuid.UUID, queue, group string, autoAck, asked bool) (conflates bool, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "resolve conflation", `SELECT r_all FROM queen.log_pop_conflation_v2($1, $2, $3, '', '', $4, TRUE, $5, FALSE)`,
		[]any{tenant, group, queue, asked, autoAck}, &conflates)
	return conflates, err
}

// SeedNext creates one more page of cursors for any group whose seeding is pending
// (log_seed_next_v1). more is false when no page is left or another caller is seeding.
func (s *Store) SeedNext(ctx context.Context) (more bool, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "seed cursors", `SELECT queen.log_seed_next_v1()`, nil, &more)
	return more, err
}

// UndoAutoAck turns an autoAck claim of the offsets first to last into a lease of worker
// (log_undo_auto_ack_v1). undone is false if the group has moved on meanwhile.
func (s *Store) UndoAutoAck(ctx context.Context, partition uuid.UUID, group, worker string, first, last int64) (undone bool, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "undo autoAck", `SELECT queen.log_undo_auto_ack_v1($1, $2, $3, $4, $5)`, []any{partition, group, worker, first, last}, &undone)
	return undone, err
}

// OversizeClaim reports whether a pop was rolled back because its blobs exceed
// MaxStoredBytes, and how many bytes they take. Nothing was leased or consumed.
func OversizeClaim(err error) (bytes int64, ok bool) {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || pg.Code != "QP001" {
		return 0, false
	}
	bytes, err = strconv.ParseInt(pg.Detail, 10, 64)
	return bytes, err == nil
}

// AutoAckConflates reports whether the database rejected an autoAck pop because its group
// conflates. Nothing was claimed.
func AutoAckConflates(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "QP002"
}
