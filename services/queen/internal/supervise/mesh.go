package supervise

import "strconv"

// These are the default ports on which a broker and a sweeper on one machine exchange hints.
const (
	BrokerMeshPort  = 6633
	SweeperMeshPort = 6634
)

// MeshEnv returns a service's variables for connecting the broker and the sweeper over loopback.
// With the mesh, a timer is delivered within milliseconds of its due time instead of up to a second
// later.
func MeshEnv(service string, brokerPort, sweeperPort int) []string {
	own, other := brokerPort, sweeperPort
	switch service {
	case Maintainer:
		return nil
	case Sweeper:
		own, other = other, own
	}
	return []string{
		"QUEEN_MESH_PEERS=127.0.0.1:" + strconv.Itoa(other), "QUEEN_MESH_PORT=" + strconv.Itoa(own),
		"QUEEN_MESH_BIND_ADDR=127.0.0.1", "QUEEN_MESH_ADVERTISE_HOST=127.0.0.1",
	}
}
