package socket_test

import (
	"crypto/rand"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/nettest"

	"github.com/queenmq/queen/services/internal/socket"
)

// largest is the largest direct transfer.
const largest = 1 << 20

// pair connects a direct connection to a plain one.
func pair(t *testing.T) (ours net.Conn, theirs *net.TCPConn) {
	t.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer func() { _ = ln.Close() }()
	ours, err = new(net.Dialer).DialContext(t.Context(), "tcp", ln.Addr().String())
	require.NoError(t, err)
	theirs, err = ln.AcceptTCP()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = ours.Close(), theirs.Close() })
	return socket.Direct(ours), theirs
}

func TestDirectPassesNetConnSuite(t *testing.T) {
	t.Parallel()
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		ours, theirs := pair(t)
		return ours, socket.Direct(theirs), func() { _, _ = ours.Close(), theirs.Close() }, nil
	})
}

func TestTransfersOfEverySizeArriveWhole(t *testing.T) {
	t.Parallel()
	for _, size := range []int{0, 1, largest, largest + 1} {
		ours, theirs := pair(t)
		require.NoError(t, theirs.SetWriteBuffer(64<<10)) // so that a write has to wait
		sent, got := make([]byte, size), make([]byte, size)
		_, _ = rand.Read(sent) // never fails
		go func() {
			n, err := socket.Direct(theirs).Write(sent)
			assert.NoError(t, err)
			assert.Equal(t, size, n)
			_ = theirs.Close()
		}()
		_, err := io.ReadFull(ours, got)
		require.NoError(t, err)
		require.Equal(t, sent, got)
		_, err = ours.Read(make([]byte, 1))
		require.Equal(t, io.EOF, err)
	}
}

func TestErrorsMatchPackageNet(t *testing.T) {
	t.Parallel()
	ours, theirs := pair(t)
	fails := func(op string, move func([]byte) (int, error), cause error) {
		t.Helper()
		n, err := move(make([]byte, 1))
		require.Zero(t, n)
		require.ErrorIs(t, err, cause)
		var failed *net.OpError
		require.ErrorAs(t, err, &failed)
		require.Equal(t, op, failed.Op)
		require.Equal(t, ours.RemoteAddr(), failed.Addr)
	}
	require.NoError(t, ours.SetDeadline(time.Unix(1, 0)))
	fails("read", ours.Read, os.ErrDeadlineExceeded)
	fails("write", ours.Write, os.ErrDeadlineExceeded)
	require.NoError(t, ours.SetDeadline(time.Time{}))
	require.NoError(t, theirs.SetLinger(0))
	require.NoError(t, theirs.Close())
	fails("read", ours.Read, syscall.ECONNRESET)
	fails("write", ours.Write, syscall.EPIPE)
	require.NoError(t, ours.Close())
	fails("read", ours.Read, net.ErrClosed)
}

func TestDirectReturnsOtherConnectionsUnchanged(t *testing.T) {
	t.Parallel()
	pipe, _ := net.Pipe()
	require.Same(t, pipe, socket.Direct(pipe))
	require.Nil(t, socket.Direct(nil), "a failed dial returns nil")
}

func TestAnnouncedDataArrivesEvenIfIncomplete(t *testing.T) {
	t.Parallel()
	ours, theirs := pair(t)
	require.NoError(t, theirs.SetReadDeadline(time.Now().Add(10*time.Second)))
	for _, writes := range [][]string{{"head", "body"}, {"headbody"}, {"head"}} {
		socket.Announce(ours, len("headbody"))
		for _, text := range writes {
			_, err := io.WriteString(ours, text)
			require.NoError(t, err)
		}
		want := strings.Join(writes, "")
		got := make([]byte, len(want))
		_, err := io.ReadFull(theirs, got)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
}
