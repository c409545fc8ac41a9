package signal

// Maintenance holds the two flags that pause pushes and pops.
type Maintenance struct {
	Push bool `json:"maintenance_mode"`
	Pop  bool `json:"pop_maintenance_mode"`
}

// SharedState stands in for MeshStats on a broker without a mesh.
type SharedState struct {
	Enabled bool   `json:"enabled"`
	Reason  string `json:"reason"`
	Maintenance
}

// ReasonNoPeers is the reason of a SharedState.
const ReasonNoPeers = "no_peers"

// MeshPeer is one address of a configured peer.
type MeshPeer struct {
	Host       string `json:"host"`
	Port       int    `json:"port"`
	Connected  bool   `json:"connected"`
	Resolved   bool   `json:"resolved"`
	ResolvedIP string `json:"resolved_ip"`
}

// MeshStats is the response of GET /internal/api/shared-state/stats.
type MeshStats struct {
	ServerID           string     `json:"server_id"`
	Transport          string     `json:"transport"`
	Port               int        `json:"port"`
	PeerCount          int        `json:"peer_count"`
	Peers              []MeshPeer `json:"peers"`
	ServersAlive       int        `json:"servers_alive"`
	ServersDead        int        `json:"servers_dead"`
	EphemeralMembers   int        `json:"eph_members"`
	MessagesSent       int64      `json:"messages_sent"`
	MessagesReceived   int64      `json:"messages_received"`
	MessagesDropped    int64      `json:"messages_dropped"`
	SignatureFailures  int64      `json:"signature_failures"`
	HandshakeFailures  int64      `json:"handshake_failures"`
	SequenceRejections int64      `json:"sequence_rejections"`
	Enabled            bool       `json:"enabled"`
	Running            bool       `json:"running"`
	Maintenance
}
