package hints_test

import (
	"crypto/tls"
	"io"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/hints"
)

func TestCallsNeedTheSecretAndTheInstallation(t *testing.T) {
	t.Parallel()
	nodes := pool(t, 4, func(i int, o *options) {
		switch i {
		case 2:
			o.secret = "another"
		case 3:
			o.id = uuid.New()
		}
	})
	server := nodes[0]
	// accepts reports whether the server completes a handshake with a client that trusts any server.
	accepts := func(cfg *tls.Config) bool {
		cfg.InsecureSkipVerify = true
		done := make(chan struct{})
		defer func() { <-done }()
		go func() {
			defer close(done)
			if conn, err := tls.Dial("tcp", address(server.port), cfg); err == nil {
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			}
		}()
		conn, err := server.Listener().Accept()
		require.NoError(t, err)
		defer conn.Close()
		return tls.Server(conn, server.TLS()).HandshakeContext(t.Context()) == nil
	}
	require.True(t, accepts(nodes[1].TLS()))
	require.False(t, accepts(nodes[2].TLS()), "another secret")
	require.False(t, accepts(nodes[3].TLS()), "another installation")
	require.False(t, accepts(&tls.Config{}), "no certificate")
}

func TestOnlyMembersThatOfferAreOwners(t *testing.T) {
	t.Parallel()
	nodes := pool(t, 3, func(_ int, o *options) { o.slowProbes = true })
	awaitPeers(t, 2, nodes...)
	require.Empty(t, nodes[0].Owners())
	await := func(n int) []hints.Owner {
		require.Eventually(t, func() bool { return len(nodes[0].Owners()) == n }, timeout, time.Millisecond)
		return nodes[0].Owners()
	}
	nodes[1].Offer("b")
	owner := await(1)[0]
	require.Equal(t, "b "+address(nodes[1].port), owner.Identity+" "+owner.Addr)
	require.True(t, nodes[1].Owners()[0].Self)
	nodes[1].Offer("")
	await(0)
}
