package e2e_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/pkg/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// propertyBudget limits the search for a counterexample. A slow machine tries fewer sequences,
	// but always at least one.
	propertyBudget = time.Second
	// Using all of longPropertyBudget takes more sequences than rapid's default; set -rapid.checks.
	longPropertyBudget = 3 * time.Minute

	// modelTimeout is how long a broker may take to find a partition whose lease the
	// test ended in the database, or which another broker wrote to.
	modelTimeout = 20 * time.Second
)

// TestLogBehavesLikeTheModel sends random sequences of pushes, pops, acks, expiries and
// configuration changes over HTTP, and compares every response and every cursor with the model.
func TestLogBehavesLikeTheModel(t *testing.T) {
	t.Parallel()
	checkModel(t, harness.Shared(t))
}

// The same check runs with a random subset of the optimizations switched off.
func TestLogBehavesLikeTheModelWithSwitchesOff(t *testing.T) {
	t.Parallel()
	rng, seed := seeded(t)
	var off []string
	for len(off) == 0 {
		off = slices.DeleteFunc(switches(), func(string) bool { return rng.IntN(2) == 0 })
	}
	t.Logf("seed %d, %s", seed, strings.Join(off, " "))
	checkModel(t, harness.StartOne(t, off...))
}

func TestLogBehavesLikeTheModelAcrossThreeBrokers(t *testing.T) {
	t.Parallel()
	checkModel(t, harness.StartSetup(t, harness.Setup{Brokers: 3}).Broker)
}

// switches returns the settings that disable optimizations. No response may depend on them.
func switches() []string {
	return []string{"QUEEN_HOTLIST=0", "QUEEN_ACK_FUSION=0", "QUEEN_ACK_REGISTRY=0", "QUEEN_DEDUP_CACHE=0"}
}

func checkModel(t *testing.T, b *harness.Broker) {
	t.Helper()
	prefix := queueName(t)
	budget := longtest.Pick(propertyBudget, longPropertyBudget)
	deadline := time.Now().Add(budget)
	run := 0
	rapid.Check(t, func(rt *rapid.T) {
		if run > 0 && time.Now().After(deadline) {
			return
		}
		run++
		s := &machine{rt: rt, b: b, m: newModel(), queue: fmt.Sprintf("%s-%d", prefix, run), ctx: t.Context()}
		s.configure()
		actions := map[string]func(*rapid.T){
			"":          func(rt *rapid.T) { s.with(rt).compare() },
			"push":      func(rt *rapid.T) { s.with(rt).push() },
			"push more": func(rt *rapid.T) { s.with(rt).push() },
			"pop":       func(rt *rapid.T) { s.with(rt).pop() },
			"pop more":  func(rt *rapid.T) { s.with(rt).pop() },
			"ack":       func(rt *rapid.T) { s.with(rt).ack() },
			"ack more":  func(rt *rapid.T) { s.with(rt).ack() },
			"finish":    func(rt *rapid.T) { s.with(rt).finish() },
			"transact":  func(rt *rapid.T) { s.with(rt).transact() },
			"expire":    func(rt *rapid.T) { s.with(rt).expire() },
			"configure": func(rt *rapid.T) { s.with(rt).configure() },
		}
		rt.Repeat(actions)
	})
	t.Logf("%d sequences", run)
}

// machine applies random steps to both the broker and the model.
type machine struct {
	rt    *rapid.T
	b     *harness.Broker
	m     *model
	queue string
	ctx   context.Context
	next  int // number of the next transaction id
	held  []lease
}

// lease is a batch that was delivered at some point. It may have ended since.
type lease struct {
	reader
	id, partitionID string
	ids             []string
}

func (s *machine) with(rt *rapid.T) *machine {
	s.rt = rt
	return s
}

func (s *machine) pick(name string, from ...string) string {
	return rapid.SampledFrom(from).Draw(s.rt, name)
}

func (s *machine) number(name string, low, high int) int {
	return rapid.IntRange(low, high).Draw(s.rt, name)
}

func (s *machine) partition() string { return s.pick("part", "p0", "p1", "p2") }

func (s *machine) group() string { return s.pick("group", harness.QueueMode, "g1", "g2", "g3") }

// ids returns n ids. Most are new, and about one in ten repeats an earlier one.
func (s *machine) ids(partition string, n int) []string {
	out := make([]string, n)
	for i := range out {
		known := append(slices.Clone(s.m.partitions[partition]), out[:i]...)
		if len(known) > 0 && s.number("repeat", 0, 9) == 0 {
			out[i] = rapid.SampledFrom(known).Draw(s.rt, "repeated")
			continue
		}
		out[i] = fmt.Sprintf("t%d", s.next)
		s.next++
	}
	return out
}

func (s *machine) push() {
	partition := s.partition()
	ids := s.ids(partition, s.number("count", 1, 6))
	items := make([]harness.Item, len(ids))
	for i, id := range ids {
		items[i] = harness.Item{Queue: s.queue, Partition: partition, TransactionID: id, Payload: id}
	}
	results, err := s.b.TryPush(s.ctx, items...)
	require.NoError(s.rt, err)
	for i, fresh := range s.m.push(partition, ids) {
		require.Equal(s.rt, map[bool]string{true: "queued", false: "duplicate"}[fresh], results[i].Status, "%s in %s", ids[i], partition)
	}
}

func (s *machine) expire() {
	_, err := s.b.DB.Pool.Exec(s.ctx, `UPDATE queen.log_consumers c SET lease_expires_at = now() - interval '1 second'
		FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
		WHERE p.id = c.partition_id AND q.name = $1 AND c.lease_expires_at IS NOT NULL`, s.queue)
	require.NoError(s.rt, err)
	for _, c := range s.m.cursors {
		c.live = false
	}
}

func (s *machine) configure() {
	s.m.retryLimit = s.number("retryLimit", 0, 3)
	s.m.deadOn = s.number("deadOn", 0, 3) > 0
	a, err := s.b.Call(s.ctx, "POST", "/api/v1/configure", fmt.Appendf(nil,
		`{"queue":%q,"options":{"retryLimit":%d,"deadLetterQueue":%t,"dlqAfterMaxRetries":false}}`, s.queue, s.m.retryLimit, s.m.deadOn))
	require.NoError(s.rt, err)
	require.Equal(s.rt, 200, a.Status, a)
}
