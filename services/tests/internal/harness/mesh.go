package harness

import (
	"strconv"
	"strings"

	"github.com/queenmq/queen/services/internal/freeport"
)

// MeshSecret is in every mesh, because brokers forward calls only if they have a secret.
const MeshSecret = "the-secret-of-the-mesh-under-test"

// meshEnvironment returns the mesh settings for n processes. A single process gets none.
func meshEnvironment(n int) ([][]string, error) {
	out := make([][]string, n)
	if n == 1 {
		return out, nil
	}
	ports := make([]string, n)
	peers := make([]string, n)
	for i := range n {
		port, err := freeport.Reserve()
		if err != nil {
			return nil, err
		}
		ports[i] = strconv.Itoa(port)
		peers[i] = "127.0.0.1:" + ports[i]
	}
	for i := range out {
		out[i] = []string{
			"QUEEN_MESH_PORT=" + ports[i], "QUEEN_MESH_PEERS=" + strings.Join(peers, ","),
			"QUEEN_MESH_BIND_ADDR=127.0.0.1", "QUEEN_MESH_ADVERTISE_HOST=127.0.0.1", "QUEEN_SYNC_SECRET=" + MeshSecret,
		}
	}
	return out, nil
}
