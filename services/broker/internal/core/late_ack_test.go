package core_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Below txns_start, the registry knows ids that the sidecar has dropped. The response to an ack
// must not depend on whether the registry served it.
func TestLateAcksGetTheSameResponseFromEveryBroker(t *testing.T) { //nolint:tparallel // the subtests share one database
	t.Parallel()
	const (
		purgeAll   = `DELETE FROM queen.log_txns; UPDATE queen.log_partitions SET txns_start = 5`
		purgeFirst = `DELETE FROM queen.log_txns WHERE base_offset = 0; UPDATE queen.log_partitions SET txns_start = 3`
		evictFirst = `DELETE FROM queen.log_segments WHERE base_offset = 0`
		evictAll   = `DELETE FROM queen.log_segments WHERE base_offset < 5`
	)
	// The cases share a database, so they run in sequence: each purge affects all partitions.
	e := setup(t)
	ackers := map[string]*engine{"same": e, "other": broker(t, e.db, false), "plain": broker(t, e.db, true)}
	for name, c := range map[string]struct {
		purge   string
		acked   []string // the leased batch is a1, a2, b0
		settled bool
	}{
		"the batch":                               {purgeAll, []string{"a1", "a2", "b0"}, true},
		"in another order":                        {purgeAll, []string{"b0", "a1", "a2"}, true},
		"across the edge of the window":           {purgeFirst, []string{"a1", "a2", "b0"}, true},
		"partly evicted":                          {purgeAll + ";" + evictFirst, []string{"a1", "a2", "b0"}, true},
		"wholly evicted":                          {purgeAll + ";" + evictAll, []string{"a1", "a2", "b0"}, true},
		"more than were evicted":                  {purgeAll + ";" + evictFirst, []string{"a1", "a2", "x", "b0"}, false},
		"the end of the batch":                    {purgeAll, []string{"a2", "b0"}, true},
		"an id just after the batch":              {purgeAll, []string{"a1", "a2", "b1"}, false},
		"an unknown id at the edge of the window": {purgeFirst, []string{"x", "a2", "b0"}, false},
		"an unknown id within the window":         {evictFirst, []string{"x", "a2", "b0"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			for who, acker := range ackers {
				for route, complete := range map[string]func([]message) bool{"ack": acker.completes, "transaction": acker.commits} {
					queue := name + "-" + who + "-" + route
					ms := e.leaseAcrossSegments(queue, c.acked)
					e.exec(c.purge)
					require.Equal(t, c.settled, complete(ms), queue)
					if c.settled {
						e.queued(item(queue, "p", "c0"))
						require.Contains(t, ids(e.popped(queue, of("p"), batch(2))), "c0", queue)
					}
				}
			}
		})
	}
}

// leaseAcrossSegments leases a1, a2 and b0, which span two segments. It returns messages that have
// this lease and the given ids.
func (e *engine) leaseAcrossSegments(queue string, named []string) (ms []message) {
	e.queued(item(queue, "p", "a0"), item(queue, "p", "a1"), item(queue, "p", "a2"))
	e.queued(item(queue, "p", "b0"), item(queue, "p", "b1"))
	e.popped(queue, of("p"), batch(1), autoAck)
	m := e.popped(queue, of("p"), batch(3))[0]
	for _, m.TransactionID = range named {
		ms = append(ms, m)
	}
	return ms
}

// completes reports whether an ack succeeds for every message and ends their lease.
func (e *engine) completes(ms []message) bool {
	var acks []wire.AckItem
	for _, m := range ms {
		acks = append(acks, ackOf(m, store.QueueModeGroup, "completed"))
	}
	all := true
	for _, r := range e.acked(acks...) {
		all = all && r.Success && r.LeaseReleased
	}
	return all
}

// commits reports whether a transaction that completes the messages succeeds.
func (e *engine) commits(ms []message) bool {
	var ops []wire.TxOp
	for _, m := range ms {
		ops = append(ops, ackOp(m, "completed", m.LeaseID))
	}
	return e.run(nil, ops...).Success
}
