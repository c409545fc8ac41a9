package retention_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

// The all cutoff deletes by age alone, and the completed cutoff stops at the slowest group. The
// rule that deletes more wins.
func TestRetentionStepRules(t *testing.T) { //nolint:tparallel // the cases share a database
	t.Parallel()
	const old, fresh = time.Hour, time.Minute
	type cursors map[string]int64
	cases := map[string]struct {
		ages           []time.Duration // one segment of 10 frames per age
		cursors        cursors
		all, completed *time.Time
		rows           int
		left           []int64
		done           bool
		event          string
	}{
		"no rule":                                      {ages: []time.Duration{old, old}, cursors: cursors{"g": 19}, left: []int64{0, 10}, done: true},
		"the age rule ignores consumption":             {ages: []time.Duration{old, old, fresh}, all: ago(10 * time.Minute), left: []int64{20}, done: true, event: "retention 20"},
		"the age rule on stale ones only":              {ages: []time.Duration{old, old}, all: ago(10 * time.Minute), left: []int64{}, done: true, event: "retention 20"},
		"the age rule on fresh ones only":              {ages: []time.Duration{fresh, fresh}, all: ago(10 * time.Minute), left: []int64{0, 10}, done: true},
		"the completed rule without a group":           {ages: []time.Duration{old, old}, completed: ago(10 * time.Minute), left: []int64{0, 10}, done: true},
		"the completed rule without progress":          {ages: []time.Duration{old, old}, cursors: cursors{"g": -1}, completed: ago(10 * time.Minute), left: []int64{0, 10}, done: true},
		"the completed rule up to the slowest group":   {ages: []time.Duration{old, old, old}, cursors: cursors{"g": 29, "slow": 9}, completed: ago(10 * time.Minute), left: []int64{10, 20}, done: true, event: "completed_retention 10"},
		"the completed rule counts the queue mode":     {ages: []time.Duration{old, old}, cursors: cursors{"g": 19, store.QueueModeGroup: 9}, completed: ago(10 * time.Minute), left: []int64{10}, done: true, event: "completed_retention 10"},
		"the completed rule one short of a segment":    {ages: []time.Duration{old, old}, cursors: cursors{"g": 8}, completed: ago(10 * time.Minute), left: []int64{0, 10}, done: true},
		"the completed rule with the cap in a segment": {ages: []time.Duration{old, old}, cursors: cursors{"g": 15}, completed: ago(10 * time.Minute), left: []int64{10}, done: true, event: "completed_retention 10"},
		"the completed rule keeps what is fresh":       {ages: []time.Duration{old, fresh}, cursors: cursors{"g": 19}, completed: ago(10 * time.Minute), left: []int64{10}, done: true, event: "completed_retention 10"},
		"both: the completed rule goes further":        {ages: []time.Duration{3 * old, old, fresh}, cursors: cursors{"g": 29}, all: ago(2 * old), completed: ago(10 * time.Minute), left: []int64{20}, done: true, event: "completed_retention 20"},
		"both: the age rule goes further":              {ages: []time.Duration{3 * old, 3 * old, old}, cursors: cursors{"g": 9}, all: ago(2 * old), completed: ago(10 * time.Minute), left: []int64{20}, done: true, event: "retention 20"},
		"one less than there is":                       {ages: []time.Duration{old, old, old}, all: ago(10 * time.Minute), rows: 2, left: []int64{20}, event: "retention 20"},
		"exactly what there is":                        {ages: []time.Duration{old, old, fresh}, all: ago(10 * time.Minute), rows: 2, left: []int64{20}, done: true, event: "retention 20"},
		"exactly what there is, nothing new":           {ages: []time.Duration{old, old}, all: ago(10 * time.Minute), rows: 2, left: []int64{}, done: true, event: "retention 20"},
		"the completed rule bounded, more to come":     {ages: []time.Duration{old, old, old}, cursors: cursors{"g": 29}, completed: ago(10 * time.Minute), rows: 2, left: []int64{20}, event: "completed_retention 20"},
		"the completed rule bounded at the cap":        {ages: []time.Duration{old, old, old}, cursors: cursors{"g": 28}, completed: ago(10 * time.Minute), rows: 2, left: []int64{20}, done: true, event: "completed_retention 20"},
		"no rows asked for":                            {ages: []time.Duration{old, old}, all: ago(10 * time.Minute), rows: -1, left: []int64{10}, event: "retention 10"},
		"a recent segment stops the scan":              {ages: []time.Duration{old, fresh, old}, all: ago(10 * time.Minute), left: []int64{10, 20}, done: true, event: "retention 10"},
	}
	shared := setupLeader(t)
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := shared.reset(t)
			pid := b.Fill("q", "p", 10, tc.ages...)
			for group, at := range tc.cursors {
				b.Cursor(pid, group, at)
			}
			if tc.rows == 0 {
				tc.rows = 1000
			}
			b.RecomputeWatermarks(pid)
			s := b.step(pid, tc.all, tc.completed, tc.rows)
			require.Equal(t, tc.left, b.Bases(pid))
			require.Equal(t, tc.done, s.Done)
			gone := int64(len(tc.ages) - len(tc.left))
			require.Equal(t, gone, s.Deleted)
			require.Equal(t, 10*gone, s.Messages)
			require.Equal(t, gone, s.Bytes, "blobs of one byte")
			require.Equal(t, 10*gone, *s.NewStart)
			want := []string{}
			if tc.event != "" {
				want = append(want, tc.event)
			}
			require.Equal(t, want, b.events(pid))
			if name != "a recent segment stops the scan" { // that case has timestamps out of order
				require.Zero(t, b.WrongWatermarks())
			}
		})
	}
}

