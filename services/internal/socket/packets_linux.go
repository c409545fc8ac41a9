//go:build !race

package socket

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

type packets struct {
	*net.UDPConn
	raw syscall.RawConn
	six bool // an IPv6 socket, which can reach IPv4 only through mapped addresses
}

func directPackets(udp *net.UDPConn) Packets {
	raw, err := udp.SyscallConn()
	local, ok := udp.LocalAddr().(*net.UDPAddr)
	if err != nil || !ok {
		return udp
	}
	return &packets{UDPConn: udp, raw: raw, six: local.IP.To4() == nil}
}

// ReadFromUDPAddrPort implements Packets.
func (c *packets) ReadFromUDPAddrPort(p []byte) (int, netip.AddrPort, error) {
	var (
		from  sockaddr
		n     uintptr
		errno syscall.Errno
	)
	err := c.raw.Read(func(fd uintptr) (over bool) {
		size := uint32(len(from))
		n, _, errno = syscall.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, //nolint:gosec // as package syscall does
			uintptr(unsafe.Pointer(&from)), uintptr(unsafe.Pointer(&size))) //nolint:gosec // the same
		return errno != syscall.EAGAIN
	})
	if err == nil && errno != 0 {
		err = os.NewSyscallError("recvfrom", errno)
	}
	if err != nil {
		return 0, netip.AddrPort{}, err
	}
	return int(n), from.addrPort(), nil
}

// WriteToUDPAddrPort implements Packets. It falls back to package net for the rare cases: a zone,
// an address of the wrong family, a full buffer or any other error.
func (c *packets) WriteToUDPAddrPort(p []byte, to netip.AddrPort) (int, error) {
	addr, ok := sockaddrOf(to, c.six)
	sent := false
	if ok {
		_ = c.raw.Write(func(fd uintptr) (over bool) {
			_, _, errno := syscall.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, //nolint:gosec // as package syscall does
				uintptr(unsafe.Pointer(&addr)), uintptr(len(addr))) //nolint:gosec // the same
			sent = errno == 0
			return true
		})
	}
	if !sent {
		return c.UDPConn.WriteToUDPAddrPort(p, to)
	}
	return len(p), nil
}

// sockaddr is a sockaddr_in or a sockaddr_in6, as ip(7) and ipv6(7) lay them out.
type sockaddr [unix.SizeofSockaddrInet6]byte

// Field offsets in a sockaddr. The family comes first.
const (
	portAt  = 2
	addr4At = 4
	addr6At = 8
	scopeAt = 24
)

func sockaddrOf(to netip.AddrPort, six bool) (s sockaddr, ok bool) {
	ip := to.Addr().Unmap()
	switch {
	case !ip.IsValid() || ip.Zone() != "" || !six && !ip.Is4():
		return s, false
	case six:
		binary.NativeEndian.PutUint16(s[:], unix.AF_INET6)
		*(*[net.IPv6len]byte)(s[addr6At:]) = ip.As16()
	default:
		binary.NativeEndian.PutUint16(s[:], unix.AF_INET)
		*(*[net.IPv4len]byte)(s[addr4At:]) = ip.As4()
	}
	binary.BigEndian.PutUint16(s[portAt:], to.Port())
	return s, true
}

func (s *sockaddr) addrPort() netip.AddrPort {
	port := binary.BigEndian.Uint16(s[portAt:])
	if binary.NativeEndian.Uint16(s[:]) == unix.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4([net.IPv4len]byte(s[addr4At:])), port)
	}
	ip := netip.AddrFrom16([net.IPv6len]byte(s[addr6At:]))
	if scope := binary.NativeEndian.Uint32(s[scopeAt:]); scope != 0 {
		ip = ip.WithZone(strconv.FormatUint(uint64(scope), 10))
	}
	return netip.AddrPortFrom(ip, port)
}
