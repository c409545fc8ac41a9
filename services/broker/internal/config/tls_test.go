package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
)

func TestTLSVariablesAreSetTogetherAndArePaths(t *testing.T) {
	t.Parallel()
	for _, valid := range []config.TLS{{}, {Cert: "c", Key: "k"}, {Cert: "c", Key: "k", ClientCA: "ca"}} {
		require.NoError(t, valid.Validate())
	}
	for invalid, want := range map[config.TLS]string{
		{Cert: "c"}:                              `^QUEEN_TLS_KEY="".*with QUEEN_TLS_CERT`,
		{Key: "k"}:                               `^QUEEN_TLS_CERT="".*with QUEEN_TLS_KEY or QUEEN_TLS_CLIENT_CA`,
		{ClientCA: "ca"}:                         `^QUEEN_TLS_CERT="".*with QUEEN_TLS_KEY or QUEEN_TLS_CLIENT_CA`,
		{Cert: "c", Key: "-----BEGIN sesame"}:    `^QUEEN_TLS_KEY: .*not its contents$`,
		{Cert: "c", Key: "LS0tLS1CRUdJTisesame"}: `^QUEEN_TLS_KEY: .*not its contents$`,
	} {
		require.Regexp(t, want, invalid.Validate())
		require.NotContains(t, invalid.Validate().Error(), "sesame")
	}
}

func TestTLSRaisesTheMemoryOfParkedPops(t *testing.T) {
	t.Parallel()
	c := config.Config{Flow: config.Flow{MaxParked: 1000}}
	plain := c.MemoryBytes(0)
	c.TLS.Cert = "c"
	require.EqualValues(t, 1000*(96-8)<<10, c.MemoryBytes(0)-plain)
}
