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

func (s *machine) pop() {
	group, batch := s.group(), s.number("batch", 1, 8)
	auto := s.number("auto", 0, 5) == 0
	intent := s.pick("intent", "", "subscriptionMode=all", "subscriptionMode=new", "subscriptionFrom=now", "subscriptionFrom=2001-01-01T00:00:00Z")
	tail := strings.HasSuffix(intent, "new") || strings.HasSuffix(intent, "now")
	query := fmt.Sprintf("&autoAck=%t&leaseSeconds=600&%s", auto, intent)
	if group != harness.QueueMode {
		query += "&consumerGroup=" + group
	}
	if s.number("route", 0, 1) == 0 {
		partition := s.partition()
		p, err := s.b.TryPop(s.ctx, harness.PopPartitionPath(s.queue, partition, fmt.Sprintf("batch=%d", batch)+query))
		require.NoError(s.rt, err)
		want := 0
		if len(s.m.partitions[partition]) > 0 {
			s.m.seed(reader{partition, group}, tail)
			want = min(batch, s.m.pending(reader{partition, group}))
		}
		require.Len(s.rt, p.Messages, want, "partition %s, group %s", partition, group)
		s.delivered(p, group, auto)
		return
	}
	s.m.register(group, tail)
	s.popWide(group, query, batch, s.number("partitions", 1, 4), auto)
}

// popWide pops from whichever partitions the broker chooses. The broker may not yet know of every
// ready partition, so popWide keeps asking for the rest until it is found.
func (s *machine) popWide(group, query string, batch, width int, auto bool) {
	ready := 0
	for partition := range s.m.partitions {
		if s.m.pending(reader{partition, group}) > 0 {
			ready++
		}
	}
	for deadline := time.Now().Add(modelTimeout); ; pause(s.ctx) {
		p, err := s.b.TryPop(s.ctx, harness.PopPath(s.queue, fmt.Sprintf("batch=%d&partitions=%d", batch, width)+query))
		require.NoError(s.rt, err)
		s.delivered(p, group, auto)
		require.LessOrEqual(s.rt, p.PartitionsClaimed, width)
		if len(p.Messages) == batch {
			return
		}
		for _, partition := range p.Partitions() {
			require.Zero(s.rt, s.left(reader{partition, group}), "partition %s was not emptied", partition)
		}
		batch, width, ready = batch-len(p.Messages), width-p.PartitionsClaimed, ready-p.PartitionsClaimed
		if width == 0 || ready == 0 {
			return
		}
		require.True(s.rt, time.Now().Before(deadline), "a budget is left over: %d ready partitions were not found", ready)
	}
}

// left returns how many messages a partition holds above the last delivery.
func (s *machine) left(r reader) int {
	c := s.m.cursors[r]
	return len(s.m.partitions[r.partition]) - 1 - max(c.batchEnd, c.committed)
}

// delivered checks a pop response partition by partition.
func (s *machine) delivered(p harness.Popped, group string, auto bool) {
	for _, partition := range p.Partitions() {
		var got []harness.Message
		for _, m := range p.Messages {
			if m.Partition == partition {
				got = append(got, m)
			}
		}
		r := reader{partition, group}
		require.LessOrEqual(s.rt, len(got), s.m.pending(r), "partition %s, group %s", partition, group)
		ids, attempt := s.m.deliver(r, len(got), p.LeaseID, auto)
		for i, m := range got {
			require.Equal(s.rt, ids[i], m.TransactionID, "message %d of partition %s for %s", i, partition, group)
			require.Equal(s.rt, `"`+ids[i]+`"`, string(m.Data))
			require.Equal(s.rt, attempt, m.DeliveryAttempt, "attempt of partition %s for %s", partition, group)
		}
		if !auto {
			s.held = append(s.held, lease{r, p.LeaseID, got[0].PartitionID, ids})
		}
	}
}

// someLease picks one of the most recent batches, whether or not its lease has ended.
func (s *machine) someLease() (lease, bool) {
	if len(s.held) == 0 {
		return lease{}, false
	}
	recent := s.held[max(0, len(s.held)-6):]
	return recent[s.number("lease", 0, len(recent)-1)], true
}

func (s *machine) ack() {
	l, ok := s.someLease()
	if !ok {
		return
	}
	from := append(slices.Clone(l.ids), s.m.partitions[l.partition]...)
	items := make([]item, s.number("items", 1, 6))
	for i := range items {
		items[i].status = s.pick("status", "completed", "completed", "completed", "failed", "retry", "dlq")
		items[i].id = rapid.SampledFrom(from).Draw(s.rt, "id")
		if s.number("ghost", 0, 15) == 0 {
			items[i].id = "ghost"
		}
	}
	named := l.id
	if s.number("leaseless", 0, 5) == 0 {
		named = ""
	}
	if named == "" && s.m.cursors[l.reader].batchEnd < 0 {
		for i := range items { // the result of a nack without any lease is unspecified
			items[i].status = "completed"
		}
	}
	s.settle(l, named, items)
}

