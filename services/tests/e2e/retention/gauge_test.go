package retention_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Each maintainer runs a cycle when it starts and none afterwards, so both got the lock at their
// last attempt.
func TestOnlyTheLatestLeaderReportsThatItLeads(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	harness.Migrate(t, db)
	lead := func() *harness.Maintainer {
		m := harness.StartMaintainer(t, db, "RETENTION_INTERVAL=3600000")
		harness.Eventually(t, timeout, "the maintainer has led a cycle", func() bool {
			return m.Metric(t, `queen_retention_cycles_total{outcome="idle"}`) == 1
		})
		return m
	}
	const gauge = "queen_retention_leader"

	first := lead()
	require.EqualValues(t, 1, first.Metric(t, gauge))
	second := lead()
	require.EqualValues(t, 1, second.Metric(t, gauge))
	require.Zero(t, first.Metric(t, gauge))
}
