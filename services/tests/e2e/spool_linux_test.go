package e2e_test

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A limit on the size of the broker's files makes a write fail halfway, as a full disk does.
func TestSpoolOnAFullDisk(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{})
	b, c := s.Broker, s.Client
	holdPushes(t, c, true)
	pushBuffered(t, c, "q", "p", 0, 3)
	file := spoolFiles(t, dir)[0]
	before, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, unix.Prlimit(b.PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 4096, Max: 4096}, nil))

	items := []harness.Item{{Queue: "q", Partition: "p", Payload: 99}, {Queue: "q", Partition: "p", Payload: strings.Repeat("x", 8192)}}
	for range 2 { // in the open file, and in a new one
		a := b.Post(t, "/api/v1/push", mustJSON(t, map[string]any{"items": items}))
		require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
		require.NotEmpty(t, a.Header.Get("Retry-After"))
		require.Equal(t, "the spool cannot be written: file too large", a.Objects(t)[0]["error"])
	}
	after, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, before, after)
	require.Equal(t, []string{file}, spoolFiles(t, dir))

	pushBuffered(t, c, "q", "p", 3, 6)
	holdPushes(t, c, false)
	awaitDrained(t, c, dir)
	require.Equal(t, numbers(0, 6), payloadsOf(t, b, "q", "p"))
}
