package procedures_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

func (b *bench) purgeStep(last admin.PurgeStep) admin.PurgeStep {
	b.t.Helper()
	step, err := b.store.PurgeStep(b.t.Context(), admin.PurgeTarget{Tenant: store.DefaultTenant(), Queue: "q"}, admin.PurgeMessages, last)
	require.NoError(b.t, err)
	return step
}

func TestPurgeKeepsWhatIsPushedBetweenItsSteps(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.Fill("q", "p", 2, time.Hour, time.Hour, time.Hour)
	b.Exec(`UPDATE queen.log_segments SET blob = repeat('x', 16 << 20)::bytea WHERE base_offset < 4`)
	b.cursorAt(pid, "g", -1)
	b.Exec(`UPDATE queen.log_consumers SET halted_offset = 0, failed_at = now(), last_error = 'private'`)

	step := b.purgeStep(admin.PurgeStep{})
	require.Equal(t, []any{int64(4), true, []string{"g"}}, []any{step.Deleted, step.More, step.Groups}, "a step ends at 32 MiB")
	require.EqualValues(t, 5, b.Count(`SELECT committed FROM queen.log_consumers WHERE halted_offset IS NULL AND last_error IS NULL`),
		"the group does not get the messages behind the halted one")

	b.Queued(sqltest.Fresh("q", "p", 1))
	b.Exec(`UPDATE queen.log_consumers SET worker_id = 'w', batch_end = 6, lease_expires_at = now() + INTERVAL '1 hour'`)
	step = b.purgeStep(step)
	require.Equal(t, []any{int64(2), false}, []any{step.Deleted, step.More})
	require.Equal(t, []int64{6}, b.Bases(pid))
	require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_consumers WHERE worker_id = 'w'`), "a lease on a new message stays")
}

func TestPurgeAfterTheClockSteppedBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.Fill("q", "p", 1, time.Hour, -time.Hour)
	b.Exec(`UPDATE queen.log_partitions SET last_write_at = (SELECT max(created_at) FROM queen.log_segments)`)
	require.EqualValues(t, 2, b.purgeStep(admin.PurgeStep{}).Deleted)
	require.Empty(t, b.Bases(pid))
}
