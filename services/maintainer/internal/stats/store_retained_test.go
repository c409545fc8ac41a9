package stats_test

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/stats"
)

// measure scans all segments with the given page size and returns the number of steps.
func (b *bench) measure(page int) (steps int) {
	b.T.Helper()
	walk, turn, err := b.calls.BeginRetainedBytesPaged(b.T.Context(), 0, page)
	require.NoError(b.T, err)
	require.Equal(b.T, stats.Done, turn.State)
	for ; !walk.Finished(); steps++ {
		turn, err := walk.Step(b.T.Context())
		require.NoError(b.T, err)
		require.Equal(b.T, stats.Turn{State: stats.Done}, turn)
	}
	return steps
}

func (b *bench) retained(queue string) (segments, bytes int64, at *time.Time) {
	b.T.Helper()
	b.One([]any{&segments, &bytes, &at}, `SELECT segment_count, retained_bytes, retained_bytes_at FROM queen.stats WHERE stat_key = $1`, b.queueID(queue))
	return segments, bytes, at
}

func TestRetainedBytesAreMeasuredPerQueue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Configure("empty", `{}`)
	large := sqltest.Fresh("n.q", "p", 1)
	large.Blob = make([]byte, 10_000) // stored out of line
	_, _ = rand.Read(large.Blob)
	small := sqltest.Fresh("n.q", "r", 3)
	small.Blob = []byte("seven..")
	b.Push(large, small)
	b.Push(sqltest.Fresh("n.q", "p", 1), sqltest.Fresh("n.r", "p", 1)) // one byte each
	b.refresh()

	var before, after string
	const others = `SELECT (to_jsonb(s) - 'segment_count' - 'retained_bytes' - 'retained_bytes_at')::text FROM queen.stats AS s WHERE stat_key = $1`
	b.One([]any{&before}, others, b.queueID("n.q"))
	for page, steps := range map[int]int{1: 6, 2: 4, 4: 3, 5: 2} {
		b.Exec(`UPDATE queen.stats SET segment_count = 99, retained_bytes = 99, retained_bytes_at = NULL`)
		require.Equal(t, steps, b.measure(page), "pages of %d: the rows, a look behind a full page, and the writing", page)
		for queue, want := range map[string][]int64{"n.q": {3, 10_008}, "n.r": {1, 1}, "empty": {0, 0}} {
			segments, bytes, at := b.retained(queue)
			require.Equal(t, want, []int64{segments, bytes}, queue)
			require.NotNil(t, at)
		}
	}
	b.One([]any{&after}, others, b.queueID("n.q"))
	require.Equal(t, before, after, "nothing else is written")

	b.refresh()
	segments, bytes, at := b.retained("n.q")
	require.Equal(t, []int64{3, 10_008}, []int64{segments, bytes}, "a refresh leaves them alone")
	require.NotNil(t, at)
	var total int64
	b.One([]any{&segments, &total}, `SELECT segment_count, retained_bytes FROM queen.stats WHERE stat_type = 'system'`)
	require.Equal(t, []int64{4, 10_009}, []int64{segments, total}, "and adds them up")
}

func TestMeasuringReadsNoBlob(t *testing.T) {
	t.Parallel()
	b := setup(t)
	large := sqltest.Fresh("q", "p", 1)
	large.Blob = make([]byte, 10_000)
	_, _ = rand.Read(large.Blob)
	b.Queued(large)
	const call = `SELECT r_bytes FROM queen.log_stats_bytes_page_v1('00000000-0000-0000-0000-000000000000', 0, 9)`
	require.EqualValues(t, 10_000, b.Count(call))
	require.Equal(t, sqltest.Reads{Rows: 1}, b.ReadsOf(b.Session(), []string{"log_segments"}, call)["log_segments"])
}

func TestRetainedBytesScanIsDueOnceForAllReplicas(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("q", "p", 1))
	walk, turn, err := b.calls.BeginRetainedBytes(t.Context(), time.Hour)
	require.NoError(t, err)
	require.Equal(t, stats.Done, turn.State)
	require.False(t, walk.Finished())

	walk, turn, err = b.calls.BeginRetainedBytes(t.Context(), time.Hour)
	require.NoError(t, err)
	require.Equal(t, stats.Early, turn.State, "also when the first is never finished")
	require.Nil(t, walk)
	require.InDelta(t, 60, turn.Wait.Minutes(), 1)

	b.Exec(`UPDATE queen.system_state SET updated_at = now() - interval '1 hour' WHERE key = 'stats_retained_bytes'`)
	_, turn, err = b.calls.BeginRetainedBytes(t.Context(), time.Hour)
	require.NoError(t, err)
	require.Equal(t, stats.Done, turn.State)
}

func TestRetainedBytesScanResumesAfterBusyOrFailedStep(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Push(sqltest.Fresh("q", "p", 1), sqltest.Fresh("q", "r", 1))
	b.refresh()
	b.Inside(`SELECT pg_advisory_xact_lock(737002)`, func() {
		_, turn, err := b.calls.BeginRetainedBytes(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, stats.Turn{State: stats.Busy}, turn)
	})
	walk, _, err := b.calls.BeginRetainedBytesPaged(t.Context(), 0, 1)
	require.NoError(t, err)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for !walk.Finished() {
		b.Inside(`SELECT pg_advisory_xact_lock(737002)`, func() {
			turn, err := walk.Step(t.Context())
			require.NoError(t, err)
			require.Equal(t, stats.Turn{State: stats.Busy}, turn)
		})
		_, err := walk.Step(ended)
		require.ErrorIs(t, err, context.Canceled)
		_, err = walk.Step(t.Context())
		require.NoError(t, err)
	}
	segments, _, _ := b.retained("q")
	require.EqualValues(t, 2, segments)
}
