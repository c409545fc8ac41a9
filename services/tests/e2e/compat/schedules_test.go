package compat_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAReleasedSweeperLeavesSchedulesAlone(t *testing.T) {
	t.Parallel()
	released := releases[0] // the only one without schedules
	db := harness.NewDatabaseFor(t, true)
	old := released.StartBroker(t, db)
	released.StartSweeper(t, db, "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS=1000")
	upgraded := current.StartBroker(t, db)
	const path = "/api/v1/schedules/q/k"
	put, err := upgraded.Call(t.Context(), http.MethodPut, path, []byte(`{"everyMs":1000,"payload":"tick"}`), "Content-Type", "application/json")
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, put.Status, put)

	// Alone, the released sweeper fires a later timer with the same queue and key.
	apply(t, old, "/api/v1/timers", timer("q", "k", 1100, `"timer"`))
	require.Equal(t, []string{`"timer"`}, pop(t, old, "q", "autoAck=true&batch=10").Payloads())
	require.Equal(t, put.Object(t), get(t, upgraded, path))

	// Beside it, a new sweeper fires the missed instant and goes on.
	current.StartSweeper(t, db)
	first := pop(t, old, "q", "autoAck=true&batch=1").Messages[0]
	require.Equal(t, "schedule:k:"+put.Object(t)["nextAt"].(string), first.TransactionID)
	second := pop(t, old, "q", "autoAck=true&batch=1")
	require.Equal(t, []string{`"tick"`}, second.Payloads())
	require.Greater(t, second.Messages[0].TransactionID, first.TransactionID)
}
