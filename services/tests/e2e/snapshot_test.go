package e2e_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestOldSnapshotWithoutASessionIsReported(t *testing.T) {
	t.Parallel()
	for name, hold := range map[string]string{
		"prepared transaction": `BEGIN; SELECT pg_current_xact_id(); PREPARE TRANSACTION 'forgotten'`,
		"replication slot":     `SELECT pg_create_logical_replication_slot('forgotten', 'pgoutput')`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
			s.Kill()
			s.DB.Exec(t, `ALTER SYSTEM SET max_prepared_transactions = 1`)
			s.DB.Exec(t, `ALTER SYSTEM SET wal_level = logical`)
			require.NoError(t, s.Server.Restart(t.Context(), pglocal.ModeFast))
			s.DB.Pool.Reset()
			s.DB.Exec(t, hold)
			s.DB.Exec(t, `SELECT pg_current_xact_id()`)

			m := harness.StartMaintainer(t, s.DB)
			harness.Eventually(t, time.Minute, "the age grows", func() bool {
				// The series is absent until the first sample.
				age := harness.Families(t, m.Client)["queen_postgres_oldest_snapshot_seconds"].GetMetric()
				return len(age) == 1 && age[0].GetGauge().GetValue() > 8
			})
		})
	}
}
