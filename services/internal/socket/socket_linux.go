//go:build !race

package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxDirect is the largest direct transfer, in bytes. The garbage collector cannot stop the world
// during one, which takes a few tenths of a millisecond at this size.
const maxDirect = 1 << 20

type conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

func direct(tcp *net.TCPConn) net.Conn {
	raw, err := tcp.SyscallConn()
	if err != nil {
		return tcp
	}
	c := &conn{TCPConn: tcp, raw: raw}
	c.in.step, c.out.step = c.in.read, c.out.write
	return c
}

// transfer holds the state of the read or write in progress.
type transfer struct {
	mu        sync.Mutex                   // protects rest, errno and announced; held for a whole transfer
	step      func(fd uintptr) (over bool) // bound once, to avoid allocating a closure per call
	rest      []byte
	errno     syscall.Errno
	announced int // size declared by Announce for the next write
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > maxDirect {
		return c.TCPConn.Read(p)
	}
	n, err := c.in.run(c.raw.Read, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, c.explain("read", err)
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	if len(p) == 0 || len(p) > maxDirect {
		c.announce(0)
		return c.TCPConn.Write(p)
	}
	n, err := c.out.run(c.raw.Write, p)
	return n, c.explain("write", err)
}

func (c *conn) announce(size int) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.announced = size
}

// explain converts an error to the form that package net uses. net/http checks the operation name
// to recognise a client that has disconnected.
func (c *conn) explain(op string, err error) error {
	if err == nil {
		return nil
	}
	if waiting, ok := errors.AsType[*net.OpError](err); ok {
		waiting.Op = op
		return waiting
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, err)}
}

// run makes the poller repeat step whenever the socket is ready, until step returns true.
func (t *transfer) run(poll func(step func(uintptr) bool) error, p []byte) (n int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rest, t.errno = p, 0
	if err = poll(t.step); err == nil && t.errno != 0 {
		err = t.errno
	}
	n, t.rest = len(p)-len(t.rest), nil
	return n, err
}

func (t *transfer) read(fd uintptr) (over bool) {
	t.call(unix.SYS_RECVFROM, fd, 0)
	return t.errno != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) (over bool) {
	flags := uintptr(unix.MSG_NOSIGNAL)
	if len(t.rest) < t.announced {
		flags |= unix.MSG_MORE
	}
	t.announced = 0
	for t.errno = 0; t.errno == 0 && len(t.rest) > 0; {
		t.call(unix.SYS_SENDTO, fd, flags)
	}
	return t.errno != syscall.EAGAIN
}

// call makes one non-blocking system call, retrying on EINTR.
func (t *transfer) call(trap, fd, flags uintptr) {
	var n uintptr
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		n, _, t.errno = syscall.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(&t.rest[0])), uintptr(len(t.rest)), flags, 0, 0) //nolint:gosec // as package syscall passes a buffer
	}
	if t.errno == 0 {
		t.rest = t.rest[n:]
	}
}
