package app

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyLoopbackAddressesCountAsPrivate(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]bool{
		"127.0.0.1:6632": true, "127.0.1.1:6632": true, "[::1]:6632": true,
		"0.0.0.0:6632": false, "[::]:6632": false, "10.0.0.7:6632": false, "[fe80::1%eth0]:6632": false,
	} {
		require.Equal(t, want, isLoopback(address), address)
	}
}
