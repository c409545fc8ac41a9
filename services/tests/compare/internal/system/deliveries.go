package system

import (
	"context"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// ownPartitions lists the partitions that only consumer i reads. That is how a system without a
// lease per partition keeps the order.
func ownPartitions(load workload.Load, i int) []int {
	var partitions []int
	for p := i; p < load.Partitions; p += load.Consumers {
		partitions = append(partitions, p)
	}
	return partitions
}

// deliveries forms batches for a client library that delivers messages one by one.
type deliveries[T any] struct {
	in      chan T
	limit   int
	payload func(T) []byte
	last    []T // the last batch
}

// payloadDeliveries returns deliveries of bare payloads, with room for the load's backlog.
func payloadDeliveries(load workload.Load) deliveries[[]byte] {
	return deliveries[[]byte]{in: make(chan []byte, load.Backlog), limit: load.PopBatch, payload: func(p []byte) []byte { return p }}
}

// Receive waits for one message, and adds those that have already arrived.
func (d *deliveries[T]) Receive(ctx context.Context) ([][]byte, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case m := <-d.in:
		d.last = append(d.last[:0], m)
	}
	for more := true; more && len(d.last) < d.limit; {
		select {
		case m := <-d.in:
			d.last = append(d.last, m)
		default:
			more = false
		}
	}
	payloads := make([][]byte, len(d.last))
	for i, m := range d.last {
		payloads[i] = d.payload(m)
	}
	return payloads, nil
}
