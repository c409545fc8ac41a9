package queenctl_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestTopShowsLiveRates(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	c.PushTogether(t, "orders", "p", 5)
	c.AckOK(t, "billing", c.Pop(t, "orders", "consumerGroup=billing&batch=1").Acks("completed")...)
	p := c.start(t, nil, "top", "--interval", "100ms")
	p.await(t, `"name":"billing","popPerSecond":0,"ackPerSecond":0,"pending":4,"processing":0`)
	awaitRate := func(name string) {
		positive := regexp.MustCompile(`"` + name + `PerSecond":(0\.)?[1-9]`)
		harness.Eventually(t, time.Minute, "a rate of "+name, func() bool { return positive.MatchString(p.stdout.String()) })
	}
	c.PushTogether(t, "orders", "p", 50)
	awaitRate("push")
	popped := c.Pop(t, "orders", "consumerGroup=billing&batch=50")
	awaitRate("pop")
	c.AckOK(t, "billing", popped.Acks("completed")...)
	awaitRate("ack")
	p.interrupt(t).exits(t, 0)
}

func TestTopCountsAndLimits(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	c.PushTogether(t, "a", "p", 1)
	c.PushTogether(t, "b", "p", 2)
	lines := c.ok(t, "top", "--interval", "100ms", "--count", "2", "--limit", "1").lines()
	require.Len(t, lines, 2)
	require.Contains(t, lines[0], `"otherQueues":1`)
	require.Contains(t, lines[0], `"pushPerSecond":0`, "both samples read the same queue")
	require.Regexp(t, `^QUEUE/GROUP .*\nb +0 +0 +0 +2 .*\n$`, c.ok(t, "top", "b", "--interval", "100ms", "-n", "1", "-o", "table").stdout)
	c.run(t, "", "top", "missing").exits(t, 1, `"missing"`)
	c.run(t, "", "top", "--interval", "99ms").exits(t, 1, "at least 100ms")
	c.run(t, "", "top", "--token", "wrong").exits(t, 3)
}

func TestTopRestoresTheTerminal(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	p := c.terminal(t, "top", "--interval", "100ms")
	p.await(t, "0 of 0 queues")
	c.PushTogether(t, "orders", "p", 1)
	p.await(t, "orders")
	screen := p.interrupt(t).exits(t, 0).stdout
	require.Equal(t, 1, strings.Count(screen, "\x1b[?1049h"))
	require.True(t, strings.HasSuffix(screen, "\x1b[?25h\x1b[?1049l"), "%q", screen)
}
