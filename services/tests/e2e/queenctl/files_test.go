package queenctl_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPushKeepsOrQuestionsWhatAFileSays(t *testing.T) {
	t.Parallel()
	c := shared(t)
	const wrapper = `{"queue":"q","partition":"a","transactionId":"t","offset":0,"data":1}`
	for _, f := range []struct{ name, text, warning, stored string }{
		{"empty-rows.csv", "a,b\n,\n1,2\n\n , \n", "not pushed: 2, the first on line 2", `{"a":"1","b":"2"}`},
		{"export.jsonl", wrapper, "queenctl import", wrapper},
		{"event.jsonl", `{"type":"paid","transactionId":"t","data":1}`, "", `{"type":"paid","transactionId":"t","data":1}`},
	} {
		queue := unique("file")
		r := c.ok(t, "push", queue, "-f", c.file(t, f.name, f.text)).exits(t, 0, f.warning)
		require.Equal(t, f.warning == "", r.stderr == "", r)
		require.Equal(t, f.stored, strings.Join(pushed(t, c, queue, "Default").Payloads(), " "))
	}
	c.run(t, "a,b\n1,2\n,\n", "ephemeral", "push", unique("file")).exits(t, 0, "not pushed: 1")
	for _, key := range []string{"c ", " c", "c\u00a0", "\u200bc"} {
		c.run(t, "k,v\nc,1\n"+key+",2\n", "push", "q", "--partition-key=k", "--dry-run").exits(t, 0, "line 3", `another partition than "c"`)
	}
}

func TestAnotherInputIsAnotherRun(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("runs")
	push := func(name, text string, code int) string {
		if name != "-" {
			c.file(t, name, text)
		}
		return c.run(t, text, "push", queue, "-f", name, "--batch=1").exits(t, code).stdout
	}
	for _, name := range []string{"monday", "-"} {
		push(name, "1\n2\nx\n", 1)
		require.Equal(t, "queued=3 duplicate=0 failed=0\n", push("tuesday", "1\n2\n3\n", 0))
		require.Equal(t, "queued=3 duplicate=0 failed=0\n", push(name, "1\n5\n3\n", 0), "other records")
		require.Equal(t, "queued=1 duplicate=0 failed=0\n", push(name, "1\n", 0), "fewer records")
		require.Equal(t, "queued=1 duplicate=2 failed=0\n", push(name, "1\n2\n3\n", 0), "the correction")
	}
}

// repeatedIDs returns the export of a partition p with the payloads 0 to 5, several of which share an id.
func repeatedIDs(t *testing.T, c *ctl) string {
	t.Helper()
	queue, long := unique("source"), strings.Repeat("é", 512)
	var lines strings.Builder
	for i, id := range []string{"t", "t", "t#1", "t", long, long} {
		fmt.Fprintf(&lines, `{"partition":"p","transactionId":%q,"data":%d}`+"\n", id, i)
	}
	c.ok(t, "queue", "configure", queue, "--dedup-window=0")
	require.Equal(t, "queued=6 duplicate=0 failed=0\n", c.run(t, lines.String(), "import", queue).exits(t, 0).stdout)
	return c.ok(t, "export", queue).stdout
}

func TestImportLosesNoMessageWithARepeatedID(t *testing.T) {
	t.Parallel()
	c := shared(t)
	exported := repeatedIDs(t, c)
	broken := strings.Replace(exported, `"data":3`, `"data":x`, 1)
	for window, fourthID := range map[string]string{"0": "t", "1h": "t#3"} {
		for _, flag := range []string{"", "--batch=1", "--batch=2", "--start-line=4"} {
			queue := unique("copy")
			c.ok(t, "queue", "configure", queue, "--dedup-window", window)
			if flag != "" {
				c.run(t, broken, "import", queue).exits(t, 1, "line 4")
				c.run(t, broken, "import", queue).exits(t, 1, "--start-line 4")
			}
			c.run(t, exported, strings.Fields("import "+queue+" "+flag)...).exits(t, 0)
			got := pushed(t, c, queue, "p")
			require.Equal(t, strings.Fields("0 1 2 3 4 5"), got.Payloads(), "%s %s", window, flag)
			require.Equal(t, fourthID, got.Messages[3].TransactionID)
		}
	}
	queue := unique("new")
	require.Equal(t, "queued=6 duplicate=6 failed=0\n", c.run(t, exported+exported, "import", queue).exits(t, 0, "ID#OFFSET").stdout)
	require.Equal(t, "queued=0 duplicate=6 failed=0\n", c.run(t, exported, "import", queue).exits(t, 0).stdout)
}

