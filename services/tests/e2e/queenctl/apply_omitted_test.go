package queenctl_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestApplyWarnsWhenAnOmissionSwitchesAnOptionOff(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	c.Configure(t, "orders", `{"onExhausted":"halt"}`)
	out := c.run(t, `{"name":"orders","config":{"leaseTime":50}}`, "apply", "-f", "-", "-o", "table").exits(t, 0)
	require.Contains(t, out.stderr, `onExhausted was "halt" and is now switched off`)
}
