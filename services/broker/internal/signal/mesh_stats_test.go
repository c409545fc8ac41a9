package signal_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/signal"
)

func TestMeshResponsesKeepTheirMemberNames(t *testing.T) {
	t.Parallel()
	for want, value := range map[string]any{
		`{"enabled":false,"reason":"no_peers","maintenance_mode":false,"pop_maintenance_mode":true}`: signal.SharedState{
			Reason: signal.ReasonNoPeers, Maintenance: signal.Maintenance{Pop: true},
		},
		`{"server_id":"a","transport":"tcp-mesh","port":1,"peer_count":1,` +
			`"peers":[{"host":"h","port":2,"connected":true,"resolved":true,"resolved_ip":"::1"}],` +
			`"servers_alive":3,"servers_dead":4,"eph_members":0,"messages_sent":5,"messages_received":6,"messages_dropped":7,` +
			`"signature_failures":8,"handshake_failures":8,"sequence_rejections":0,"enabled":true,"running":true,` +
			`"maintenance_mode":true,"pop_maintenance_mode":false}`: signal.MeshStats{
			ServerID: "a", Transport: "tcp-mesh", Port: 1, PeerCount: 1,
			Peers:        []signal.MeshPeer{{Host: "h", Port: 2, Connected: true, Resolved: true, ResolvedIP: "::1"}},
			ServersAlive: 3, ServersDead: 4, MessagesSent: 5, MessagesReceived: 6, MessagesDropped: 7,
			SignatureFailures: 8, HandshakeFailures: 8, Enabled: true, Running: true, Maintenance: signal.Maintenance{Push: true},
		},
	} {
		got, err := json.Marshal(value)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
}
