// Package retention_test runs built maintainers beside built brokers. It checks what a client can
// observe of retention and what remains in the database afterwards.
//
// Only tests about timing wait for data to age. All others backdate the timestamps in the database
// and run one cycle.
package retention_test

import (
	cryptorand "crypto/rand"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Main(m))
}

// partition is the partition that a test uses where one is enough.
const partition = "part"

// timeout bounds a wait for a condition. Only a failing test waits that long.
const timeout = 2 * time.Minute

// longAgo exceeds every window that a test sets, unless the test says otherwise.
const (
	longAgo = 1000 * time.Hour
	hour    = 3600 // the usual window in seconds
)

// fixture is a broker and a queue on which a test runs retention cycles.
type fixture struct {
	*harness.Broker
	queue string
	sweep *cycles
}

// cycles coordinates the cycles that tests run on one database.
type cycles struct {
	begun atomic.Int64 // number of the last cycle that has started

	mu        sync.Mutex // held during a cycle; protects completed
	completed int64      // number of the last cycle that has completed
}

// sharedSweeps serializes the cycles on the shared database.
var sharedSweeps cycles

// shared returns the shared broker with a queue unique to this test. Other tests may run cycles on
// that database at any moment.
func shared(t *testing.T) *fixture {
	t.Helper()
	return &fixture{Broker: harness.Shared(t), queue: queueName(t), sweep: &sharedSweeps}
}

// own returns a broker with a private database, on which only this test runs cycles.
func own(t *testing.T, env ...string) *fixture {
	t.Helper()
	return &fixture{Broker: harness.Start(t, env...), queue: queueName(t), sweep: new(cycles)}
}

// another returns a fixture for a new queue in the same database.
func (c *fixture) another(t *testing.T) *fixture {
	t.Helper()
	return &fixture{Broker: c.Broker, queue: queueName(t), sweep: c.sweep}
}

// queueName returns a unique name. It has no dot, so the broker derives no task from it.
func queueName(t *testing.T) string {
	t.Helper()
	name := regexp.MustCompile(`[^A-Za-z0-9]+`).ReplaceAllString(t.Name(), "-")
	return name[:min(len(name), 80)] + "-" + cryptorand.Text()[:8]
}

const (
	// timeUp is printed for a phase that left work for the next cycle.
	timeUp = "its time was up"
	// leastTime is the minimum time budget of a phase.
	leastTime = 500 * time.Millisecond
)

// cycle runs one cycle and returns its output. If the machine is so slow that a phase runs out of
// time, it runs another.
func (c *fixture) cycle(t *testing.T, env ...string) string {
	t.Helper()
	before := c.sweep.begun.Load()
	c.sweep.mu.Lock()
	defer c.sweep.mu.Unlock()
	if c.sweep.completed > before && len(env) == 0 {
		// Another test on the shared database ran a whole cycle while this one waited.
		return ""
	}
	number := c.sweep.begun.Add(1)
	printed := ""
	harness.Eventually(t, timeout, "a cycle completes", func() bool {
		began := time.Now()
		end := runOnce(t, c.DB, env...)
		require.Zero(t, end.Code, "%+v", end)
		printed += end.Stdout
		unfinished := strings.Contains(end.Stdout, timeUp)
		require.False(t, unfinished && time.Since(began) < leastTime, "a phase gave up before its time: %s", end.Stdout)
		if unfinished {
			forgetClocks(t, c.DB) // the next cycle would skip the phases that run once a minute
		}
		return !unfinished
	})
	c.sweep.completed = number
	return printed
}

// runOnce runs one cycle without requiring success.
func runOnce(t *testing.T, db *harness.Database, env ...string) harness.Ended {
	t.Helper()
	return harness.Maintain(t, db, env, "run-once")
}

// push stores n messages, one segment each.
func (c *fixture) push(t *testing.T, n int) []string {
	t.Helper()
	return c.PushEach(t, c.queue, partition, n)
}

// together stores n messages as one segment.
func (c *fixture) together(t *testing.T, n int) []string {
	t.Helper()
	return c.PushTogether(t, c.queue, partition, n)
}

// consume lets a group read n messages and commit them.
func (c *fixture) consume(t *testing.T, group string, n int) {
	t.Helper()
	p := c.PopPartition(t, c.queue, partition, "autoAck=true&batch="+strconv.Itoa(n)+"&consumerGroup="+group)
	require.Len(t, p.Messages, n)
}

// lease pops n messages for a group without acking them.
func (c *fixture) lease(t *testing.T, group string, n int) harness.Popped {
	t.Helper()
	p := c.PopPartition(t, c.queue, partition, "batch="+strconv.Itoa(n)+"&consumerGroup="+group)
	require.Len(t, p.Messages, n)
	return p
}

// all reads everything that a group has not read yet.
func (c *fixture) all(t *testing.T, group string) []string {
	t.Helper()
	got := []string{}
	for {
		p := c.PopPartition(t, c.queue, partition, "autoAck=true&batch=1000&consumerGroup="+group)
		if len(p.Messages) == 0 {
			return got
		}
		got = append(got, p.Payloads()...)
	}
}

// numbers returns the integers in [from, to) as JSON texts, which are the payloads of push.
func numbers(from, to int) []string {
	out := make([]string, 0, max(0, to-from))
	for i := from; i < to; i++ {
		out = append(out, strconv.Itoa(i))
	}
	return out
}
