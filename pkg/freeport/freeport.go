// Package freeport reserves ports of the loopback address for servers that are started
// later, by tests, benchmarks and the local stack.
//
// Listening on port 0 and closing again reserves nothing: the system gives that port to
// the next outgoing connection, or to the next one who asks. So ports are taken from below
// those that systems hand out, and each has a twin, a UDP port that stays bound until the
// process ends. Whoever holds the twin has the port, among all processes of the machine,
// also while its server is away.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
)

// The ports, and behind them as many twins: above the well-known services, below the node
// ports of Kubernetes (30000) and the ephemeral ports of Linux (32768) and macOS (49152).
const (
	first = 12_000
	count = 9_000
)

// Reserve answers a port that is free for TCP and UDP, and that no other call answers
// while this process lives.
func Reserve() (int, error) {
	start := rand.IntN(count)
	for i := range count {
		port := first + (start+i)%count
		// The twin first: a look at somebody else's port could get in the way of its server.
		switch err := bind(syscall.SOCK_DGRAM, port+count, true); {
		case errors.Is(err, syscall.EADDRINUSE):
		case err != nil:
			return 0, fmt.Errorf("reserve a port: %w", err)
		case Try(port) == nil && bind(syscall.SOCK_DGRAM, port, false) == nil:
			return port, nil
		}
	}
	return 0, fmt.Errorf("reserve a port: all from %d to %d are taken", first, first+count-1)
}

// Address is a port with the loopback address before it.
func Address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Try tells why a TCP server could not bind a port now: syscall.EADDRINUSE where it is taken.
// Unlike a listener that is closed again, it leaves the port free at once.
func Try(port int) error { return bind(syscall.SOCK_STREAM, port, false) }

// bind binds a port, for good or for a moment. It takes a bare descriptor, as the collector
// would close a connection that nobody refers to. No child is started meanwhile: from its
// fork to its exec it would have a copy of the socket, and keep the port bound.
func bind(kind, port int, keep bool) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, kind, 0)
	if err != nil {
		return err
	}
	syscall.CloseOnExec(fd)
	if kind == syscall.SOCK_STREAM { // as servers do: connections that linger are no obstacle
		err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	if err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port})
	}
	if err == nil && keep {
		return nil
	}
	return errors.Join(err, syscall.Close(fd))
}

// Test is what For needs of a test.
type Test interface {
	Helper()
	Fatal(args ...any)
}

// For is Reserve for a test, which it ends when there is no port.
func For(t Test) int {
	t.Helper()
	port, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return port
}
