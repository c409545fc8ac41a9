// Package freeport reserves loopback ports for servers that tests, benchmarks and the local stack
// start later.
//
// Listening on port 0 and closing the listener reserves nothing, because the kernel can reuse the
// port for the next connection or listener. This package picks ports below the ephemeral range
// instead. Each has a companion UDP port that stays bound until the process exits. The companion
// acts as a machine-wide lock on the port, even while its server is down.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
)

// The range of ports, which is followed by an equal range of companion ports. Both are above the
// well-known services, and below the Kubernetes node ports (30000) and the ephemeral ports of Linux
// (32768) and macOS (49152).
const (
	first = 12_000
	count = 9_000
)

// Reserve returns a port that is free for TCP and UDP. No other call in any process returns the
// same port until this process exits.
func Reserve() (int, error) {
	start := rand.IntN(count)
	for i := range count {
		port := first + (start+i)%count
		// Bind the companion first. Probing a port that another process has reserved could make its
		// server fail to bind.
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

// Address returns the loopback address with the given port.
func Address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Try returns the error that a TCP server would get when binding the port, such as
// syscall.EADDRINUSE. Unlike opening and closing a listener, it leaves the port free immediately.
func Try(port int) error { return bind(syscall.SOCK_STREAM, port, false) }

// bind binds a port, and releases it again unless keep is set. It uses a raw descriptor, because
// the garbage collector would close an unreferenced net.Conn. It holds ForkLock, because a child
// would keep a copy of the socket, and thus the port, between fork and exec.
func bind(kind, port int, keep bool) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, kind, 0)
	if err != nil {
		return err
	}
	syscall.CloseOnExec(fd)
	if kind == syscall.SOCK_STREAM { // like a real server, ignore connections in TIME_WAIT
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

// Test is the part of testing.TB that For uses.
type Test interface {
	Helper()
	Fatal(args ...any)
}

// For reserves a port, and fails the test if none is free.
func For(t Test) int {
	t.Helper()
	port, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return port
}
