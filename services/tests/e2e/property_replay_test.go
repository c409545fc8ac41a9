package e2e_test

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// replay appends a dead letter to its partition, mostly for its own group. It makes one first if there is none.
func (s *machine) replay() {
	if len(s.m.dead) == 0 {
		l, ok := s.popLease(s.withMessages())
		if !ok {
			return
		}
		s.settle(l, l.id, []item{{id: l.ids[0], status: "dlq"}})
	}
	n := s.number("deadLetter", 0, len(s.m.dead)-1)
	fields := strings.Fields(s.m.dead[n])
	group, partition, id := fields[0], fields[1], fields[2]
	described, ids := s.deadLetters()
	require.Contains(s.rt, described, s.m.dead[n])
	row := ids[slices.Index(described, s.m.dead[n])]

	made := replay{original: s.m.original(id)}
	if !s.chance("allGroups", 5) {
		made.onlyGroup = group
	}
	s.post("/api/v1/dlq/"+row+"/replay", members{"onlyGroup": made.onlyGroup != ""}, http.StatusOK, nil)
	s.m.seen["replay"]++
	s.m.dead = slices.Delete(s.m.dead, n, n+1)
	s.m.replays["dlq:"+row] = made
	s.m.push(partition, []string{"dlq:" + row})
	if s.chance("catchUp", 2) {
		s.catchUp(partition)
	}
}

// catchUp lets every group consume a partition to its end. Single steps rarely bring another group as far as a replay.
func (s *machine) catchUp(partition string) {
	if s.chance("busy", 2) {
		s.pushTo(partition)
	}
	for _, group := range s.m.groups {
		r := reader{partition, group}
		for l, ok := s.popLease(r); ok; l, ok = s.popLease(r) {
			s.complete(l)
			s.compare() // the model learns here whether the retry counts above the batch were discarded
		}
	}
}

// pushDelayed pushes items with different delays, some of them 0.
func (s *machine) pushDelayed() {
	partition := s.partition()
	var items []harness.Item
	var want []string
	var hoursOf []int
	for _, id := range s.ids(partition, s.number("count", 1, 4)) {
		hours, status := s.number("hours", 0, 2), "queued"
		item := harness.Item{Queue: s.queue, Partition: partition, TransactionID: id, Payload: id}
		if delay := time.Duration(hours) * time.Hour; s.chance("deliverAt", 2) {
			item.DeliverAt = time.Now().Add(delay - time.Minute)
		} else {
			item.DelayMs = delay.Milliseconds()
		}
		if hours == 0 && !s.m.push(partition, []string{id})[0] {
			status = "duplicate"
		}
		items, want, hoursOf = append(items, item), append(want, status), append(hoursOf, hours)
	}
	for i, hours := range hoursOf { // the delayed items come last
		id := items[i].TransactionID
		switch waits := func(d delayedPush) bool { return d == delayedPush{partition, id, d.hours} }; {
		case hours == 0:
		case slices.Contains(s.m.partitions[partition], id) || slices.ContainsFunc(s.m.delayed, waits):
			want[i] = "duplicate"
		default:
			s.m.delayed = append(s.m.delayed, delayedPush{partition, id, hours})
		}
	}
	results, err := s.b.TryPush(s.ctx, items...)
	require.NoError(s.rt, err)
	for i, result := range results {
		require.Equal(s.rt, want[i], result.Status, "%+v", items[i])
	}
}

// becomeDue makes the messages with the shortest delay due, and waits until a sweeper has moved them.
func (s *machine) becomeDue() {
	if len(s.m.delayed) == 0 {
		s.pushDelayed()
	}
	if len(s.m.delayed) == 0 {
		return
	}
	s.exec(`UPDATE queen.log_staged_delayed SET deliver_at = now()
		WHERE queue = $1 AND deliver_at < now() + make_interval(hours => $2, mins => 30)`, s.m.becomeDue())
	harness.Eventually(s.rt.test, modelTimeout, "only the later messages are staged", func() bool {
		return harness.Value[int](s.rt.test, s.b.DB, `SELECT (SELECT count(*) FROM queen.log_staged_delayed WHERE queue = $1)
			+ (SELECT count(*) FROM queen.log_staged WHERE queue = $1)`, s.queue) == len(s.m.delayed)
	})
}
