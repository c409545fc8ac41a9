package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
)

func TestSpoolBounds(t *testing.T) {
	for name, bounds := range map[string][2]string{
		"FILE_BUFFER_MAX_BYTES":       {"1099511627776", "1099511627777"},
		"FILE_BUFFER_EVENTS_PER_FILE": {"1048576", "1048577"},
	} {
		for value, allowed := range map[string]bool{"0": false, "1": true, bounds[0]: true, bounds[1]: false} {
			t.Run(name+"="+value, func(t *testing.T) {
				cleanEnv(t, name, value)
				if _, err := config.Load(); allowed {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, name)
				}
			})
		}
	}
}
