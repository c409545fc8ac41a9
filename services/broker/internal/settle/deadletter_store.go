package settle

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// ReplayStore has the database calls of a Replayer.
type ReplayStore interface {
	RedriveCount(ctx context.Context, f store.RedriveFilter) (store.RedriveCounts, bool, error)
	RedrivePlan(ctx context.Context, f store.RedriveFilter, limit int) (store.RedrivePlan, error)
	RedriveRead(ctx context.Context, f store.RedriveFilter, messages [][]uuid.UUID, maxBytes int) ([]store.RedriveMessage, error)
	RedriveDrop(ctx context.Context, f store.RedriveFilter, rows int) (int64, error)

	// Groups lists the groups that have dead letters in a queue, oldest first, or else the given group.
	Groups(ctx context.Context, tenant uuid.UUID, queue, group string) ([]FailedGroup, error)
	// Repeats reports whether a group of toQueue may have handled the dead letters. An empty group stands for any.
	Repeats(ctx context.Context, tenant uuid.UUID, queue, toQueue, group string) (bool, error)
	// Originals returns what the replay of each dead letter repeats, by the dead letter's id.
	Originals(ctx context.Context, tenant uuid.UUID, deadLetters []uuid.UUID) (map[uuid.UUID]*wire.Original, error)
	// MoveOne stores the message of a dead letter and deletes that. Unless onlyGroup is empty, no other group receives it.
	MoveOne(ctx context.Context, message segment.Packed, deadLetter uuid.UUID, onlyGroup string) (store.Replayed, error)
	// MoveMany is like MoveOne for segments in distinct partitions of one queue. It returns false, and stores nothing,
	// if another call has replayed or deleted one of the dead letters.
	MoveMany(ctx context.Context, segments []segment.Packed, deadLetters []uuid.UUID, onlyGroup string) (bool, error)
}

// FailedGroup is the group of some dead letters.
type FailedGroup struct {
	Name string
	// Reads is false if the group was deleted from the queue, or its name stands for timers or staged messages.
	Reads bool
}

// ReplayDatabase is the ReplayStore of a broker.
type ReplayDatabase struct {
	*store.Store
	DB *pgdb.DB
}

// Groups implements ReplayStore.
func (d ReplayDatabase) Groups(ctx context.Context, tenant uuid.UUID, queue, group string) ([]FailedGroup, error) {
	return sqlcall.Rows[FailedGroup](ctx, sqlcall.For(d.DB, tenant), "list the groups of dead letters",
		`SELECT r_group, r_reads FROM queen.log_dlq_groups_v1($1, $2, NULLIF($3, ''))`, tenant, queue, group)
}

// Repeats implements ReplayStore.
func (d ReplayDatabase) Repeats(ctx context.Context, tenant uuid.UUID, queue, toQueue, group string) (repeats bool, err error) {
	err = sqlcall.For(d.DB, tenant).Row(ctx, "find the groups of two queues", `SELECT queen.log_replay_repeats_v1($1, $2, $3, NULLIF($4, ''))`,
		[]any{tenant, queue, toQueue, group}, &repeats)
	return repeats, err
}

// Originals implements ReplayStore.
func (d ReplayDatabase) Originals(ctx context.Context, tenant uuid.UUID, deadLetters []uuid.UUID) (originals map[uuid.UUID]*wire.Original, err error) {
	err = sqlcall.For(d.DB, tenant).Row(ctx, "read the ids of dead letters", `SELECT queen.log_dlq_originals_v1($1)`, []any{deadLetters}, &originals)
	return originals, err
}

// MoveOne implements ReplayStore.
func (d ReplayDatabase) MoveOne(ctx context.Context, m segment.Packed, deadLetter uuid.UUID, onlyGroup string) (out store.Replayed, err error) {
	err = sqlcall.For(d.DB, m.Tenant).Confirmed().Row(ctx, "replay dead letter", `SELECT queen.log_dlq_replay_v1($1, $2, $3, $4, $5, $6, NULLIF($7, ''))`,
		[]any{deadLetter, m.Queue, m.Partition, m.Hashes, m.Blob, m.Tenant, onlyGroup}, &out)
	return out, err
}

// MoveMany implements ReplayStore.
func (d ReplayDatabase) MoveMany(ctx context.Context, segments []segment.Packed, deadLetters []uuid.UUID, onlyGroup string) (moved bool, err error) {
	n, to := len(segments), segments[0].Destination
	partitions, counts, hashes, blobs := make([]string, n), make([]int, n), make([][]byte, n), make([][]byte, n)
	for i, g := range segments {
		partitions[i], counts[i], hashes[i], blobs[i] = g.Partition, g.Count, g.Hashes, g.Blob
	}
	err = sqlcall.For(d.DB, to.Tenant).Confirmed().Row(ctx, "redrive dead letters", `SELECT queen.log_redrive_move_v1($1, $2, $3, $4, $5, $6, $7, NULLIF($8, ''))`,
		[]any{to.Tenant, to.Queue, partitions, counts, hashes, blobs, deadLetters, onlyGroup}, &moved)
	return moved, err
}
