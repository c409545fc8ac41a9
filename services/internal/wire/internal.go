package wire

// Notify is the body of POST /internal/api/notify.
type Notify struct {
	Queue     string
	Partition string // empty when the partition is not known
}

var (
	notifyNames  = NewNames(KindQueue, KindPartition)
	enabledNames = NewNames("enabled")
)

// ReadNotify reads the body of POST /internal/api/notify.
func ReadNotify(body []byte) (Notify, Warnings, error) {
	f := ReadObject(body, notifyNames)
	n := Notify{Queue: f.Name(KindQueue, KindQueue), Partition: f.Name(KindPartition, KindPartition)}
	if n.Queue == "" {
		f.Fail(badRequest("missing field `queue`: a name is needed"))
	}
	if f.err != nil {
		return Notify{}, nil, f.err
	}
	return n, f.Warnings(), nil
}

// ReadEnabled reads the body of POST /api/v1/system/maintenance and of POST
// /api/v1/system/maintenance/pop.
func ReadEnabled(body []byte) (enabled bool, w Warnings, err error) {
	f := ReadObject(body, enabledNames)
	enabled, ok := f.boolean("enabled", false)
	if !ok || !f.Given("enabled") {
		f.Fail(badRequest("enabled (boolean) is required"))
	}
	return enabled && f.err == nil, f.Warnings(), f.err
}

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
