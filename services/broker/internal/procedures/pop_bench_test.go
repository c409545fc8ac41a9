package procedures_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest/calls"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// BenchmarkPopList measures the server's processor time for one claim and its commit, for several
// numbers of partitions and segments. The server must run on this machine.
func BenchmarkPopList(b *testing.B) {
	for _, partitions := range []int{1, 4, 16, 64} {
		for _, s := range []struct{ segments, messages, bytes int }{{1, 1, 300}, {2, 100, 22_000}} {
			b.Run(fmt.Sprintf("%d partitions of %d segments of %d", partitions, s.segments, s.messages), func(b *testing.B) {
				benchmarkPopList(b, partitions, s.segments, s.messages, s.bytes)
			})
		}
	}
}

func benchmarkPopList(b *testing.B, partitions, segments, messages, size int) {
	db := pgtest.New(b)
	st := calls.New(db)
	names := make([]string, partitions)
	do := func(sql string, args ...any) {
		require.NoError(b, db.Do(b.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, sql, args...)
			return err
		}))
	}
	for i := range names {
		names[i] = fmt.Sprintf("partition-%04d", i)
		for range segments {
			seg := sqltest.Fresh("q", names[i], messages)
			// This is the zstd header for about 256 decoded bytes per message.
			seg.Blob = append([]byte{0x28, 0xb5, 0x2f, 0xfd, 0x60, byte(messages - 1), byte(messages)}, bytes.Repeat([]byte{7}, size)...)
			_, err := st.PushBundle(b.Context(), []store.PushSegment{seg}, store.WaitForLocks)
			require.NoError(b, err)
		}
	}
	p := store.Pop{Tenant: store.DefaultTenant(), Group: "g", Worker: "w", Budget: 20_000, MaxPartitions: max(partitions, 2), SubMode: "all", LeaseSeconds: 60}
	_, err := st.PopWildcard(b.Context(), "q", p)
	require.NoError(b, err)
	p.MaxBytes = 16 << 20
	do(`VACUUM ANALYZE`)
	reset := func() {
		do(`UPDATE queen.log_consumers SET worker_id = NULL, lease_expires_at = NULL, batch_end = NULL`)
	}
	var spent, pops int64
	best := int64(1) << 62
	for b.Loop() {
		reset()
		var pid uint32
		require.NoError(b, db.Do(b.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
			pid = conn.PgConn().PID()
			return conn.QueryRow(ctx, "SELECT 1").Scan(nil)
		}))
		before := processorTime(b, pid)
		r, err := st.PopList(b.Context(), "q", names, false, p)
		require.NoError(b, err)
		require.Len(b, r.Claimed, partitions)
		d := processorTime(b, pid) - before
		best = min(best, d)
		spent += d
		pops++
	}
	b.ReportMetric(float64(spent)/float64(pops)/1e3, "µs/call")
	b.ReportMetric(float64(best)/1e3, "µs/best")
	b.ReportMetric(float64(spent)/float64(pops)/1e3/float64(partitions), "µs/partition")
}

// processorTime returns the processor time that a process has used, in nanoseconds.
func processorTime(b *testing.B, pid uint32) int64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", pid))
	if err != nil {
		b.Skip("the server is not on this machine, or the system is not Linux")
	}
	n, err := strconv.ParseInt(string(bytes.Fields(text)[0]), 10, 64)
	require.NoError(b, err)
	return n
}
