package procedures_test

import (
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

func scopeOf(group, partition string) admin.TenantScope {
	return admin.TenantScope{Tenant: store.DefaultTenant(), Queue: "q", Group: group, Partition: partition}
}

func (b *bench) hasPauses() bool {
	b.t.Helper()
	return b.Count(`SELECT count(*) FROM queen.queues WHERE name = 'q' AND has_pauses`) == 1
}

// Each group pauses, checks the flag and resumes, while the others try to clear it.
func TestAQueueWithAPauseAlwaysHasItsFlag(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(segment("q", "p", 1))
	var groups sync.WaitGroup
	for n := range 3 {
		groups.Go(func() {
			at := scopeOf(fmt.Sprint("g", n), "p")
			for range longtest.Pick(30, 1000) {
				_, err := b.store.Pause(t.Context(), at, time.Time{})
				assert.NoError(t, err)
				assert.NoError(t, b.Try(purgePauses))
				assert.NoError(t, b.Try(`SELECT 1 / has_pauses::INT FROM queen.queues WHERE name = 'q'`), "the flag is set")
				_, err = b.store.ResumePartition(t.Context(), at)
				assert.NoError(t, err)
			}
		})
	}
	groups.Wait()
	require.NoError(t, b.Try(purgePauses))
	require.False(t, b.hasPauses())
}

func TestPausesAndLimitsEachHaveTheirFlag(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p", laid{0, 10, hour, nil})
	b.registered("q", "g")
	requireFlags := func(pauses, limits bool) {
		t.Helper()
		var got [2]bool
		b.One([]any{&got[0], &got[1]}, `SELECT has_pauses, has_limits FROM queen.queues`)
		require.Equal(t, [2]bool{pauses, limits}, got)
	}
	limit := func(rate any) {
		b.Exec(`SELECT queen.log_set_limits_v1($1, 'q', 'g', $2, 2, NULL, NULL)`, store.DefaultTenant(), rate)
	}

	limit(0.001)
	requireFlags(false, true)
	b.Pause("q", "g", "other", nil)
	requireFlags(true, true)
	_, err := b.store.ResumePartition(t.Context(), scopeOf("g", "other"))
	require.NoError(t, err)
	requireFlags(false, true)

	// Generation 8 marks a limit as a pause.
	b.Exec(`UPDATE queen.queues SET has_pauses = TRUE, has_limits = FALSE`)
	require.Equal(t, []span{{"p", 0, 1}}, b.wildcard("q", popArgs("g", 10)), "the burst")
	b.Exec(purgePauses)
	requireFlags(false, true)

	b.Pause("q", "g", "other", nil)
	limit(nil)
	requireFlags(true, false)
}

func TestManyHaltedPartitionsAreListedAndResumedInSteps(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(segment("q", "free", 1))
	n := longtest.Pick(admin.GroupStepLanes+1, 100_001)
	b.Exec(`WITH p AS (
			INSERT INTO queen.log_partitions (queue_id, name, last_offset)
			SELECT id, lpad(i::TEXT, 6, '0'), 0 FROM queen.queues, generate_series(1, $1) AS i RETURNING id)
		INSERT INTO queen.log_consumers (partition_id, consumer_group, halted_offset) SELECT id, 'g', 0 FROM p`, n)
	_, err := b.store.Pause(t.Context(), scopeOf("g", ""), time.Time{})
	require.NoError(t, err)

	page, _, err := b.store.Stuck(t.Context(), admin.StuckFilter{TenantScope: scopeOf("g", ""), After: "000100", Limit: 1000})
	require.NoError(t, err)
	require.Len(t, page.Partitions, 1000)
	require.Equal(t, []string{"000101", "001100"}, []string{page.Partitions[0].Partition, page.Next})

	steps, step := 0, admin.GroupStep{More: true}
	for ; step.More; steps++ {
		require.True(t, b.hasPauses(), "the last step ends the pause")
		step, err = b.store.ResumeStep(t.Context(), scopeOf("g", ""), step)
		require.NoError(t, err)
	}
	require.Equal(t, n/admin.GroupStepLanes+1, steps)
	var result struct{ PartitionsResumed int }
	require.NoError(t, json.Unmarshal(step.Answer, &result))
	require.Equal(t, n, result.PartitionsResumed)
	require.Zero(t, b.Count(`SELECT count(halted_offset) FROM queen.log_consumers`))
	require.False(t, b.hasPauses())
}

// purgePauses is what a maintainer runs every minute.
const purgePauses = `SELECT queen.log_purge_pauses_v1('10 minutes', 5000)::text`
