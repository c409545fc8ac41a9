package listener

import (
	"net"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// piped runs a test on a connection whose client does nothing.
func piped(t *testing.T, test func(t *testing.T, c *clientConn)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		test(t, &clientConn{Conn: ours})
		require.NoError(t, theirs.Close())
	})
}

// endsAfter returns how long a one-byte read or write blocks until its deadline.
func endsAfter(t *testing.T, move func([]byte) (int, error)) time.Duration {
	t.Helper()
	began := time.Now()
	_, err := move(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	return time.Since(began)
}

func TestNearDeadlinesAreExactAndFarOnesNeverEarly(t *testing.T) {
	piped(t, func(t *testing.T, c *clientConn) {
		for in, want := range map[time.Duration]time.Duration{-time.Hour: 0, farDeadline - 1: farDeadline - 1, farDeadline: farDeadline + deadlineSlack} {
			require.NoError(t, c.SetReadDeadline(time.Now().Add(in)))
			require.Equal(t, want, endsAfter(t, c.Read))
			require.NoError(t, c.SetWriteDeadline(time.Now().Add(in)))
			require.Equal(t, want, endsAfter(t, c.Write))
		}
	})
}

func TestDeadlineAppliesToARunningRead(t *testing.T) {
	piped(t, func(t *testing.T, c *clientConn) {
		require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
		time.AfterFunc(time.Second, func() { _ = c.SetReadDeadline(time.Time{}) })
		time.AfterFunc(time.Hour, func() { _ = c.SetReadDeadline(longAgo) })
		require.Equal(t, time.Hour, endsAfter(t, c.Read))
	})
}

func TestAClientIsUnwatchedForOneRequestOnly(t *testing.T) {
	piped(t, func(t *testing.T, c *clientConn) {
		require.NoError(t, c.SetDeadline(longAgo))
		Unwatch(new(http.Request).WithContext(withConn(t.Context(), c)))
		n, err := c.Read(make([]byte, 1))
		require.NoError(t, err)
		require.Zero(t, n)
		endsAfter(t, c.Read)
		Unwatch(new(http.Request).WithContext(withConn(t.Context(), c)))
		endsAfter(t, c.Write) // the response is written before any background read
		endsAfter(t, c.Read)
	})
}
