package store_test

import (
	"context"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/pgtest"
	"github.com/queenmq/queen/pkg/store"
)

// BenchmarkInlineSegments is what a bundle of eight segments of 2,600 bytes costs the server,
// which has to run on this machine, as a ratio to the same with every blob stored out of line.
func BenchmarkInlineSegments(b *testing.B) {
	segments := make([]store.PushSegment, 8)
	for i := range segments {
		segments[i] = fresh("q", strconv.Itoa(i), 8)
		segments[i].Blob, segments[i].Verified = make([]byte, 2600), store.VerifiedMinted
	}
	var sides [2]struct {
		store   *store.Store
		session uint32
		spent   int64
	}
	for i, prepare := range []string{`SELECT`, `ALTER TABLE queen.log_segments RESET (toast_tuple_target)`} {
		db := pgtest.New(b)
		sides[i].store = store.New(db)
		require.NoError(b, db.Do(b.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
			sides[i].session = conn.PgConn().PID()
			_, err := conn.Exec(ctx, prepare)
			return err
		}))
	}
	for b.Loop() {
		for i := range sides {
			s := &sides[i]
			before := processorTime(b, s.session)
			for range benchCalls {
				_, err := s.store.PushMulti(b.Context(), segments)
				require.NoError(b, err)
			}
			s.spent += processorTime(b, s.session) - before
		}
	}
	b.ReportMetric(float64(sides[0].spent)/float64(sides[1].spent), "x/out-of-line")
}
