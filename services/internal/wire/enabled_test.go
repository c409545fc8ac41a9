package wire_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func TestParseEnabled(t *testing.T) {
	t.Parallel()
	enabled, _, err := wire.ReadEnabled([]byte(`{"enabled":true}`))
	require.NoError(t, err)
	require.True(t, enabled)
	_, _, err = wire.ReadEnabled([]byte(`{}`))
	require.ErrorContains(t, err, "enabled (boolean) is required")
}
