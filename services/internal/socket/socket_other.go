//go:build !linux || race

package socket

import "net"

func direct(tcp *net.TCPConn) net.Conn { return tcp }

func directPackets(udp *net.UDPConn) Packets { return udp }
