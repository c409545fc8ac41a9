package procedures_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// pushes returns the two code paths of a push: one partition and several.
func pushes() map[string]func(queue string) []store.PushSegment {
	return map[string]func(queue string) []store.PushSegment{
		"one partition": func(queue string) []store.PushSegment { return []store.PushSegment{sqltest.Fresh(queue, "a", 3)} },
		"several": func(queue string) []store.PushSegment {
			return []store.PushSegment{sqltest.Fresh(queue, "a", 3), sqltest.Fresh(queue, "b", 2)}
		},
	}
}

func watermarks(b *bench, pid uuid.UUID) (live, txn *time.Time) {
	b.One([]any{&live, &txn}, `SELECT oldest_live_at, oldest_txn_at FROM queen.log_partitions WHERE id = $1`, pid)
	return live, txn
}

// The first push to an empty partition sets its watermarks, and later pushes leave them alone until
// it is emptied again.
func TestAPushSetsTheWatermarksOfEmptyPartitions(t *testing.T) {
	t.Parallel()
	for name, segments := range pushes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			first := b.Push(segments("q")...)
			require.Zero(t, b.WrongWatermarks())
			b.Push(segments("q")...)
			for _, v := range first {
				live, txn := watermarks(b, v.PartitionID)
				require.True(t, v.CreatedAt.Equal(*live))
				require.True(t, v.CreatedAt.Equal(*txn))
			}
			b.Exec(`DELETE FROM queen.log_segments`)
			b.Exec(`UPDATE queen.log_partitions SET log_start = last_offset + 1, oldest_live_at = NULL`)
			third := b.Push(segments("q")...)
			require.Zero(t, b.WrongWatermarks())
			for i, v := range third {
				live, txn := watermarks(b, v.PartitionID)
				require.True(t, v.CreatedAt.Equal(*live), "its segments were gone")
				require.True(t, first[i].CreatedAt.Equal(*txn), "its sidecar was not")
			}
		})
	}
}

// A partition from before the watermarks existed has older rows than a push adds. Its watermark
// must stay NULL so that the rescan repairs it.
func TestPushKeepsUnknownWatermarkNull(t *testing.T) {
	t.Parallel()
	for name, segments := range pushes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.Push(segments("q")...)
			b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = NULL, oldest_txn_at = NULL`)
			for _, v := range b.Push(segments("q")...) {
				live, txn := watermarks(b, v.PartitionID)
				require.Nil(t, live)
				require.Nil(t, txn)
			}
		})
	}
}

// Pushes within one second change no indexed column of the partition.
func TestSteadyPushesAreHOTUpdates(t *testing.T) {
	t.Parallel()
	const n = 10 // this many row versions fit in one page
	for name, segments := range pushes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			partitions := len(b.Push(segments("q")...))
			// A last write in the future keeps last_write_at from changing during the test.
			b.Exec(`UPDATE queen.log_partitions SET last_write_at = now() + interval '1 hour'`)
			b.Exec(`VACUUM queen.log_partitions`)
			require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
				return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
					before, err := updatesOf(ctx, tx)
					require.NoError(t, err)
					for range n {
						require.NoError(t, pushIn(ctx, tx, segments("q")))
					}
					after, err := updatesOf(ctx, tx)
					require.Equal(t, int64(n*partitions), after.all-before.all)
					require.Equal(t, int64(n*partitions), after.hot-before.hot)
					return err
				})
			}))
		})
	}
}

// updates counts the updates of partitions, and how many were HOT.
type updates struct{ all, hot int64 }

// updatesOf reads the session's counters, which include unreported earlier transactions.
func updatesOf(ctx context.Context, tx pgx.Tx) (u updates, err error) {
	err = tx.QueryRow(ctx, `SELECT pg_stat_get_xact_tuples_updated(c), pg_stat_get_xact_tuples_hot_updated(c)
		FROM (SELECT 'queen.log_partitions'::regclass::oid AS c) AS x`).Scan(&u.all, &u.hot)
	return u, err
}

// pushIn pushes segments inside the given transaction.
func pushIn(ctx context.Context, tx pgx.Tx, segs []store.PushSegment) error {
	var queues, names []string
	var counts []int32
	var verified []int64
	var hashes, blobs [][]byte
	for _, s := range segs {
		queues, names, counts = append(queues, s.Queue), append(names, s.Partition), append(counts, int32(s.Count))
		verified, hashes, blobs = append(verified, store.VerifiedMinted), append(hashes, s.Hashes), append(blobs, s.Blob)
	}
	_, err := tx.Exec(ctx, `SELECT queen.log_push_multi_v1($1, $2, $3, $4, $5, $6)`, queues, names, counts, hashes, verified, blobs)
	if err != nil {
		return fmt.Errorf("push: %w", err)
	}
	return nil
}
