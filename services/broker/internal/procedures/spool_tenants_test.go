package procedures_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/spool"
)

func TestSpoolsHolding(t *testing.T) {
	t.Parallel()
	f, ctx := setup(t), t.Context()
	moves, stays := uuid.New(), uuid.New()
	require.NoError(t, f.store.SuspendTenant(ctx, moves))
	version, _, _, err := f.store.Suspensions(ctx, "")
	require.NoError(t, err)
	type counts = map[uuid.UUID]int64
	report := func(c spool.Content) { require.NoError(t, f.store.ReportSpool(ctx, c)) }
	var since time.Time
	holding := func() map[string]int64 {
		spools, err := f.store.SpoolsHolding(ctx, []uuid.UUID{moves}, since)
		require.NoError(t, err)
		found := map[string]int64{}
		for _, s := range spools {
			found[s.Broker] = s.Messages
		}
		return found
	}

	folder := uuid.New()
	report(spool.Content{ID: folder, Broker: "replaced", Suspensions: version})
	report(spool.Content{ID: uuid.New(), Broker: "killed", Suspensions: version})
	report(spool.Content{ID: uuid.New(), Broker: "stopped empty", Stopped: true})
	report(spool.Content{ID: uuid.New(), Broker: "stopped with others", Stopped: true, Messages: counts{stays: 1}})
	report(spool.Content{ID: uuid.New(), Broker: "stopped", Stopped: true, Messages: counts{moves: 2, stays: 1}})
	f.One([]any{&since}, `SELECT now()`)
	report(spool.Content{ID: folder, Broker: "confirms", Suspensions: version, First: true, Messages: counts{stays: 1}})
	report(spool.Content{ID: folder, Broker: "on a copy", Suspensions: version, Messages: counts{moves: 3}})
	report(spool.Content{ID: uuid.New(), Broker: "outdated"})
	report(spool.Content{ID: uuid.New(), Broker: "no key", Suspensions: version, Messages: counts{uuid.Nil: 4}})
	require.Equal(t, map[string]int64{"killed": 0, "stopped": 2, "on a copy": 3, "outdated": 0, "no key": 4}, holding())

	f.Exec(`INSERT INTO queen.system_state (key, value) VALUES ('cluster_id', to_jsonb(gen_random_uuid()))`)
	require.Empty(t, holding(), "a new cell ignores the copied reports")
}
