package queenctl_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestPushDelaysMessages(t *testing.T) {
	t.Parallel()
	o := orders{ownBroker(t), t}
	harness.StartSweeper(t, o.broker.DB)
	o.sh("push q --data 1 --delay 1d", 0)
	o.sh("push q --data 2 --deliver-at 2100-01-01", 0)
	o.run(t, `{"data":3,"deliver_at":"2100-01-01T00:00:00Z"}`+"\n"+`{"data":4}`+"\n"+`{"data":5,"delayMs":0}`+"\n"+`{"data":6,"delayMs":1}`,
		"push", "q", "--wrapped", "--delay", "1h").exits(t, 0)
	o.sh("push q --data 7 --deliver-at 2020-01-01", 0, "in the past")
	require.ElementsMatch(t, []string{"5", "6", "7"}, printedMember(t, o.sh("tail q -f -n 3", 0), "data"))
	require.Len(t, o.sh("peek q", 0).lines(), 3)
	o.sh("status q", 0, "leave out 4 delayed messages")

	o.sh("push q --data 1 --deliver-at 5m", 1, "use --delay 5m")
	o.sh("push q --data 1 --deliver-at=", 1, "--deliver-at")
	o.sh("push q --data 1 --deliver-at 2100-01-01 --delay 1s", 1, "delay")
	o.run(t, `{"data":1,"delaySeconds":5}`, "push", "q", "--wrapped").exits(t, 1, "line 1", "use delayMs")
}

func TestADelayedPushGoesOnWithoutADedupWindow(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	c.ok(t, "queue", "configure", "q", "--dedup-window=0")
	c.run(t, "", "push", "q", "--delay=1d", "-f", c.file(t, "in.jsonl", "1\n2\nx\n")).exits(t, 1, "line 3")
	again := c.run(t, "", "push", "q", "--delay=1d", "-f", c.file(t, "in.jsonl", "1\n2\n3\n")).exits(t, 0, "--restart")
	require.Equal(t, "queued=1 duplicate=2 failed=0\n", again.stdout)
}
