package store

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// popRow runs a pop that returns one row. The byte limit, whether it has waited and the conflation policy are
// transaction settings. They are sent in the same batch as the call, so that a pop takes one round trip.
func (s *Store) popRow(ctx context.Context, name string, in popScope, p *Pop, call string, args []any, dest ...any) error {
	return sqlcall.For(s.db, p.Tenant).Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		var batch pgx.Batch
		if p.MaxBytes > 0 {
			batch.Queue(`SELECT set_config('queen.pop_max_bytes', $1, TRUE)`, strconv.FormatInt(p.MaxBytes, 10))
		}
		if p.Waited {
			batch.Queue(`SELECT set_config('queen.pop_waited', 'on', TRUE)`)
		}
		if c := p.Conflation; c != nil {
			batch.Queue(popConflation, in.conflationArgs(p)...).QueryRow(func(row pgx.Row) error { return row.Scan(&c.Any, &c.All) })
		}
		batch.Queue(call, args...).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
		return conn.SendBatch(ctx, &batch).Close()
	})
}

// pop runs a call that returns meta, blobs and the database's time.
func (s *Store) pop(ctx context.Context, name string, in popScope, p Pop, call string, args ...any) (popResult, error) {
	var text []byte
	var began time.Time
	resp := popResult{name: name}
	if err := s.popRow(ctx, name, in, &p, call, args, &text, &resp.blobs, &began); err != nil {
		return resp, err
	}
	if err := json.Unmarshal(text, &resp.meta); err != nil {
		return resp, fmt.Errorf("%s: %w: %w", name, sqlcall.ErrUnreadable, err)
	}
	resp.meta.reportGivenUp(p.GivenUp)
	if p.Limit != nil {
		*p.Limit = resp.meta.limit()
	}
	if p.Began != nil {
		*p.Began = began
	}
	if p.Miss != nil {
		*p.Miss = resp.meta.miss()
	}
	if resp.meta.Seeding && p.Seeding != nil {
		p.Seeding()
	}
	return resp, nil
}

// PopSpecific claims from one partition (log_pop_specific_bin_v1). It returns at most one element.
// It creates the queue or the partition only to store that the group conflates, or that it starts
// with new messages.
func (s *Store) PopSpecific(ctx context.Context, queue, partition string, p Pop) ([]Popped, error) {
	k := knownColumns(p.Known)
	resp, err := s.pop(ctx, "pop partition", popScope{queue: &queue, storePolicy: true}, p,
		`SELECT meta, queen.log_pop_fit_v1(blobs, $14), now()
		FROM queen.log_pop_specific_bin_v1($1, $2, $3, $4, $5, $6, $7, $8,
			CASE WHEN $15::interval > '0' THEN queen.iso_us_v1(least(queen.try_timestamptz($9), now() - $15)) ELSE $9 END,
			$10, $11, $12, $13::text[]::timestamptz[])`,
		queue, partition, p.Group, p.Budget, p.LeaseSeconds, p.Worker, p.AutoAck, p.SubMode, p.SubFrom, p.Tenant,
		k.partitions, k.bases, k.times, p.MaxStoredBytes, p.SubFromAge)
	if err != nil {
		return nil, err
	}
	return resp.popped()
}

// PopWildcard claims from partitions of a queue that the database chooses
// (log_pop_wildcard_bin_v1). It creates the queue, and registers the group on
// its first contact; see Pop.Seeding for a queue of very many partitions.
func (s *Store) PopWildcard(ctx context.Context, queue string, p Pop) ([]Popped, error) {
	resp, err := s.pop(ctx, "pop queue", popScope{queue: &queue}, p,
		`SELECT meta, queen.log_pop_fit_v1(blobs, $11), now() FROM queen.log_pop_wildcard_bin_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`,
		queue, p.Group, p.Budget, p.LeaseSeconds, p.Worker, p.AutoAck, p.MaxPartitions, p.SubMode, p.SubFrom, p.Tenant, p.MaxStoredBytes)
	if err != nil {
		return nil, err
	}
	return resp.popped()
}

// known holds Pop.Known as parallel arrays. All are NULL when it is empty.
type known struct {
	partitions []uuid.UUID
	bases      []int64
	times      []string
}

func knownColumns(segments []KnownSegment) (k known) {
	for i := range segments {
		k.partitions = append(k.partitions, segments[i].PartitionID)
		k.bases = append(k.bases, segments[i].Base)
		k.times = append(k.times, segments[i].CreatedAt)
	}
	return k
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

// PopDiscover claims over all queues that carry the labels
// (log_pop_discover_bin_v1). An empty label matches every queue.
func (s *Store) PopDiscover(ctx context.Context, namespace, task string, p Pop) ([]Popped, error) {
	resp, err := s.pop(ctx, "pop discovery", popScope{namespace: namespace, task: task}, p,
		`SELECT meta, queen.log_pop_fit_v1(blobs, $12), now() FROM queen.log_pop_discover_bin_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`,
		namespace, task, p.Group, p.Budget, p.LeaseSeconds, p.Worker, p.AutoAck, p.MaxPartitions, p.SubMode, p.SubFrom, p.Tenant, p.MaxStoredBytes)
	if err != nil {
		return nil, err
	}
	return resp.popped()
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

// Conflation holds what a pop asks for, and receives the policy of its group.
type Conflation struct {
	// Asked is the policy that the pop stores if it is the group's first on a queue.
	Asked bool
	// MaxPartitions replaces Pop.MaxPartitions if the group conflates.
	MaxPartitions int
	// Any and All report whether the group conflates on any and on all of the pop's queues. They
	// differ only for PopDiscover.
	Any, All bool
}

// popScope names the queues of a pop: one queue, or those with the labels if queue is nil.
type popScope struct {
	queue           *string
	namespace, task string
	// storePolicy is set for a call that does not register the group, which would store the policy.
	storePolicy bool
}

const popConflation = `SELECT r_any, r_all FROM queen.log_pop_conflation_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`

func (in popScope) conflationArgs(p *Pop) []any {
	c := p.Conflation
	return []any{p.Tenant, p.Group, in.queue, in.namespace, in.task, c.Asked, in.storePolicy, p.AutoAck, p.MaxPartitions, c.MaxPartitions}
}

// ResolveConflation fills in the policy of a group on a queue without popping
// (log_pop_conflation_v1). It stores c.Asked if the group has no policy yet.
func (s *Store) ResolveConflation(ctx context.Context, tenant uuid.UUID, queue, group string, autoAck bool, c *Conflation) error {
	args := popScope{queue: &queue, storePolicy: true}.conflationArgs(&Pop{Tenant: tenant, Group: group, AutoAck: autoAck, Conflation: c})
	return sqlcall.For(s.db, tenant).Row(ctx, "resolve conflation", popConflation, args, &c.Any, &c.All)
}

// AutoAckConflates reports whether the database rejected an autoAck pop because its group
// conflates. Nothing was claimed.
func AutoAckConflates(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "QP002"
}
