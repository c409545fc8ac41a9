package retention_test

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
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

func (b *bench) walk(after uuid.UUID, limit int, deep bool) retention.Walk {
	b.T.Helper()
	w, err := b.m.WalkStep(b.T.Context(), after, limit, deep)
	require.NoError(b.T, err)
	return w
}

// A normal step finds watermarks that contradict the partition's offsets. Other errors need a deep
// step, which reads the rows.
func TestRescanRepairsWatermarks(t *testing.T) { //nolint:tparallel // the cases share a database
	t.Parallel()
	cases := map[string]struct {
		damage  string
		shallow bool
	}{
		"a database of before the watermarks": {`UPDATE queen.log_partitions SET oldest_live_at = NULL, oldest_txn_at = NULL`, true},
		"segments not known":                  {`UPDATE queen.log_partitions SET oldest_live_at = NULL`, true},
		"sidecar not known":                   {`UPDATE queen.log_partitions SET oldest_txn_at = NULL`, true},
		"segments too old":                    {`UPDATE queen.log_partitions SET oldest_live_at = 'epoch'`, false},
		"segments too young":                  {`UPDATE queen.log_partitions SET oldest_live_at = now()`, false},
		"sidecar too old":                     {`UPDATE queen.log_partitions SET oldest_txn_at = 'epoch'`, false},
		"segments deleted by hand":            {`DELETE FROM queen.log_segments WHERE base_offset < 10`, false},
		"all segments deleted by hand":        {`DELETE FROM queen.log_segments`, false},
		"sidecar deleted by hand":             {`DELETE FROM queen.log_txns WHERE base_offset < 10`, false},
		"known, but gone": {`WITH gone AS (DELETE FROM queen.log_segments)
			UPDATE queen.log_partitions SET log_start = last_offset + 1`, true},
	}
	shared := setupLeader(t)
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := shared.reset(t)
			b.Fill("q", "a", 10, 2*time.Hour, time.Hour)
			b.Fill("q", "b", 10, 3*time.Hour, time.Hour)
			require.Equal(t, retention.Walk{Last: b.last(), Examined: 2, End: true}, b.walk(uuid.Nil, 10, true), "nothing to do")
			b.Exec(tc.damage)
			require.NotZero(t, b.WrongWatermarks())
			w := b.walk(uuid.Nil, 10, false)
			if tc.shallow {
				require.Equal(t, 2, w.Repaired)
			} else {
				require.Zero(t, w.Repaired)
				require.Equal(t, 2, b.walk(uuid.Nil, 10, true).Repaired)
			}
			require.Zero(t, b.WrongWatermarks())
			require.Equal(t, retention.Walk{Last: b.last(), Examined: 2, End: true}, b.walk(uuid.Nil, 10, true), "nothing is left")
		})
	}
}

// last returns the highest partition id.
func (b *bench) last() (id uuid.UUID) {
	b.T.Helper()
	b.One([]any{&id}, `SELECT id FROM queen.log_partitions ORDER BY id DESC LIMIT 1`)
	return id
}

func TestRescanAcceptsEmptyPartition(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	require.Equal(t, retention.Walk{Last: uuid.Nil, End: true}, b.walk(uuid.Nil, 10, true), "no partition at all")
	pid := b.Fill("q", "p", 10, time.Hour)
	b.step(pid, ago(0), nil, 10)
	_, err := b.m.TxnsStep(t.Context(), pid, time.Now(), 10)
	require.NoError(t, err)
	require.Zero(t, b.walk(uuid.Nil, 10, true).Repaired)
	require.Equal(t, partition{Last: 9, Start: 10, Txns: 10}, b.partition(pid))
}

// Steps proceed by id. A step repairs at most 100 partitions, and the next continues after them.
func TestRescanIsBounded(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	const partitions, repairs = 150, 100
	var segs []store.PushSegment
	for i := range partitions {
		segs = append(segs, sqltest.Fresh("q", fmt.Sprint("partition", i), 1))
	}
	b.Push(segs...)
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = NULL`)

	w := b.walk(uuid.Nil, 30, false)
	require.Equal(t, []any{30, 30, false}, []any{w.Examined, w.Repaired, w.End})
	w = b.walk(w.Last, 1000, false)
	require.Equal(t, []any{120, repairs, false}, []any{w.Examined, w.Repaired, w.End})
	w = b.walk(w.Last, 1000, false)
	require.Equal(t, []any{20, 20, true}, []any{w.Examined, w.Repaired, w.End})
	require.Equal(t, b.last(), w.Last)
	require.Zero(t, b.WrongWatermarks())
	w = b.walk(uuid.Nil, partitions, false)
	require.False(t, w.End, "there might be another")
	require.True(t, b.walk(w.Last, partitions, false).End)

	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = NULL`)
	w = b.walk(uuid.Nil, repairs, false)
	require.Equal(t, repairs, w.Repaired)
	require.Equal(t, repairs, w.Examined)
	require.Equal(t, 50, b.walk(w.Last, 1000, false).Repaired, "no partition was skipped")
}

// A partition that a push has locked is left for the next rescan.
func TestRescanSkipsLockedPartitions(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	first, second := b.Fill("q", "a", 1, time.Hour), b.Fill("q", "b", 1, time.Hour)
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = NULL`)
	b.holding(first, func(context.Context, pgx.Tx) {
		w := b.walk(uuid.Nil, 10, false)
		require.Equal(t, []int{1, 1}, []int{w.Repaired, w.Skipped})
	})
	require.NotNil(t, b.partition(second).Live)
	require.Nil(t, b.partition(first).Live)
	require.Equal(t, 1, b.walk(uuid.Nil, 10, false).Repaired)
	require.Zero(t, b.WrongWatermarks())
}

// holding runs fn in a transaction that has locked a partition as a push does, then commits it.
func (b *bench) holding(pid uuid.UUID, fn func(ctx context.Context, tx pgx.Tx)) {
	b.T.Helper()
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		_, err := tx.Exec(ctx, `SELECT FROM queen.log_partitions WHERE id = $1 FOR NO KEY UPDATE`, pid)
		require.NoError(b.T, err)
		fn(ctx, tx)
	})
}
