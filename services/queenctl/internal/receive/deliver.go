package receive

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

const (
	// lease is the lease of messages that the run acknowledges itself. It is renewed while the reader
	// of the output is slow, and is short so that a killed process holds nothing for long.
	lease = 30 * time.Second
	// writeGrace is how long a write may go on after the context has ended.
	writeGrace = time.Second
)

// deliver writes a batch and settles it. It returns the number of messages written.
func (r *run) deliver(ctx, requests context.Context, batch *client.Batch) (int, error) {
	if len(batch.Messages) == 0 {
		return 0, nil
	}
	written, writeErr := r.write(ctx, batch)
	err := r.settle(requests, batch.Messages, written)
	switch {
	case writeErr != nil:
		return written, writeErr
	case r.Idle == Forever && errors.Is(err, client.ErrLeaseLost):
		// A seek or an outage ends leases, and must not end a run that follows the queue.
		r.Warnf("a lease ended early, so some messages may be printed again")
		return written, nil
	}
	return written, err
}

// write writes messages until all are written, a write fails or the context ends. A write to a full
// pipe cannot be canceled, so such a write is left to end with the process.
func (r *run) write(ctx context.Context, batch *client.Batch) (int, error) {
	var written atomic.Int64
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < len(batch.Messages) && err == nil && ctx.Err() == nil; i++ {
			if err = r.Write(batch.Messages[i]); err == nil {
				written.Add(1)
			}
		}
		done <- err
	}()
	renew := time.NewTicker(lease / 3)
	defer renew.Stop()
	var abandon <-chan time.Time
	for stopping := ctx.Done(); ; {
		select {
		case err := <-done:
			return int(written.Load()), err
		case <-renew.C:
			_, _ = r.client.ExtendLease(ctx, batch.LeaseID, lease) // the ack reports a lost lease
		case <-stopping:
			stopping, abandon = nil, time.After(writeGrace)
		case <-abandon:
			return int(written.Load()), ctx.Err()
		}
	}
}
