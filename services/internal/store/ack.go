package store

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// ackResult is the JSON result of the ack procedures.
type ackResult struct {
	OK       bool         `json:"ok"`
	Error    string       `json:"error"`
	Code     wire.AckCode `json:"code"`
	Acked    int64        `json:"acked"`
	Off      int64        `json:"off"`
	Released bool         `json:"released"`
	Dropped  bool         `json:"dropped"`
	DLQ      bool         `json:"dlq"`
	Worker   string       `json:"worker"`
	Effects  AckEffects   `json:"effects"`
	Purged   OffsetRange  `json:"purged"`
	Locked   bool         `json:"locked"`
	Slow     bool         `json:"slow"`

	Detail    string `json:"detail"`
	Halted    bool   `json:"halted"`
	DelayMs   int64  `json:"delayMs"`
	Queue     string `json:"queue"`
	Partition string `json:"partition"`
	WaitEnded bool   `json:"waitEnded"`
	Conflated *int64 `json:"conflated"`
}

func (v ackResult) outcome() AckOutcome {
	out := AckOutcome{
		OK: v.OK, Error: v.Error, Code: v.Code, Acked: v.Acked, Offset: v.Off, Released: v.Released, Dropped: v.Dropped,
		DLQ: v.DLQ, Worker: v.Worker, Detail: v.Detail, WaitEnded: v.WaitEnded,
		Halted: v.Halted, Delay: time.Duration(v.DelayMs) * time.Millisecond, Queue: v.Queue, Partition: v.Partition,
	}
	if v.Conflated != nil {
		out.Conflated, out.Skipped = true, *v.Conflated
	}
	return out
}

func split(hashes [][16]byte) [][]byte {
	list := make([][]byte, len(hashes))
	for i := range hashes {
		list[i] = hashes[i][:]
	}
	return list
}

// texts converts statuses to strings, and keeps nil as nil.
func texts(statuses []AckStatus) []string {
	if statuses == nil {
		return nil
	}
	list := make([]string, len(statuses))
	for i, st := range statuses {
		list[i] = string(st)
	}
	return list
}

// Cursor returns the committed offset of a group (log_cursor_v1).
func (s *Store) Cursor(ctx context.Context, pid uuid.UUID, group string) (committed int64, found bool, err error) {
	var at *int64
	if err := sqlcall.ForAll(s.db).Row(ctx, "read cursor", `SELECT queen.log_cursor_v1($1, $2)`, []any{pid, group}, &at); err != nil || at == nil {
		return 0, false, err
	}
	return *at, true, nil
}

// BatchEnd returns the last offset of the batch that a worker holds under a live lease, if the
// batch has count messages and none of them is committed (log_batch_end_v1).
func (s *Store) BatchEnd(ctx context.Context, at CursorKey, worker string, count int) (end int64, ok bool, err error) {
	var found *int64
	err = sqlcall.ForAll(s.db).Row(ctx, "read batch", `SELECT queen.log_batch_end_v1($1, $2, $3, $4)`, []any{at.PartitionID, at.Group, worker, count}, &found)
	if err != nil || found == nil {
		return 0, false, err
	}
	return *found, true, nil
}

// Renewal is the result of renewing a lease.
type Renewal struct {
	Renewed   int    `json:"renewed"`
	Locked    int    `json:"locked"`    // cursors that were skipped
	ExpiresAt string `json:"expiresAt"` // the earliest expiry in the API's format, or "" if nothing was renewed
}

// RenewCursors extends a worker's live leases on the given cursors to at least seconds from now
// (log_renew_lanes_v1). Without wait, it skips the cursors that another transaction has locked.
func (s *Store) RenewCursors(ctx context.Context, worker string, seconds int, at []CursorKey, wait bool) (Renewal, error) {
	pids, groups := cursorColumns(at)
	return s.renew(ctx, `SELECT queen.log_renew_lanes_v1($1, $2, $3, $4, $5)`, worker, min(seconds, math.MaxInt32), pids, groups, wait)
}

func (s *Store) renew(ctx context.Context, call string, args ...any) (Renewal, error) {
	text, err := sqlcall.ForAll(s.db).JSON(ctx, "renew lease", call, args...)
	if err != nil {
		return Renewal{}, err
	}
	var r Renewal
	if err := json.Unmarshal(text, &r); err != nil {
		return Renewal{}, fmt.Errorf("renew lease: %w: %w", sqlcall.ErrUnreadable, err)
	}
	return r, nil
}

