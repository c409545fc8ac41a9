package harness

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
)

// tlsHandshake is the first byte of a connection for calls. Other connections carry membership.
const tlsHandshake = 0x16

// Network carries the traffic of a mesh and injects failures.
type Network struct {
	// To holds the proxy for the TCP connections to each member.
	To []*Proxy

	ports    []int        // on which the members listen
	isolated atomic.Int64 // the port of a member, or 0
	noHints  atomic.Bool
}

// NewNetwork runs a network until the test ends.
func NewNetwork(t testing.TB, members int) *Network {
	t.Helper()
	n := &Network{}
	var relays sync.WaitGroup
	t.Cleanup(relays.Wait)
	for range members {
		port, address := freeport.For(t), freeport.Address(freeport.For(t))
		proxy, err := newProxy(t.Context(), address, freeport.Address(port), n.admit)
		require.NoError(t, err)
		t.Cleanup(proxy.Close)
		udp, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", address)
		require.NoError(t, err)
		t.Cleanup(func() { _ = udp.Close() })
		relays.Go(func() { n.relay(udp, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}) })
		n.To, n.ports = append(n.To, proxy), append(n.ports, port)
	}
	return n
}

// Env returns the mesh settings of a member.
func (n *Network) Env(member int) []string {
	var peers []string
	for _, proxy := range n.To {
		peers = append(peers, proxy.Addr())
	}
	return []string{
		fmt.Sprint("QUEEN_MESH_PORT=", n.ports[member]), "QUEEN_MESH_PEERS=" + strings.Join(peers, ","),
		"QUEEN_MESH_BIND_ADDR=127.0.0.1", "QUEEN_MESH_ADVERTISE_HOST=" + peers[member], "QUEEN_SYNC_SECRET=" + MeshSecret,
	}
}

// Addr returns the address of a member's own mesh port.
func (n *Network) Addr(member int) string { return freeport.Address(n.ports[member]) }

// Isolate cuts a member off until Heal, without closing its connections.
func (n *Network) Isolate(member int) {
	n.isolated.Store(int64(n.ports[member]))
	n.To[member].Stall()
}

// DropHints drops all datagrams until Heal. The members still see each other over TCP.
func (n *Network) DropHints() { n.noHints.Store(true) }

// Heal lets all traffic pass.
func (n *Network) Heal() {
	n.isolated.Store(0)
	n.noHints.Store(false)
	for _, proxy := range n.To {
		proxy.Heal()
	}
}

// admit rejects all membership over TCP while a member is isolated, because a connection does not
// identify its sender. The other members need only datagrams to see each other.
func (n *Network) admit(first byte) bool { return first == tlsHandshake || n.isolated.Load() == 0 }

func (n *Network) relay(udp net.PacketConn, to *net.UDPAddr) {
	buffer := make([]byte, 64<<10)
	for {
		size, from, err := udp.ReadFrom(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		sender, ok := from.(*net.UDPAddr)
		if isolated := int(n.isolated.Load()); ok && !n.noHints.Load() && isolated != sender.Port && isolated != to.Port {
			_, _ = udp.WriteTo(buffer[:size], to)
		}
	}
}
