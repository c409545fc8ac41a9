package hints

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/queenmq/queen/services/internal/socket"
)

const (
	// largestPacket is the UDP maximum, so that an oversized packet is rejected instead of
	// truncated.
	largestPacket = 64 << 10
	// receiveBuffer is the requested socket buffer size, which absorbs bursts from many peers.
	receiveBuffer = 2 << 20
	// afterFailure is the pause after a failed accept or read, typically caused by a lack of
	// descriptors or memory.
	afterFailure = 50 * time.Millisecond
)

// transport carries memberlist's packets and streams. The default transport is designed for a few
// packets a second: it allocates 64 KiB for each and wakes the runtime's monitor thread (see
// package socket). At hundreds of packets a second, that costs a significant share of a broker's
// CPU.
type transport struct {
	tcp     *net.TCPListener
	udp     socket.Packets
	packets chan *memberlist.Packet
	streams chan net.Conn
	calls   *callListener
	closing context.Context // ends with Shutdown
	cancel  context.CancelFunc
	close   sync.Once
	loops   sync.WaitGroup
}

// listen binds a port for TCP and UDP.
func listen(ip net.IP, port int) (*transport, error) {
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: port})
	if err != nil {
		return nil, err
	}
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: ip, Port: port})
	if err != nil {
		return nil, errors.Join(err, tcp.Close())
	}
	_ = udp.SetReadBuffer(receiveBuffer) // best effort: a smaller buffer only drops more hints
	t := &transport{
		tcp: tcp, udp: socket.DirectPackets(udp),
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
		calls: &callListener{addr: tcp.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})},
	}
	t.closing, t.cancel = context.WithCancel(context.Background())
	t.loops.Go(t.accept)
	t.loops.Go(t.receive)
	return t, nil
}

func (t *transport) accept() {
	for {
		conn, err := t.tcp.Accept()
		if err != nil {
			if !t.pause() {
				return
			}
			continue
		}
		t.loops.Go(func() { t.route(conn) })
	}
}

func (t *transport) receive() {
	buf := make([]byte, largestPacket)
	for {
		n, from, err := t.udp.ReadFromUDPAddrPort(buf)
		if err != nil && !t.pause() {
			return
		}
		if n == 0 { // memberlist reads the first byte without a length check
			continue
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: slices.Clone(buf[:n]), From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}:
		case <-t.closing.Done():
		}
	}
}

// pause waits after a failure, and reports whether the transport is still open.
func (t *transport) pause() bool {
	select {
	case <-t.closing.Done():
		return false
	case <-time.After(afterFailure):
		return true
	}
}

// FinalAdvertiseAddr implements memberlist.Transport. The pool always sets an address.
func (*transport) FinalAdvertiseAddr(host string, port int) (net.IP, int, error) {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return nil, 0, fmt.Errorf("parse the advertised address: %w", err)
	}
	return ip.Unmap().AsSlice(), port, nil
}

// WriteTo implements memberlist.Transport. Member addresses are always IP addresses, never host
// names.
func (t *transport) WriteTo(packet []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err == nil {
		_, err = t.udp.WriteToUDPAddrPort(packet, to)
	}
	return time.Now(), err
}

// PacketCh implements memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// DialTimeout implements memberlist.Transport.
func (*transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", addr, timeout) //nolint:noctx // memberlist passes no context
}

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport.
func (t *transport) Shutdown() (err error) {
	t.close.Do(func() {
		t.cancel()
		err = errors.Join(t.tcp.Close(), t.udp.Close())
		t.loops.Wait()
	})
	return err
}
