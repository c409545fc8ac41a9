package socket_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/nettest"

	"github.com/queenmq/queen/services/internal/socket"
)

// bound opens a UDP socket and returns it with its port.
func bound(t *testing.T, ip string) (*net.UDPConn, uint16) {
	t.Helper()
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(ip)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn, conn.LocalAddr().(*net.UDPAddr).AddrPort().Port()
}

func TestPacketsReportSenderAddress(t *testing.T) {
	t.Parallel()
	pairs := [][2]string{{"127.0.0.1", "127.0.0.1"}, {"0.0.0.0", "127.0.0.1"}}
	if nettest.SupportsIPv6() {
		pairs = append(pairs, [2]string{"::1", "::1"}, [2]string{"0.0.0.0", "::1"})
	}
	for _, ips := range pairs {
		conn, ourPort := bound(t, ips[0])
		ours, loopback := socket.DirectPackets(conn), netip.MustParseAddr(ips[1])
		theirs, theirPort := bound(t, ips[1])
		for _, text := range []string{"a hint", ""} {
			n, err := ours.WriteToUDPAddrPort([]byte(text), netip.AddrPortFrom(loopback, theirPort))
			require.NoError(t, err, ips)
			require.Equal(t, len(text), n)
			got := make([]byte, 16)
			n, from, err := theirs.ReadFromUDPAddrPort(got)
			require.NoError(t, err)
			require.Equal(t, text, string(got[:n]))
			require.Equal(t, netip.AddrPortFrom(loopback, ourPort), from)

			go func() { _, _ = theirs.WriteToUDPAddrPort([]byte("re: "+text), from) }()
			n, back, err := ours.ReadFromUDPAddrPort(got)
			require.NoError(t, err)
			require.Equal(t, "re: "+text, string(got[:n]))
			require.Equal(t, netip.AddrPortFrom(loopback, theirPort), netip.AddrPortFrom(back.Addr().Unmap(), back.Port()))
		}
	}
}

func TestPacketErrorsMatchPackageNet(t *testing.T) {
	t.Parallel()
	conn, port := bound(t, "127.0.0.1")
	ours, self := socket.DirectPackets(conn), netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port)
	for to, size := range map[netip.AddrPort]int{self: 1 << 16, netip.MustParseAddrPort("[::1]:9"): 1, {}: 1} {
		_, want := conn.WriteToUDPAddrPort(make([]byte, size), to)
		require.Error(t, want)
		_, err := ours.WriteToUDPAddrPort(make([]byte, size), to)
		require.Equal(t, want, err)
	}
	go func() { _ = ours.Close() }()
	_, _, err := ours.ReadFromUDPAddrPort(make([]byte, 1))
	require.ErrorIs(t, err, net.ErrClosed)
	_, err = ours.WriteToUDPAddrPort([]byte("late"), self)
	require.ErrorIs(t, err, net.ErrClosed)
}
