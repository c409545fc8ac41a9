package top

import (
	"math"
	"slices"
	"time"
)

// Frame is one sample of all watched queues, the busiest first.
type Frame struct {
	Time   time.Time `json:"time"`
	Queues []Queue   `json:"queues"`
	// OtherQueues counts the queues beyond the limit.
	OtherQueues int `json:"otherQueues"`
}

// Row holds what queues and groups have in common. Its rates are nil without an earlier reading.
type Row struct {
	Name       string   `json:"name"`
	Pop        *float64 `json:"popPerSecond"`
	Ack        *float64 `json:"ackPerSecond"`
	Pending    int64    `json:"pending"`
	Processing int64    `json:"processing"`
	// Lag is nil for a queue without groups.
	Lag *int64 `json:"lagSeconds"`
}

// Queue has the pops and acks of all its groups together, and the backlog of the slowest.
type Queue struct {
	Row
	Push        *float64 `json:"pushPerSecond"`
	DeadLetters int64    `json:"deadLetters"`
	Groups      []Group  `json:"groups"`
}

// Group is a consumer group in a queue.
type Group struct {
	Row
	State string `json:"state"`
}

func (q Queue) activity() float64 {
	if q.Push == nil {
		return 0
	}
	return *q.Push + *q.Pop
}

// compare derives the rates between two readings of a queue. before is zero if there is only one.
func compare(before, now reading) Queue {
	rate := func(count int64) *float64 {
		if before.at.IsZero() || !before.queue.CreatedAt.Equal(now.queue.CreatedAt) {
			return nil
		}
		return new(math.Round(10*float64(max(count, 0))/now.at.Sub(before.at).Seconds()) / 10)
	}
	counts := now.queue.Messages
	q := Queue{
		Row:         Row{Name: now.queue.Name, Pending: counts.Pending, Processing: counts.Processing},
		DeadLetters: counts.DeadLetters, Groups: []Group{},
	}
	earlier := map[string]groupReading{}
	for _, g := range before.groups {
		earlier[g.Name] = g
	}
	var pops, acks int64
	var arrivals []int64
	for _, g := range now.groups {
		was, known := earlier[g.Name]
		acked := max(g.TotalConsumed-was.TotalConsumed, 0)
		popped := max(acked+g.leased-was.leased, 0)
		pops, acks = pops+popped, acks+acked
		if known {
			arrivals = append(arrivals, acked+g.Pending-was.Pending)
		}
		lag := int64(g.Lag)
		if q.Lag == nil || lag > *q.Lag {
			q.Lag = &lag
		}
		q.Pending = max(q.Pending, g.Pending)
		q.Groups = append(q.Groups, Group{Row{g.Name, rate(popped), rate(acked), g.Pending, g.leased, &lag}, g.State})
	}
	// Retention hides pushes from the count of retained messages, but not from what a group has
	// received. The smallest of those counts is used, because a seek back inflates one.
	pushes := counts.Total - before.queue.Messages.Total
	if deletes := now.queue.Options.RetentionEnabled; deletes != nil && *deletes && len(arrivals) > 0 {
		pushes = max(pushes, slices.Min(arrivals))
	}
	q.Push, q.Pop, q.Ack = rate(pushes), rate(pops), rate(acks)
	return q
}