func TestAStepOnADeletedPartitionIsDone(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	gone := retention.Step{Done: true}
	s := b.step(uuid.New(), ago(0), ago(0), 10)
	require.Equal(t, gone, s)
	s, err := b.m.EvictStep(t.Context(), uuid.New(), time.Now(), 10)
	require.NoError(t, err)
	require.Equal(t, gone, s)
	s, err = b.m.TxnsStep(t.Context(), uuid.New(), time.Now(), 10)
	require.NoError(t, err)
	require.Equal(t, gone, s)
}

// The sidecar has its own cutoff and start offset. Consumers do not hold it back, and no history is
// written.
func TestSidecarPurgeStep(t *testing.T) { //nolint:tparallel // the cases share a database
	t.Parallel()
	const old, fresh = time.Hour, time.Minute
	cases := map[string]struct {
		ages  []time.Duration
		rows  int
		start int64
		done  bool
	}{
		"stale ones":              {ages: []time.Duration{old, old, fresh}, rows: 100, start: 20, done: true},
		"fresh ones":              {ages: []time.Duration{fresh, fresh}, rows: 100, start: 0, done: true},
		"all of them":             {ages: []time.Duration{old, old}, rows: 100, start: 20, done: true},
		"one more than asked for": {ages: []time.Duration{old, old, old}, rows: 2, start: 20},
		"just as many":            {ages: []time.Duration{old, old, fresh}, rows: 2, start: 20, done: true},
		"no rows asked for":       {ages: []time.Duration{old, old}, rows: 0, start: 10},
	}
	shared := setupLeader(t)
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := shared.reset(t)
			pid := b.Fill("q", "p", 10, tc.ages...)
			b.Cursor(pid, "slow", -1)
			s, err := b.m.TxnsStep(t.Context(), pid, *ago(10 * time.Minute), tc.rows)
			require.NoError(t, err)
			require.Equal(t, retention.Step{
				Deleted: tc.start / 10, Messages: tc.start, Bytes: 16 * tc.start, NewStart: &tc.start, Done: tc.done,
			}, s)
			require.Equal(t, tc.start, b.partition(pid).Txns)
			require.Zero(t, b.partition(pid).Start)
			require.Equal(t, int64(len(tc.ages)), b.Count(`SELECT count(*) FROM queen.log_segments`))
			require.Empty(t, b.events(pid))
			require.Zero(t, b.WrongWatermarks())
		})
	}
}

