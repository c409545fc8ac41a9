package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
)

func TestWebhookLimitHasBounds(t *testing.T) {
	const name = "QUEEN_WEBHOOK_MAX_PER_TENANT"
	for value, allowed := range map[string]bool{"0": false, "1": true, "1048576": true, "1048577": false} {
		cleanEnv(t, name, value)
		if _, err := config.Load(); allowed {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, name)
		}
	}
}