// FindLeases returns the cursors on which workers hold live leases
// (log_find_leases_v1). It reads all cursors once, for all workers together.
func (s *Store) FindLeases(ctx context.Context, workers []string) (map[string][]CursorKey, error) {
	held := make(map[string][]CursorKey)
	err := sqlcall.ForAll(s.db).Do(ctx, "find leases", func(ctx context.Context, conn *pgx.Conn) error {
		clear(held)
		rows, err := conn.Query(ctx, `SELECT worker_id, partition_id, consumer_group FROM queen.log_find_leases_v1($1)`, workers)
		if err != nil {
			return err
		}
		var worker string
		var k CursorKey
		_, err = pgx.ForEachRow(rows, []any{&worker, &k.PartitionID, &k.Group}, func() error {
			held[worker] = append(held[worker], k)
			return nil
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return held, nil
}

// LeaseCompleted reports whether a worker's lease has ended by completing the messages with these hashes
// (log_lease_completed_v1). end is the offset of the last one, or nil if the caller does not know it.
func (s *Store) LeaseCompleted(ctx context.Context, at CursorKey, worker string, end *int64, hashes [][16]byte) (completed bool, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "check an ack", `SELECT queen.log_lease_completed_v1($1, $2, $3, $4, $5)`,
		[]any{at.PartitionID, at.Group, worker, end, split(hashes)}, &completed)
	return completed, err
}

// ErrSeveralMessages means that a lease cannot be isolated, because it has more than one message.
var ErrSeveralMessages = errors.New("the lease has several messages in this partition")

// CursorLease names a lease on one of its cursors.
type CursorLease struct {
	CursorKey
	Worker string
}

// LeaseStates returns "held", "paused" or "ended" for each lease (log_lease_states_v1).
func (s *Store) LeaseStates(ctx context.Context, tenant uuid.UUID, leases []CursorLease) (states []string, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "check leases", `SELECT queen.log_lease_states_v1($1, $2, $3, $4)`, leaseArgs(tenant, leases), &states)
	return states, err
}

// ShortenLeases ends each lease on unordered messages after its offset, and returns their states (log_shorten_leases_v1).
func (s *Store) ShortenLeases(ctx context.Context, tenant uuid.UUID, leases []CursorLease, offsets []int64) (states []string, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "shorten leases", `SELECT queen.log_shorten_leases_v1($1, $2, $3, $4, $5)`,
		append(leaseArgs(tenant, leases), offsets), &states)
	return states, err
}

// States of a lease.
const (
	LeaseEnded     = "ended"
	LeaseShortened = "shortened"
)

func leaseArgs(tenant uuid.UUID, leases []CursorLease) []any {
	workers, cursors := make([]string, len(leases)), make([]CursorKey, len(leases))
	for i, l := range leases {
		workers[i], cursors[i] = l.Worker, l.CursorKey
	}
	pids, groups := cursorColumns(cursors)
	return []any{tenant, workers, pids, groups}
}

// LastDelivery means that a held lease was not isolated, because it is shared and its expiry would give the message up.
const LastDelivery = "last"

// Isolation is a lease whose message runs alone. Shared limits that to its queue, and Stopping ends it.
type Isolation struct {
	CursorLease
	Shared, Stopping bool
}

// IsolateLease makes an expiry of a held lease count against its message, and returns the state of the
// lease (log_isolate_lease_v2), or LastDelivery. It returns ErrLocked instead of waiting for the cursor.
func (s *Store) IsolateLease(ctx context.Context, tenant uuid.UUID, l Isolation) (state string, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "isolate lease", `SELECT queen.log_isolate_lease_v2($1, $2, $3, $4, $5, $6)`,
		[]any{tenant, l.Worker, l.PartitionID, l.Group, l.Shared, l.Stopping}, &state)
	switch state {
	case "locked":
		return "", sqlcall.ErrLocked
	case "batch":
		return "", ErrSeveralMessages
	}
	return state, err
}

// ReturnedLease names a cursor whose lease ReturnLeases has ended.
type ReturnedLease struct {
	Tenant           uuid.UUID
	Queue, Partition string
	PartitionID      uuid.UUID
	Group            string
}

// ReturnLeases ends leases whose messages reached no consumer, so that their next delivery has the same
// attempt number (log_return_leases_v1). leases maps lease ids to their cursors. A lease without cursors
// costs a search like FindLeases. The call is safe to repeat.
func (s *Store) ReturnLeases(ctx context.Context, leases map[string][]CursorKey) (returned []ReturnedLease, err error) {
	var workers, groups, lost []string
	var partitions []uuid.UUID
	for worker, cursors := range leases {
		if len(cursors) == 0 {
			lost = append(lost, worker)
		}
		for _, c := range cursors {
			workers, partitions, groups = append(workers, worker), append(partitions, c.PartitionID), append(groups, c.Group)
		}
	}
	err = sqlcall.ForAll(s.db).Do(ctx, "return leases", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT * FROM queen.log_return_leases_v1($1, $2, $3, $4)`, workers, partitions, groups, lost)
		if err == nil {
			returned, err = pgx.CollectRows(rows, pgx.RowToStructByPos[ReturnedLease])
		}
		return err
	})
	return returned, err
}
