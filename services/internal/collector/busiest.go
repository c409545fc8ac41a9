package collector

import (
	"cmp"
	"slices"
)

// Traffic is the activity of one queue over an interval.
type Traffic struct {
	Key    Key
	Pushed int64 // messages stored
	Popped int64 // messages delivered
	Acked  int64 // acks processed
	Parked int64 // pops currently waiting
}

func (t *Traffic) moved() int64 { return t.Pushed + t.Popped + t.Acked }

// trafficOf extracts the traffic from n.
func trafficOf(n *Counts) Traffic {
	return Traffic{Pushed: n.PushMessages, Popped: n.PopMessages, Acked: n.AckSuccess}
}

func (t *Traffic) sub(o *Traffic) {
	t.Pushed -= o.Pushed
	t.Popped -= o.Popped
	t.Acked -= o.Acked
}

// Busiest returns the queues with the most traffic since the previous call, including counts that
// were flushed in between. It supports only one caller.
func (c *Counters) Busiest(most int) []Traffic {
	var all []Traffic
	for i := range c.shards {
		all = append(all, c.shards[i].moved()...)
	}
	slices.SortFunc(all, func(a, b Traffic) int { return cmp.Compare(b.moved(), a.moved()) })
	return all[:min(most, len(all))]
}

// moved returns the traffic since the previous call and marks it as reported.
func (s *shard) moved() (out []Traffic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, e := range s.queues {
		t := trafficOf(&e.counts)
		now := t
		t.sub(&e.reported)
		e.reported = now
		if t.Key, t.Parked = k, e.parked; t.moved() > 0 && k.queue != "" {
			out = append(out, t)
		}
	}
	return out
}
