package harness

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Launch is Restart for a broker whose database may be away: it waits only until the broker listens.
// env is added to its settings.
func (b *Broker) Launch(t testing.TB, env ...string) {
	t.Helper()
	b.CloseIdle()
	b.env = slices.Concat(b.env, env)
	require.NoError(t, b.launch())
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	require.NoError(t, b.proc.WaitHealthy(ctx, b.URL+"/openapi.yaml"))
}
