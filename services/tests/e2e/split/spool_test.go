package split_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// To a starting broker, a failover and a new cell both look like a standby.
func TestOnlyAUsedSpoolBuffersOnAStandby(t *testing.T) {
	t.Parallel()
	p, folder := startPair(t), []string{"FILE_BUFFER_DIR=" + t.TempDir()}
	startBroker(t, harness.Setup{Database: p.from.DB, Env: folder}).Kill()
	p.to.CatchUp(t)
	unused := startBroker(t, harness.Setup{Database: p.to.DB, NoWait: true, Spool: true})
	awaitLog(t, unused, "the server is a standby")
	used := startBroker(t, harness.Setup{Database: p.to.DB, NoWait: true, Env: folder})
	harness.Eventually(t, timeout, "a push is buffered", func() bool {
		results, err := used.WithToken(alpha).TryPush(t.Context(), harness.Item{Queue: "orders", Payload: 7})
		return err == nil && results[0].Status == "buffered"
	})
	ready, _ := unused.Ready(t.Context())
	require.False(t, ready)

	p.from.Kill(t)
	p.to.Promote(t)
	awaitPush(t, used.Client, alpha)
	awaitPush(t, unused.Client, beta)
	require.Equal(t, []string{"7"}, unused.WithToken(alpha).Pop(t, "orders", "wait=true&batch=1").Payloads())
}