// A step also ends at 32 MiB of blobs, including the segment that reaches the limit.
func TestAStepIsBoundedByBytes(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	b := setupLeader(t)
	const mib = 1 << 20
	large := func(partition string, sizes ...int) uuid.UUID {
		ages := make([]time.Duration, len(sizes))
		for i := range ages {
			ages[i] = time.Hour
		}
		pid := b.Fill("q", partition, 1, ages...)
		for i, size := range sizes {
			b.Exec(`UPDATE queen.log_segments SET blob = convert_to(repeat('x', $3), 'UTF8') WHERE partition_id = $1 AND base_offset = $2`, pid, i, size)
		}
		return pid
	}
	cases := []struct {
		name  string
		sizes []int
		gone  int64
		bytes int64
	}{
		{"one above the bound", []int{33 * mib, 1}, 1, 33 * mib},
		{"two that make it exactly", []int{16 * mib, 16 * mib, 1}, 2, 32 * mib},
		{"one byte below it", []int{16 * mib, 16*mib - 1, 1, 1}, 3, 32 * mib},
	}
	for _, tc := range cases {
		pid := large(tc.name, tc.sizes...)
		s := b.step(pid, ago(time.Minute), nil, 1000)
		require.Equal(t, tc.gone, s.Deleted, tc.name)
		require.Equal(t, tc.bytes, s.Bytes, tc.name)
		require.False(t, s.Done, tc.name)
		require.True(t, b.step(pid, ago(time.Minute), nil, 1000).Done, tc.name)
		require.Empty(t, b.Bases(pid), tc.name)
	}
	require.Zero(t, b.WrongWatermarks())
}

// Eviction ignores groups and leases, and dead-letters nothing.
func TestEvictionIgnoresConsumers(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid := b.Fill("q", "p", 10, time.Hour, time.Hour, time.Hour, time.Minute)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, batch_end, worker_id, lease_expires_at)
		VALUES ($1, 'g', 9, 'w', now() + interval '1 hour')`, pid)
	for i, want := range []retention.Step{
		{Deleted: 2, Messages: 20, Bytes: 2, NewStart: new(int64(20))},
		{Deleted: 1, Messages: 10, Bytes: 1, NewStart: new(int64(30)), Done: true},
		{NewStart: new(int64(30)), Done: true},
	} {
		s, err := b.m.EvictStep(t.Context(), pid, *ago(10 * time.Minute), 2)
		require.NoError(t, err)
		require.Equal(t, want, s, "step %d", i)
	}
	require.Equal(t, []int64{30}, b.Bases(pid))
	require.Equal(t, []string{"max_wait_time_eviction 20", "max_wait_time_eviction 10"}, b.events(pid))
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_dlq`))
	require.Zero(t, b.WrongWatermarks())
}

// A call with an older cutoff, such as from a slower caller, never moves a start offset back.
func TestStartOffsetsOnlyMoveForward(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid := b.Fill("q", "p", 10, 3*time.Hour, time.Hour, time.Hour)
	b.step(pid, ago(time.Minute), nil, 1000)
	s := b.step(pid, ago(2*time.Hour), nil, 1000)
	require.Equal(t, retention.Step{NewStart: new(int64(30)), Done: true}, s)
	require.Equal(t, int64(30), b.partition(pid).Start)
	require.Equal(t, int64(30), b.Queued(sqltest.Fresh("q", "p", 1)).BaseOffset, "offsets are not used again")
}

// A wrong watermark causes one useless step, which corrects it.
func TestRetentionStepCorrectsWrongWatermark(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid := b.Fill("q", "p", 10, time.Minute)
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = 'epoch', oldest_txn_at = 'epoch'`)
	require.Zero(t, b.step(pid, ago(time.Hour), nil, 10).Deleted)
	s, err := b.m.TxnsStep(t.Context(), pid, *ago(time.Hour), 10)
	require.NoError(t, err)
	require.Zero(t, s.Deleted)
	require.Zero(t, b.WrongWatermarks())
}

// The two purge statements commit independently, whichever of them fails.
func TestPurgeStatementsFailIndependently(t *testing.T) {
	t.Parallel()
	for broken, kept := range map[string]string{"retention_history": "system_metrics", "system_metrics": "retention_history"} {
		t.Run(broken, func(t *testing.T) {
			t.Parallel()
			b := setupLeader(t)
			b.Exec(`INSERT INTO queen.retention_history (retention_type, executed_at) VALUES ('retention', now() - interval '100 days')`)
			b.Exec(`INSERT INTO queen.system_metrics (service, hostname, captured_at, metrics) VALUES ('s', 'h', now() - interval '100 days', '{}')`)
			b.Exec(`CREATE FUNCTION public.refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION 'refused'; END $$`)
			b.Exec(`CREATE TRIGGER refuse BEFORE DELETE ON queen.` + broken + ` FOR EACH ROW EXECUTE FUNCTION public.refuse()`)
			n, err := b.m.PurgeMetrics(t.Context(), *ago(90 * day), 10)
			require.ErrorContains(t, err, "refused")
			require.EqualValues(t, 1, n)
			require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.`+broken))
			require.Zero(t, b.Count(`SELECT count(*) FROM queen.`+kept))
		})
	}
}
