// Package socket reads and writes TCP and UDP sockets without waking the monitor thread of
// the Go runtime.
//
// Package net tells the scheduler of every read and write as of a call that may block. In
// a process that was idle this wakes the monitor, which then looks every 20 microseconds
// and takes the processor away from whoever writes for longer than that. A broker that
// answers in bursts pays a tenth of its time for it, and in vain: sockets of package net
// never block. So small transfers are made directly. Waiting, deadlines and closing stay
// with package net.
//
// A monitor that sleeps preempts nobody until the next timer of the process is due. Large
// transfers, which long work follows or precedes, therefore take the usual way.
package socket

import (
	"net"
	"net/netip"
)

// Direct returns a connection that behaves as conn does. It is conn itself unless that is
// one of TCP on Linux; also under the race detector, which would not see direct transfers.
func Direct(conn net.Conn) net.Conn {
	if tcp, ok := conn.(*net.TCPConn); ok {
		return direct(tcp)
	}
	return conn
}

// Announce tells a connection of Direct that at least size bytes are about to be written.
// If the next write is shorter it travels with the one after it, and the peer is woken
// once. Should that one not come, the kernel sends what it has after about 200 ms.
func Announce(conn net.Conn, size int) {
	if c, ok := conn.(interface{ announce(size int) }); ok {
		c.announce(size)
	}
}

// Packets is a UDP socket: the methods of net.UDPConn of the same names.
type Packets interface {
	ReadFromUDPAddrPort(p []byte) (n int, from netip.AddrPort, err error)
	WriteToUDPAddrPort(p []byte, to netip.AddrPort) (n int, err error)
	Close() error
}

// DirectPackets is Direct for a UDP socket that is not connected. The zone of a sender's
// address is the index of its interface, not the name.
func DirectPackets(conn *net.UDPConn) Packets { return directPackets(conn) }
