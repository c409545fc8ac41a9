package e2e_test

import (
	"fmt"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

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
