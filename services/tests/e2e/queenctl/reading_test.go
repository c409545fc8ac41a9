package queenctl_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// threeMessages returns a new queue with three messages in one partition.
func threeMessages(t *testing.T, c *ctl) string {
	t.Helper()
	queue := unique("reading")
	c.run(t, "1\n9007199254740993\n3\n", "push", queue, "--partition", "ann").exits(t, 0)
	return queue
}

func TestPopExtendAndAck(t *testing.T) {
	t.Parallel()
	c := shared(t)
	queue := threeMessages(t, c)

	popped := c.ok(t, "pop", queue, "--cg", "g", "-n", "3")
	require.Len(t, popped.lines(), 3)
	require.Contains(t, popped.lines()[1], `"data":9007199254740993`)
	_, rest, _ := strings.Cut(popped.stdout, `"leaseId":"`)
	lease, _, _ := strings.Cut(rest, `"`)
	c.ok(t, "lease", "extend", lease, "--seconds", "300")

	c.run(t, popped.stdout, "ack", "--batch", "-").exits(t, 0)
	c.run(t, popped.stdout, "ack", "--batch", "-").exits(t, 1, "lease")
	c.run(t, "", "pop", queue, "--cg", "g", "--wait=false").exits(t, 4)
	c.run(t, "", "pop", queue, "--token", "wrong").exits(t, 3)
}

func TestOnlyTailWithAGroupConsumes(t *testing.T) {
	t.Parallel()
	c := shared(t)
	queue := threeMessages(t, c)

	require.Len(t, c.ok(t, "peek", queue, "-o", "ndjson").lines(), 3)
	require.Len(t, c.ok(t, "tail", queue, "--no-group", "--from", "beginning", "-n", "3").lines(), 3)
	require.NotContains(t, c.ok(t, "cg", "list").stdout, queue)

	require.Len(t, c.ok(t, "tail", queue, "--cg", "g", "--from", "beginning", "-f", "-n", "2").lines(), 2)
	second := c.ok(t, "tail", queue, "--cg", "g", "--from", "beginning", "-f", "-n", "1", "--yes")
	require.Contains(t, second.stdout, `"data":3`)
	require.Contains(t, second.stderr, "continues where it was")
}

func TestImportReadsWhatExportWrote(t *testing.T) {
	t.Parallel()
	c, target := shared(t), unique("copy")
	exported := c.ok(t, "export", threeMessages(t, c)).stdout

	require.Contains(t, c.run(t, exported, "import", target).exits(t, 0).stdout, "queued=3")
	require.Contains(t, c.run(t, exported, "import", target).exits(t, 0).stdout, "duplicate=3")
	copied := c.ok(t, "export", target).lines()
	require.Len(t, copied, 3)
	require.Contains(t, copied[1], `"partition":"ann"`)
	require.Contains(t, copied[1], `"data":9007199254740993`)
}

func TestEphemeralCommands(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("ephemeral")

	c.ok(t, "ephemeral", "configure", queue, "--max-length", "100")
	c.ok(t, "eph", "push", queue, "--data", `{"hello":"world"}`)
	require.Contains(t, c.ok(t, "ephemeral", "queues").stdout, queue)
	id := strings.TrimSpace(c.ok(t, "ephemeral", "pop", queue, "--group", "g", "-o", "jsonpath=.id").stdout)
	c.ok(t, "ephemeral", "ack", queue, "--group", "g", id)
	c.run(t, "", "ephemeral", "pop", queue, "--group", "g").exits(t, 4)

	c.run(t, "", "ephemeral", "reset", queue).exits(t, 1, "--yes")
	c.ok(t, "ephemeral", "reset", queue, "--yes")
	var waiting sync.WaitGroup
	t.Cleanup(waiting.Wait)
	waiting.Go(func() {
		_, _ = c.Call(t.Context(), http.MethodGet, "/api/v1/ephemeral/pop?group=late&wait=true&timeout=300000&queue="+queue, nil)
	})
	harness.Eventually(t, time.Minute, "the pop waits", func() bool { return strings.Contains(c.ok(t, "ephemeral", "depth", queue).stdout, "late") })
	c.run(t, "", "ephemeral", "delete", queue, "--yes").exits(t, 0, `group "late" is still polling`)
	c.run(t, "", "ephemeral", "delete", queue, "--yes").exits(t, 1, "does not exist")
}
