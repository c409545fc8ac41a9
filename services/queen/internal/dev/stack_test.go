package dev

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/queen/internal/supervise"
)

func TestWebhooksMayReachLoopbackUnlessTheVariableIsSet(t *testing.T) {
	const name = "QUEEN_WEBHOOK_ALLOW"
	added := func(service string) string { return strings.Join(new(stack).networkEnv(service), " ") }
	for _, value := range []string{"127.0.0.2", ""} {
		t.Setenv(name, value)
		require.NotContains(t, added(supervise.Broker), name)
	}
	require.NoError(t, os.Unsetenv(name))
	require.Contains(t, added(supervise.Broker), name+"=127.0.0.0/8,::1")
	require.NotContains(t, added(supervise.Sweeper), name, "it would warn about a variable that it does not read")
}
