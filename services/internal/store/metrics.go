package store

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Replica names one process of an installation.
type Replica struct {
	Service string // broker, maintainer or sweeper
	Host    string // the name of the instance
	Worker  int
	Port    int // the listening port, or 0
	PID     int
}

// Counted holds the counters that are kept per queue and per process.
type Counted struct {
	PushRequests int64 `json:"push_requests"`
	PushMessages int64 `json:"push_messages"` // stored
	PopRequests  int64 `json:"pop_requests"`
	PopMessages  int64 `json:"pop_messages"`
	PopEmpty     int64 `json:"pop_empty"` // pops that returned no messages
	LagMicros    int64 `json:"lag_us"`    // sum of the ages of popped messages
	MaxLagMicros int64 `json:"max_lag_us"`
	AckRequests  int64 `json:"ack_requests"`
	AckSuccess   int64 `json:"ack_success"` // applied acks and autoAck deliveries
	AckFailed    int64 `json:"ack_failed"`  // rejected acks
	Transactions int64 `json:"transactions"`
	Conflated    int64 `json:"conflated"` // messages that conflating groups passed without their delivery
}

// Add merges n into c.
func (c *Counted) Add(n *Counted) {
	c.PushRequests += n.PushRequests
	c.PushMessages += n.PushMessages
	c.PopRequests += n.PopRequests
	c.PopMessages += n.PopMessages
	c.PopEmpty += n.PopEmpty
	c.LagMicros += n.LagMicros
	c.MaxLagMicros = max(c.MaxLagMicros, n.MaxLagMicros)
	c.AckRequests += n.AckRequests
	c.AckSuccess += n.AckSuccess
	c.AckFailed += n.AckFailed
	c.Transactions += n.Transactions
	c.Conflated += n.Conflated
}

// WorkerMetrics holds a process's counters and its gauges at the time of the flush.
type WorkerMetrics struct {
	Counted
	DeadLetters    int64    `json:"dlq_count"`
	DatabaseErrors int64    `json:"db_errors"`
	AvgLoopLag     *float64 `json:"avg_event_loop_lag_ms"` // nil without a sample
	MaxLoopLag     *float64 `json:"max_event_loop_lag_ms"`
	InUse          int      `json:"db_connections"`
	Idle           int      `json:"free_slots"`
	Parked         int64    `json:"parked"` // waiting pops
}

// QueueMetrics holds a process's counters for one queue. The queue is identified by tenant and
// name, or by the id of one of its partitions.
type QueueMetrics struct {
	Tenant    *uuid.UUID `json:"tenant,omitempty"`
	Queue     *string    `json:"queue,omitempty"`
	Partition *uuid.UUID `json:"partition,omitempty"`
	Counted
	Parked int64 `json:"parked"` // currently waiting pops
}

// SystemMetrics is the resource usage of a process, in the JSON layout that the SQL readers expect.
type SystemMetrics struct {
	CPU struct {
		User   int64 `json:"user_us"` // per cent of one processor, times 100
		System int64 `json:"system_us"`
	} `json:"cpu"`
	Memory struct {
		RSS int64 `json:"rss_bytes"`
	} `json:"memory"`
	Database struct {
		Size   int `json:"pool_size"`
		Idle   int `json:"pool_idle"`
		Active int `json:"pool_active"`
	} `json:"database"`
	Uptime int64 `json:"uptime_seconds"`
	// Forwarding is nil in a process that is not a broker.
	Forwarding *ForwardingRates `json:"forwarding,omitempty"`
}

// ForwardingRates are a broker's pushes, claims and acks per second, by where they were executed. Rates
// can be compared between brokers that flush at different times, which counts cannot.
type ForwardingRates struct {
	Forwarded float64 `json:"forwarded_per_second"` // of its own clients, executed by a peer
	Local     float64 `json:"local_per_second"`     // of its own clients, executed here
	Received  float64 `json:"received_per_second"`  // executed here for a peer
}

// MetricsFlush holds one replica's counts since its previous flush.
type MetricsFlush struct {
	// ID is unique per flush and stays the same when the flush is retried.
	ID       uuid.UUID
	Replica  Replica
	Interval time.Duration // since the last flush
	Worker   WorkerMetrics
	System   SystemMetrics
	Queues   []QueueMetrics
}

// FlushMetrics writes one flush atomically (metrics_flush_v1). Retrying a flush that has committed
// changes nothing. It returns the number of queues written; deleted queues are skipped.
func (s *Store) FlushMetrics(ctx context.Context, f *MetricsFlush) (queues int, err error) {
	args := []any{f.ID, f.Replica.Service, f.Replica.Host, f.Replica.Worker, f.Replica.Port, f.Replica.PID, f.Interval.Milliseconds()}
	for _, part := range []any{&f.Worker, &f.System, f.Queues} {
		text, err := json.Marshal(part)
		if err != nil {
			return 0, fmt.Errorf("flush metrics: %w", err)
		}
		args = append(args, string(text))
	}
	err = sqlcall.ForAll(s.db).Row(ctx, "flush metrics",
		`SELECT queen.metrics_flush_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, COALESCE(NULLIF($10::JSONB, 'null'), '[]'))`, args, &queues)
	return queues, err
}

// FoldPartitionEvents adds up to rows partition creation and deletion events to the metrics of
// their queues, and returns how many it processed (metrics_fold_partitions_v1).
func (s *Store) FoldPartitionEvents(ctx context.Context, rows int) (taken int, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "fold partition events", `SELECT queen.metrics_fold_partitions_v1($1)`, []any{rows}, &taken)
	return taken, err
}
