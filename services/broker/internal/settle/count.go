package settle

import (
	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/wire"
)

// count adds the results of a request to the counters of their queues. Items that are in no
// group, because their partition id is invalid or not the tenant's, are counted without a queue.
func (s *Service) count(results []wire.AckResult, groups []*group) {
	var t collector.Tally
	withoutQueue := len(results)
	for _, g := range groups {
		n := collector.Counts{Conflated: g.skipped}
		for _, i := range g.items {
			if results[i].Success {
				n.AckSuccess++
			} else {
				n.AckFailed++
			}
		}
		withoutQueue -= len(g.items)
		t.Add(s.Partitions.Queue(g.partition), &n)
	}
	if withoutQueue > 0 {
		t.Add(collector.Key{}, &collector.Counts{AckFailed: int64(withoutQueue)})
	}
	s.Counters.AddTally(&t, &collector.Counts{AckRequests: 1})
}
