package e2e_test

import (
	"slices"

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
