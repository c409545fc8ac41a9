package retention_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

func TestRecordLeaderReplacesThePreviousOne(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	first, second := uuid.New(), uuid.New()
	led := func(replica uuid.UUID) bool {
		led, err := b.calls.LedLatestCycle(t.Context(), replica)
		require.NoError(t, err)
		return led
	}
	version := func() (v string) {
		b.One([]any{&v}, `SELECT xmin || '/' || xmax FROM queen.system_state WHERE key = 'maintenance_leader'`)
		return v
	}
	require.False(t, led(first))

	require.NoError(t, b.m.RecordLeader(t.Context(), first))
	before := version()
	require.NoError(t, b.m.RecordLeader(t.Context(), first))
	require.Equal(t, before, version(), "the same leader neither writes nor locks the row")
	require.True(t, led(first))

	require.NoError(t, b.m.RecordLeader(t.Context(), second))
	require.False(t, led(first))
	require.True(t, led(second))
}
