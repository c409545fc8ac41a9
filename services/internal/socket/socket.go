// Package socket reads and writes TCP and UDP sockets without waking the Go runtime's monitor
// thread (sysmon).
//
// Package net reports every read and write to the scheduler as a system call that may block. In an
// idle process this wakes the monitor, which then polls every 20 microseconds and takes the
// processor away from any goroutine whose write lasts longer. That costs a broker with bursty
// traffic about a tenth of its CPU and gains nothing, because the sockets are non-blocking. This
// package therefore makes small transfers with raw system calls. Waiting, deadlines and closing are
// still handled by package net.
//
// A sleeping monitor preempts no goroutine until the next timer is due. Large transfers, which come
// with long computations, therefore still go through package net.
package socket

import (
	"net"
	"net/netip"
)

// Direct wraps conn to use raw system calls. It returns conn unchanged unless it is a TCP
// connection on Linux. It also does so under the race detector, which cannot see raw system calls.
func Direct(conn net.Conn) net.Conn {
	if tcp, ok := conn.(*net.TCPConn); ok {
		return direct(tcp)
	}
	return conn
}

// Announce declares that at least size bytes are about to be written to a connection from Direct.
// If the next write is shorter, the kernel holds it until the following write, so that the peer
// wakes only once. If no write follows, the kernel sends the data after about 200 ms.
func Announce(conn net.Conn, size int) {
	if c, ok := conn.(interface{ announce(size int) }); ok {
		c.announce(size)
	}
}

// Packets is the subset of net.UDPConn's methods that DirectPackets provides.
type Packets interface {
	ReadFromUDPAddrPort(p []byte) (n int, from netip.AddrPort, err error)
	WriteToUDPAddrPort(p []byte, to netip.AddrPort) (n int, err error)
	Close() error
}

// DirectPackets is like Direct for an unconnected UDP socket. The zone of a sender's address is the
// interface index, not its name.
func DirectPackets(conn *net.UDPConn) Packets { return directPackets(conn) }
