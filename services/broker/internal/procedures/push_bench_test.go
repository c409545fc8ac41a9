package procedures_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest/calls"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// BenchmarkPushBundle reports the server's processor time per segment, in microseconds, for
// set-based bundles and for one call per segment. The variants alternate. The server must run on
// this machine.
func BenchmarkPushBundle(b *testing.B) {
	for _, partitions := range []int{1, 8, 32, 128} {
		b.Run(fmt.Sprintf("%d partitions", partitions), func(b *testing.B) { benchmarkPushBundle(b, partitions) })
	}
}

func benchmarkPushBundle(b *testing.B, partitions int) {
	db := pgtest.New(b)
	var queues, names []string
	var hashes, blobs [][]byte
	var counts []int32
	var marks []int64
	var pids []uuid.UUID
	for i := range partitions {
		s := sqltest.Fresh("q", strconv.Itoa(i), 10)
		v, err := calls.New(db).PushBundle(b.Context(), []store.PushSegment{s}, store.WaitForLocks)
		require.NoError(b, err)
		queues, names, pids = append(queues, s.Queue), append(names, s.Partition), append(pids, v[0].PartitionID)
		hashes, blobs = append(hashes, s.Hashes), append(blobs, make([]byte, 1000))
		counts, marks = append(counts, 10), append(marks, store.VerifiedMinted)
	}
	const each = `SELECT jsonb_agg(queen.log_push_one_v1(q, p, n, h, v, b, id))
		FROM unnest($1::text[], $2::text[], $3::int[], $4::bytea[], $5::bigint[], $6::bytea[], $7::uuid[]) AS u (q, p, n, h, v, b, id)`
	const set = `SELECT queen.log_push_multi_v1($1, $2, $3, $4, $5, $6, NULL, $7)`
	forms := []struct {
		name, call string
		pids       []uuid.UUID
		spent      int64
	}{{"each", each, nil, 0}, {"each-known", each, pids, 0}, {"set", set, nil, 0}, {"set-known", set, pids, 0}}
	require.NoError(b, db.Do(b.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `SET plan_cache_mode = force_generic_plan`)
		require.NoError(b, err)
		for b.Loop() {
			for i, f := range forms {
				before := processorTime(b, conn.PgConn().PID())
				for range benchCalls {
					_, err := conn.Exec(ctx, f.call, queues, names, counts, hashes, marks, blobs, f.pids)
					require.NoError(b, err)
				}
				forms[i].spent += processorTime(b, conn.PgConn().PID()) - before
			}
		}
		return nil
	}))
	for _, f := range forms {
		b.ReportMetric(float64(f.spent)/float64(b.N*benchCalls*partitions)/1e3, "µs/"+f.name)
	}
}

// benchCalls is the number of calls between two readings of the processor time, which lags.
const benchCalls = 10
