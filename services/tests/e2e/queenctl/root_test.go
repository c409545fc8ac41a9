package queenctl_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// mockServer returns the URL of a server that runs until the test ends.
func mockServer(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// closedServer returns the URL of a server that closes every connection without a response.
func closedServer(t *testing.T) string {
	t.Helper()
	return mockServer(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
}

func TestWrongUseExitsWith1(t *testing.T) {
	t.Parallel()
	c := shared(t)
	for args, want := range map[string]string{
		"pingg":                       "did you mean ping",
		"config veiw":                 "did you mean view",
		"completion csh":              `unknown command "csh"`,
		"help config nothing":         `unknown command "nothing"`,
		"--nothing":                   "unknown flag: --nothing",
		"config --nothing":            "unknown flag: --nothing",
		"ping --nothing":              "queenctl ping --help",
		"purge q --dryrun":            "did you mean --dry-run?",
		"purge q --partiton=p":        "did you mean --partition?",
		"ping --sever x":              "did you mean --server?",
		"pause q --consumer-group g":  "did you mean --group?",
		"pause q -cg g":               "did you mean --cg?",
		"peek --queue q":              "QUEUE is an argument here",
		"dlq redrive --yes":           "the queue is required",
		"dlq list a --queue b":        "keep one of the two",
		"ping -o xml":                 "use table, wide, json",
		"ping -o jsonpath=.nothing":   "matches nothing",
		"ping --color --no-color":     "exclude each other",
		"ping --server ftp://nothing": "http://host:port",
		"traces by-name":              "usage: queenctl traces by-name NAME",
	} {
		r := c.run(t, "", strings.Fields(args)...).exits(t, 1, want)
		require.True(t, strings.HasPrefix(r.stderr, "queenctl: "), r)
		require.Empty(t, r.stdout, r)
	}
}

func TestHelpAndVersion(t *testing.T) {
	t.Parallel()
	c := shared(t)
	for _, args := range []string{"", "--help", "config", "help config view", "config view -h"} {
		require.Contains(t, c.ok(t, strings.Fields(args)...).stdout, "Examples:\n  queenctl ", args)
	}
	version := c.ok(t, "version", "--short").lines()[0]
	require.Regexp(t, `^(devel|v?\d+\.\d+\.\d+\S*)$`, version)
	require.Equal(t, version, c.ok(t, "version", "-o", "json").object(t)["version"])
	require.Contains(t, c.ok(t, "version").stdout, "queenctl "+version+" (go")
	require.Equal(t, "queenctl "+version+"\n", c.ok(t, "--version").stdout)
}

func TestTheStatusOfAResponseDecidesTheExitCode(t *testing.T) {
	t.Parallel()
	c := shared(t)
	for status, code := range map[int]int{302: 1, 400: 1, 401: 3, 403: 3, 404: 1, 409: 1, 429: 2, 500: 2} {
		server := mockServer(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = w.Write([]byte(`{"error":"no\u001b[2J\u009b\u202e"}`))
		})
		c.run(t, "", "status", "--server", server).exits(t, code, `no\x1b[2J\u009b\u202e`)
	}
}

func TestTerminalsGetTablesAndColors(t *testing.T) {
	t.Parallel()
	c := shared(t)
	const plain, colored = "Status:    healthy", "\x1b[32mhealthy"
	require.Contains(t, c.terminal(t, "ping", "--no-color").wait(t).stdout, plain)
	require.Contains(t, c.with("NO_COLOR=1").terminal(t, "ping").wait(t).stdout, plain)
	require.Contains(t, c.with("TERM=dumb").terminal(t, "ping").wait(t).stdout, plain)
	require.Contains(t, c.ok(t, "ping", "-o", "table", "--color").stdout, colored)
}

func TestTracePrintsCallsWithoutTheToken(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("traced")
	r := c.run(t, "", "push", queue, "--data", `{"n":1}`, "--trace").exits(t, 0, "> POST "+c.URL+"/api/v1/push {", `{"n":1}`, "< 201 Created in ")
	require.NotContains(t, r.stderr, c.token)
	require.NotContains(t, r.stderr, "…")

	r = c.run(t, "", "push", queue, "--data", `"`+strings.Repeat("x", 3000)+`"`, "--trace").exits(t, 0, "x… (3.")
	require.Less(t, len(r.stderr), 2300)
}

// complete returns the lines of a completion that is expected to have names. It tries again,
// because a completion gives up on a slow broker without an error.
func (c *ctl) complete(t *testing.T, args ...string) (lines []string) {
	t.Helper()
	harness.Eventually(t, time.Minute, "a completion has names", func() bool {
		lines = c.ok(t, append([]string{"__complete"}, args...)...).lines()
		return len(lines) > 1
	})
	return lines
}

func TestCompletion(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	for _, queue := range []string{"orders", "orders-eu", "reorders"} {
		c.PushQueued(t, harness.Item{Queue: queue, Payload: 1})
	}
	c.Pop(t, "orders", "consumerGroup=billing&subscriptionMode=all")

	require.Equal(t, []string{"orders", "orders-eu", ":4"}, c.complete(t, "status", "ord"))
	require.Equal(t, []string{"reorders", ":4"}, c.complete(t, "analytics", "queue-ops", "--queue", "r"))
	require.Equal(t, []string{"billing", ":4"}, c.complete(t, "replay", "orders", "--cg", ""))
	require.Equal(t, []string{":4"}, c.ok(t, "__complete", "status", "orders", "").lines())
	require.Equal(t, []string{":4"}, c.ok(t, "__complete", "status", "--token", "wrong", "").lines())
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		require.Contains(t, c.ok(t, "completion", shell).stdout, "__complete")
	}
}

func TestCtrlCEndsAWaitingCommand(t *testing.T) {
	t.Parallel()
	silent := mockServer(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	p := shared(t).start(t, nil, "status", "--server", silent, "--trace")
	p.await(t, "> GET")
	p.interrupt(t).exits(t, 130, "queenctl: read the overview: interrupted\n")
}

func TestAClosedPipeEndsACommandQuietly(t *testing.T) {
	t.Parallel()
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer writer.Close()
	require.NoError(t, reader.Close())

	var stderr strings.Builder
	cmd := shared(t).command(t, "status")
	cmd.Stdout, cmd.Stderr = writer, &stderr
	require.NoError(t, cmd.Run())
	require.Empty(t, stderr.String())
}

func TestABadRowCountSaysWhatIsAllowed(t *testing.T) {
	t.Parallel()
	c := shared(t)
	for _, flag := range []string{"--limit=-1", "--offset=ten"} {
		c.run(t, "", "queue", "list", flag).exits(t, 1, "a whole number, 0 or more")
		c.run(t, "", "dlq", "drain", "--queue=q", flag).exits(t, 1, "a whole number, 0 or more")
	}
}
