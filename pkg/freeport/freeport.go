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
	"context"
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
func Reserve(ctx context.Context) (int, error) {
	start := rand.IntN(count)
	for i := range count {
		port := first + (start+i)%count
		// The twin first: a look at somebody else's port could get in the way of its server.
		switch err := hold(port + count); {
		case errors.Is(err, syscall.EADDRINUSE):
		case err != nil:
			return 0, fmt.Errorf("reserve a port: %w", err)
		case isFree(ctx, port):
			return port, nil
		}
	}
	return 0, fmt.Errorf("reserve a port: all from %d to %d are taken", first, first+count-1)
}

// Address is a port with the loopback address before it.
func Address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// hold binds a UDP port for good. It takes a bare descriptor, as the collector would close
// a connection that nobody refers to.
func hold(port int) error {
	syscall.ForkLock.RLock() // no child inherits it
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	syscall.CloseOnExec(fd)
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}); err != nil {
		return errors.Join(err, syscall.Close(fd))
	}
	return nil
}

func isFree(ctx context.Context, port int) bool {
	var lc net.ListenConfig
	stream, err := lc.Listen(ctx, "tcp", Address(port))
	if err != nil {
		return false
	}
	defer func() { _ = stream.Close() }()
	packets, err := lc.ListenPacket(ctx, "udp", Address(port))
	return err == nil && packets.Close() == nil
}

// Test is what For needs of a test.
type Test interface {
	Helper()
	Context() context.Context
	Fatal(args ...any)
}

// For is Reserve for a test, which it ends when there is no port.
func For(t Test) int {
	t.Helper()
	port, err := Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return port
}
