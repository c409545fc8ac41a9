package dashboards_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALeaseThatKeepsExpiringRaisesAnAlert(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.push(t, "orders", 1)
	i.awaitCalm(t)
	for range 4 {
		i.DB.Exec(t, `UPDATE queen.log_consumers SET lease_expires_at = now() - interval '1 second' WHERE lease_expires_at IS NOT NULL`)
		require.Len(t, i.Pop(t, "orders", "consumerGroup=billing&subscriptionMode=all&wait=true").Messages, 1)
	}
	i.awaitAlert(t, "QueenLeasesExpiring")
}
