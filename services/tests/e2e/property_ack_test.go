package e2e_test

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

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
		items[i].status = s.pick("status", "completed", "completed", "completed", "failed", "retry", "dlq", "unprocessable")
		items[i].id = rapid.SampledFrom(from).Draw(s.rt.T, "id")
		items[i].delay = s.delay(items[i].status)
		if s.number("ghost", 0, 15) == 0 {
			items[i].id = "ghost"
		}
	}
	named := l.id
	if s.chance("leaseless", 5) || s.m.held(l.reader) && s.chance("late", 2) {
		named = ""
	}
	s.settle(l, named, items)
}

// ackEach is a consumer that handles the messages of a batch in parallel, and acknowledges each when it is done.
func (s *machine) ackEach() {
	l, ok := s.popLease(s.withMessages())
	if !ok {
		return
	}
	for _, id := range rapid.Permutation(l.ids).Draw(s.rt.T, "order") {
		status := s.pick("status", "completed", "completed", "failed", "failed", "retry", "dlq")
		s.settle(l, s.pick("leaseId", l.id, ""), []item{{id: id, status: status, delay: s.delay(status)}})
	}
}

// ackWithoutGroup is a consumer that names neither its group nor its lease, so that its ack is one of the default group.
func (s *machine) ackWithoutGroup() {
	l, ok := s.someLease()
	if !ok {
		return
	}
	s.adoptNewCursors()
	l.group = harness.QueueMode
	// A scan may create the cursor of a group that pops at any time.
	if s.m.peek(l.reader).stored || !slices.Contains(s.m.groups, l.group) {
		s.settle(l, "", []item{{id: rapid.SampledFrom(l.ids).Draw(s.rt.T, "id"), status: "completed"}})
	}
}

// delay sometimes chooses a delayMs, for a status that may have one.
func (s *machine) delay(status string) *time.Duration {
	if status != "failed" && status != "retry" || !s.chance("delayed", 3) {
		return nil
	}
	return &[]time.Duration{0, shortDelay, 2 * modelMaxDelay}[s.number("delay", 0, 2)]
}

// keepFailing is a consumer that fails the same message several times. Single steps rarely get as
// far as the end of a retry budget.
func (s *machine) keepFailing() {
	r := s.withMessages()
	for range s.number("failures", 1, 4) {
		if s.m.peek(r).waiting {
			s.elapse()
		}
		l, ok := s.popLease(r)
		if !ok {
			return
		}
		failed := s.number("failed", 0, len(l.ids)-1)
		items := []item{{id: l.ids[failed], status: "failed", delay: s.delay("failed")}}
		if failed > 0 && s.chance("completes", 2) {
			items = append(items, item{id: l.ids[failed-1], status: "completed"})
		}
		s.settle(l, l.id, items)
		if s.chance("busy", 4) {
			s.pushTo(r.partition)
		}
	}
}

// finish completes a whole batch, as consumers mostly do.
func (s *machine) finish() {
	if l, ok := s.someLease(); ok {
		s.complete(l)
	}
}

// consume pops a batch and completes it. A producer may push in between.
func (s *machine) consume() {
	if l, ok := s.popLease(s.withMessages()); ok {
		if s.chance("busy", 2) {
			s.pushTo(l.partition)
		}
		s.complete(l)
	}
}

func (s *machine) complete(l lease) {
	items := make([]item, len(l.ids))
	for i, id := range l.ids {
		items[i] = item{id: id, status: "completed"}
	}
	s.settle(l, l.id, items)
}

func (s *machine) settle(l lease, named string, items []item) {
	acks := make([]members, len(items))
	for i, it := range items {
		acks[i] = members{"transactionId": it.id, "partitionId": l.partitionID, "status": it.status}
		if named != "" {
			acks[i]["leaseId"] = named
		}
		if it.delay != nil {
			acks[i]["delayMs"] = it.delay.Milliseconds()
		}
	}
	var results []struct {
		harness.AckResult
		Skipped int `json:"conflated"`
	}
	body := members{"consumerGroup": l.group, "acknowledgments": acks}
	if l.group == harness.QueueMode {
		delete(body, "consumerGroup")
	}
	s.post("/api/v1/ack/batch", body, http.StatusOK, &results)
	s.m.report(l, items)
	out := s.m.ack(l.reader, named, items)
	conflated := 0
	for i, it := range items {
		r := results[i]
		require.Equal(s.rt, it.success, r.Success, "item %d %+v: %s", i, it, r.ErrorText())
		require.True(s.rt, strings.HasPrefix(r.ErrorText(), it.err) && (r.Error == nil) == it.success, "item %d %+v: %s", i, it, r.ErrorText())
		require.Equal(s.rt, it.noop, r.Noop, "item %d %+v", i, it)
		if it.late {
			require.True(s.rt, r.DLQ, "item %d %+v", i, it)
		} else if it.success && !it.noop {
			require.Equal(s.rt, []bool{out.released, it.dlq, it.unapplied}, []bool{r.LeaseReleased, r.DLQ, r.Applied != nil}, "item %d %+v", i, it)
		}
		if it.status == "completed" && !it.unapplied {
			conflated = max(conflated, r.Skipped)
		}
	}
	require.Equal(s.rt, out.conflated, conflated, "conflated")
	if out.most > 0 {
		s.checkWait(l, out)
	}
}

// checkWait checks the length of the wait that an ack has begun, and sits out a short one.
func (s *machine) checkWait(l lease, out ackOutcome) {
	var wait, left time.Duration
	require.NoError(s.rt, s.b.DB.Pool.QueryRow(s.ctx, `
		SELECT retry_at - failed_at, retry_at - now() FROM queen.log_consumers WHERE partition_id = $1 AND consumer_group = $2`,
		l.partitionID, l.group).Scan(&wait, &left))
	const slack = time.Minute // the two columns come from two readings of the clock
	require.True(s.rt, out.least-slack <= wait && wait <= out.most+slack, "a wait of %s, not from %s to %s", wait, out.least, out.most)
	if out.most <= shortDelay {
		sleep(s.ctx, left+time.Millisecond)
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
	acked := rapid.SampledFrom(l.ids).Draw(s.rt.T, "acked")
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
	case c.worker != l.id || !c.live || s.m.offset(l.reader, acked) <= c.committed:
		require.Equal(s.rt, "ack_rejected", response.Reason, "%s", response.Response)
		failed := []item{{id: acked, status: "failed"}} // its output is not stored
		s.m.report(l, failed)
		if s.m.keepFailed(l.reader, l.id, failed, false); failed[0].late {
			require.Contains(s.rt, response.Error, "dead letter")
		} else if c.worker == l.id && c.live {
			require.Contains(s.rt, response.Error, "already committed")
		}
	default:
		require.True(s.rt, response.Success, "%s", response.Response)
		s.m.push(partition, ids)
		s.m.ack(l.reader, l.id, []item{{id: acked, status: "completed"}})
		if s.chance("repeated", 2) { // its ids are generated, so only the ack can stop it
			response, err = s.b.TryTransact(s.ctx, tx(ops[len(ids)], push(harness.Item{Queue: s.queue, Partition: partition, Payload: "repeated"})))
			require.NoError(s.rt, err)
			require.Equal(s.rt, "ack_rejected", response.Reason, "%s", response.Response)
		}
	}
}