// finish completes a whole batch, as consumers mostly do.
func (s *machine) finish() {
	l, ok := s.someLease()
	if !ok {
		return
	}
	items := make([]item, len(l.ids))
	for i, id := range l.ids {
		items[i] = item{id: id, status: "completed"}
	}
	s.settle(l, l.id, items)
}

func (s *machine) settle(l lease, named string, items []item) {
	acks := make([]harness.Ack, len(items))
	for i, it := range items {
		acks[i] = harness.Ack{TransactionID: it.id, PartitionID: l.partitionID, Status: it.status, LeaseID: named}
	}
	results, err := s.b.TryAck(s.ctx, l.group, acks...)
	require.NoError(s.rt, err)
	released := s.m.ack(l.reader, named, items)
	for i, it := range items {
		r := results[i]
		require.Equal(s.rt, it.success, r.Success, "item %d %+v: %s", i, it, r.ErrorText())
		require.Equal(s.rt, it.err, r.ErrorText(), "item %d %+v", i, it)
		require.Equal(s.rt, it.noop, r.Noop, "item %d %+v", i, it)
		if it.success && !it.noop {
			require.Equal(s.rt, []bool{released, it.dlq, it.unapplied}, []bool{r.LeaseReleased, r.DLQ, r.Applied != nil}, "item %d %+v", i, it)
		}
	}
}

// transact acknowledges a part of a batch and pushes, all or nothing.
func (s *machine) transact() {
	l, ok := s.someLease()
	if !ok {
		return
	}
	partition := s.partition()
	ids := s.ids(partition, s.number("count", 1, 3))
	acked := rapid.SampledFrom(l.ids).Draw(s.rt, "acked")
	ops := make([]any, 0, len(ids)+1)
	for _, id := range ids {
		ops = append(ops, push(harness.Item{Queue: s.queue, Partition: partition, TransactionID: id, Payload: id}))
	}
	ops = append(ops, ack(harness.Ack{TransactionID: acked, PartitionID: l.partitionID, LeaseID: l.id, ConsumerGroup: l.group}))
	response, err := s.b.TryTransact(s.ctx, tx(ops...))
	require.NoError(s.rt, err)

	c := s.m.cursors[l.reader]
	switch {
	case slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(s.m.partitions[partition], id) }):
		require.Equal(s.rt, "duplicate", response.Reason, "%s", response.Response)
	case c.worker != l.id || !c.live:
		require.Equal(s.rt, "ack_rejected", response.Reason, "%s", response.Response)
	default:
		require.True(s.rt, response.Success, "%s", response.Response)
		s.m.push(partition, ids)
		s.m.ack(l.reader, l.id, []item{{id: acked, status: "completed"}})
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

// compare requires that every cursor and every dead letter in the database matches the model.
func (s *machine) compare() {
	rows, err := s.b.DB.Pool.Query(s.ctx, `
		SELECT p.name, c.consumer_group, c.committed, coalesce(c.batch_end, -1), coalesce(c.worker_id, ''),
		       coalesce(c.lease_expires_at > now(), false), c.batch_retry_count, coalesce(c.attempt_offset, -1), c.attempt_count, c.total_consumed
		FROM queen.log_consumers c JOIN queen.log_partitions p ON p.id = c.partition_id JOIN queen.queues q ON q.id = p.queue_id
		WHERE q.name = $1`, s.queue)
	require.NoError(s.rt, err)
	defer rows.Close()
	got := map[reader]bool{}
	for rows.Next() {
		var r reader
		var c cursor
		require.NoError(s.rt, rows.Scan(&r.partition, &r.group, &c.committed, &c.batchEnd, &c.worker, &c.live, &c.retries, &c.attemptOffset, &c.attempts, &c.consumed))
		got[r] = true
		want := s.m.seed(r, false) // a scan may have created a row that the model lacks
		require.Equal(s.rt, want.String(), c.String(), "cursor of %s on %s", r.group, r.partition)
	}
	require.NoError(s.rt, rows.Err())
	for r, c := range s.m.cursors {
		require.True(s.rt, got[r] || c.committed == -1 && c.consumed == 0, "cursor of %s on %s is missing: %s", r.group, r.partition, c)
	}
	s.compareDead()
}

func (s *machine) compareDead() {
	rows, err := s.b.DB.Pool.Query(s.ctx, `
		SELECT d.consumer_group || ' ' || p.name || ' ' || d.transaction_id
		FROM queen.log_dlq d JOIN queen.log_partitions p ON p.id = d.partition_id JOIN queen.queues q ON q.id = p.queue_id
		WHERE q.name = $1`, s.queue)
	require.NoError(s.rt, err)
	defer rows.Close()
	var got []string
	for rows.Next() {
		var text string
		require.NoError(s.rt, rows.Scan(&text))
		got = append(got, text)
	}
	require.NoError(s.rt, rows.Err())
	require.ElementsMatch(s.rt, s.m.dead, got, "dead letters")
}
