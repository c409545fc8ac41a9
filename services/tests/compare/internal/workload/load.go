// Package workload puts a load on one queue, checks every message and measures the cost.
package workload

import (
	"context"
	"math"
	"time"
)

// Lease is how long a received message stays hidden from other consumers, in every system.
const Lease = time.Minute

// Load describes the traffic of one measurement. Pushes go to the partitions in turn.
type Load struct {
	Partitions int `json:"partitions"`
	Batch      int `json:"batch"` // messages per push
	Producers  int `json:"producers"`
	Consumers  int `json:"consumers"` // with none, a message counts as delivered when its push returns
	PopBatch   int `json:"pop_batch"` // most messages per receive
	Backlog    int `json:"backlog"`   // producers wait while this many messages are undelivered

	Bytes  int           `json:"bytes,omitempty"`    // of a payload, if not verify.PayloadSize
	Rate   int           `json:"rate,omitempty"`     // offered messages per second; with 0 the loop is closed
	Random bool          `json:"random,omitempty"`   // each producer offers its share of Rate at random times
	Pause  time.Duration `json:"pause_ns,omitempty"` // longest random wait before a push, so that pushes meet every phase of a poll

	Queues   int           `json:"queues,omitempty"`     // if more than one; each has a share of Partitions and Consumers
	Defaults bool          `json:"defaults,omitempty"`   // consumers have the system's default settings
	Standby  time.Duration `json:"standby_ns,omitempty"` // how long a synchronous standby takes to confirm a commit
	Quiet    int           `json:"quiet,omitempty"`      // of Producers, those that each push once a second to the second of two queues
	Hot      int           `json:"hot,omitempty"`        // with Quiet, the partitions of the first queue that get the other pushes
	Snapshot bool          `json:"snapshot,omitempty"`   // a transaction that began before the load keeps its snapshot

	Worker    string `json:"worker,omitempty"`    // the program that consumes, if the driver does not
	Unordered bool   `json:"unordered,omitempty"` // the messages are jobs without a key, and Partitions only numbers them
	Failing   bool   `json:"failing,omitempty"`   // the Go worker fails the first attempt of one message in fifty
	Messages  int    `json:"messages,omitempty"`  // if set, the run follows the worker's memory until this many are delivered

	// Only Queen uses the remaining fields, apart from Spread.
	Brokers       int  `json:"brokers"`
	Groups        int  `json:"groups,omitempty"`     // consumer groups, if more than one; each has a share of Consumers
	PopPartitions int  `json:"pop_partitions"`       // most partitions per pop
	Autopilot     bool `json:"autopilot,omitempty"`  // the broker chooses PopBatch and PopPartitions
	Old           bool `json:"old,omitempty"`        // each partition is written and consumed before the run
	Idle          int  `json:"idle,omitempty"`       // further old partitions, which get no traffic
	Retention     bool `json:"retention,omitempty"`  // consumed messages are deleted, and Rate has filled the dedup window
	Spread        bool `json:"spread,omitempty"`     // each message of a push goes to the next partition
	SingleAck     bool `json:"single_ack,omitempty"` // each message is acknowledged in its own request

	ByConnection bool `json:"by_connection,omitempty"` // each producer and consumer keeps one broker
	AutoAck      bool `json:"auto_ack,omitempty"`      // a pop acknowledges its messages
	NoIDs        bool `json:"no_ids,omitempty"`        // the broker generates the transaction ids

	Concurrency int `json:"concurrency,omitempty"` // requests to an HTTP endpoint at once
	IdleGroups  int `json:"idle_groups,omitempty"` // groups that wait for messages, in a run without traffic

	Feature string        `json:"feature,omitempty"`  // what is measured, if not plain pushes and pops
	Stored  int           `json:"stored,omitempty"`   // messages, keys or timers that the feature writes before the run
	Delay   time.Duration `json:"delay_ns,omitempty"` // a wait that the feature asks for, which is not latency
	Route   string        `json:"route,omitempty"`    // the path that the feature reads
}

// GroupOf returns the number of the group to which a consumer belongs.
func (l Load) GroupOf(consumer int) int { return consumer % l.groups() }

// QueueOf returns the number of a partition's queue. Partitions take the queues in turn.
func (l Load) QueueOf(partition int) int { return partition % max(l.Queues, 1) }

// QueueOfConsumer returns the number of a consumer's queue. Consumers take the pairs of group and queue in turn.
func (l Load) QueueOfConsumer(consumer int) int { return l.QueueOf(consumer / l.groups()) }

// ofProducer returns the load that a producer follows, and whether that is one of Quiet.
func (l Load) ofProducer(i int) (own Load, quiet bool) {
	if quiet = i < l.Quiet; quiet {
		l.Rate, l.Producers, l.Random, l.Backlog = l.Quiet, l.Quiet, true, math.MaxInt32
	}
	return l, quiet
}

func (l Load) groups() int { return max(l.Groups, 1) }

// checked returns the number under which the checker follows a partition for one group.
func (l Load) checked(partition, group int) int { return partition*l.groups() + group }

// perPartition returns the number of messages that a push has for each of its partitions.
func (l Load) perPartition() int {
	if l.Spread {
		return 1
	}
	return l.Batch
}

// Queue is an empty queue of a running system.
type Queue interface {
	// Producer opens producer number i.
	Producer(ctx context.Context, i int) (Producer, error)
	// Consumer opens consumer number i.
	Consumer(ctx context.Context, i int) (Consumer, error)
}

// Job is a Queue whose servers work through Load.Stored items without any client.
type Job interface {
	// Start makes the items available to the servers.
	Start(ctx context.Context) error
	// Done returns the number of finished items.
	Done(ctx context.Context) (int64, error)
}

// Producer pushes messages, or makes one operation of a feature for each. One goroutine uses it.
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
