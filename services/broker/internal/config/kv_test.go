package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
)

func TestConnectionsForKeysFollowThePool(t *testing.T) {
	for _, tc := range []struct {
		pool, own string
		want      int
	}{
		{"2", "", 4}, {"40", "", 4}, {"49", "", 4}, {"50", "", 5}, {"160", "", 16}, {"320", "", 32}, {"10000", "", 32}, {"40", "2", 2}, {"40", "100", 100},
	} {
		cleanEnv(t, "DB_POOL_SIZE", tc.pool, "QUEEN_KV_POOL_SIZE", tc.own)
		got, err := config.Load()
		require.NoError(t, err)
		require.Equal(t, tc.want, got.KVPoolSize(), tc)
	}
}

func TestGrantsAreRequiredWithTenancyOrExplicitly(t *testing.T) {
	cleanEnv(t, "QUEEN_KV_REQUIRE_GRANT", "true")
	got, err := config.Load()
	require.NoError(t, err)
	require.Equal(t, []bool{true, false}, []bool{got.KV.RequireGrant, got.KV.ExemptDefault})

	cleanEnv(t, "QUEEN_KV_REQUIRE_GRANT", "", "QUEEN_TENANCY_HEADER", "true")
	_, err = config.Load()
	require.ErrorContains(t, err, `QUEEN_KV_TRUSTED_PROXY="false": with QUEEN_TENANCY_HEADER only true`)

	cleanEnv(t, "QUEEN_KV_TRUSTED_PROXY", "true", "QUEEN_TENANCY_HEADER", "true")
	got, err = config.Load()
	require.NoError(t, err)
	require.Equal(t, []bool{true, true}, []bool{got.KV.RequireGrant, got.KV.ExemptDefault})

	for value, want := range map[string][]bool{"": {true, true}, "true": {true, false}, "false": {false, false}} {
		cleanEnv(t, "QUEEN_KV_REQUIRE_GRANT", value, "JWT_ENABLED", "true", "JWT_SECRET", "0123456789abcdef0123456789abcdef", "JWT_TENANT_CLAIM", "tenant")
		got, err = config.Load()
		require.NoError(t, err)
		require.Equal(t, want, []bool{got.KV.RequireGrant, got.KV.ExemptDefault}, value)
	}
}

func TestThePoolForKeysIsUnsetOrHasTwoConnections(t *testing.T) {
	const name = "QUEEN_KV_POOL_SIZE"
	for value, allowed := range map[string]bool{"-1": false, "0": true, "1": false, "2": true, "10000": true, "10001": false} {
		cleanEnv(t, name, value)
		if _, err := config.Load(); allowed {
			require.NoError(t, err, value)
		} else {
			require.ErrorContains(t, err, name+`="`+value+`": 0 or a whole number between 2 and 10000`)
		}
	}
}