func TestAKilledImportGoesOnWithoutADedupWindow(t *testing.T) {
	t.Parallel()
	c := shared(t)
	file := c.file(t, "export.jsonl", repeatedIDs(t, c))
	for _, purge := range []bool{false, true} {
		queue, started := unique("copy"), make(chan *os.Process, 1)
		c.ok(t, "queue", "configure", queue, "--dedup-window=0")
		var requests atomic.Int64
		server := c.proxy(t, "/api/v1/push", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
			if requests.Add(1) == 3 {
				assert.NoError(t, (<-started).Kill())
				return
			}
			broker.ServeHTTP(w, r)
		})
		args := []string{"import", queue, "-f", file, "--batch=2", "--server", server}
		p := c.start(t, nil, args...)
		started <- p.cmd.Process
		p.wait(t)
		if purge {
			c.ok(t, "purge", queue, "--yes")
		}
		c.run(t, "", args...).exits(t, 0, "an earlier run")
		require.Equal(t, strings.Fields("0 1 2 3 4 5"), pushed(t, c, queue, "p").Payloads())
	}
}

func TestApplyReadsTheFormerFlagOfTheRetryDelay(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	for config, want := range map[string]string{"retryDelay: 1000, retryDelayActive: true": "1000\n", "retryDelay: 1000, retryDelayActive: false": "0\n"} {
		c.run(t, "{name: q, config: {"+config+"}}", "apply", "-f", "-").exits(t, 0)
		require.Equal(t, want, c.ok(t, "queue", "describe", "q", "-o", "jsonpath=.options.retryDelay").stdout, config)
	}
}

func TestApplyReadsWhatExportAndDescribeWrite(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	require.Empty(t, c.run(t, "", "queue", "export").exits(t, 4).stdout)
	c.PushTogether(t, "shop.pushed", "p", 1)
	c.run(t, `
- {name: "null", namespace: "010", task: "a: #b", config: {retryDelay: 1000, retryBackoff: 1.1, leaseTime: 0, priority: -2}}
- {name: "a.b 名", config: {retryDelay: 5, retryDelayActive: false, maxSize: 2147483647, maxSizeActive: false}}
- {name: kept, config: {retentionSeconds: 9, dedupWindowSeconds: 0, onExhausted: halt, deadLetterQueue: false}}`, "apply", "-f", "-").exits(t, 0)
	written := c.ok(t, "queue", "export").stdout
	require.Contains(t, written, "---\nkind: Queue\nname: kept\n")
	require.Contains(t, written, "\n  deadLetterQueue: false\n")

	fromYAML, fromJSON, described := newTenant(t), newTenant(t), newTenant(t)
	fromYAML.run(t, written, "apply", "-f", "-").exits(t, 0)
	fromJSON.run(t, c.ok(t, "queue", "export", "-o", "json").stdout, "apply", "-f", "-").exits(t, 0)
	for _, name := range []string{"shop.pushed", "null", "a.b 名", "kept"} {
		described.run(t, c.ok(t, "queue", "describe", name, "-o", "yaml").stdout, "apply", "-f", "-").exits(t, 0)
		require.Equal(t, c.ok(t, "queue", "describe", name).object(t)["options"], fromYAML.ok(t, "queue", "describe", name).object(t)["options"])
	}
	for _, copied := range []*ctl{fromYAML, fromJSON, described} {
		require.Equal(t, written, copied.ok(t, "queue", "export").stdout)
	}
	require.Equal(t, c.ok(t, "queue", "export", "null").stdout, c.ok(t, "queue", "export", "--namespace=010").stdout)
	require.Empty(t, c.run(t, "", "queue", "export", "kept", "typo").exits(t, 1, `"typo"`).stdout)
}
