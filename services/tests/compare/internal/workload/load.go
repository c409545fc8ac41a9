// Package workload drives one queue in a closed loop, checks every message and measures the cost.
package workload

import (
	"context"
	"time"
)

// Lease is how long a received message stays hidden from other consumers, in every system.
const Lease = time.Minute

// Load describes the traffic of one measurement. Pushes go to the partitions in turn.
type Load struct {
	Partitions int `json:"partitions"`
	Batch      int `json:"batch"` // messages per push
	Producers  int `json:"producers"`
	Consumers  int `json:"consumers"`
	PopBatch   int `json:"pop_batch"` // most messages per receive
	Backlog    int `json:"backlog"`   // producers wait while this many messages are undelivered

	// Only Queen uses the remaining fields.
	Brokers       int  `json:"brokers"`
	PopPartitions int  `json:"pop_partitions"`      // most partitions per pop
	Autopilot     bool `json:"autopilot,omitempty"` // the broker chooses PopBatch and PopPartitions
	Old           bool `json:"old,omitempty"`       // each partition is written and consumed before the run
	Idle          int  `json:"idle,omitempty"`      // further old partitions, which get no traffic
	Retention     bool `json:"retention,omitempty"` // consumed messages are deleted
}

// Queue is an empty queue of a running system.
type Queue interface {
	// Producer opens producer number i.
	Producer(ctx context.Context, i int) (Producer, error)
	// Consumer opens consumer number i.
	Consumer(ctx context.Context, i int) (Consumer, error)
}

// Producer pushes messages. One goroutine uses it.
type Producer interface {
	// Push sends the payloads to one partition in as few requests as the system allows, and returns
	// nil once all of them are durable. The caller reuses the payloads afterwards.
	Push(ctx context.Context, partition int, payloads [][]byte) error
}

// Consumer receives messages. One goroutine uses it.
type Consumer interface {
	// Receive waits for messages, and may return none. The payloads are valid until the next call.
	Receive(ctx context.Context) ([][]byte, error)
	// Ack acknowledges everything that the last Receive returned.
	Ack(ctx context.Context) error
}
