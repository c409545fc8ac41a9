package sqs

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	// maxShared limits the requests of one transaction.
	maxShared = 64
	// stuckAfter is how long a slow transaction keeps the next one of its kind from starting.
	stuckAfter = 100 * time.Millisecond
)

// shared runs the concurrent requests of one kind on one queue in a common transaction.
type shared[In, Out any] struct {
	service *Service
	verb    string
	// run returns one result for each request. It must be repeatable after an error.
	run     func(context.Context, []In) ([]Out, error)
	batcher *dbcall.Batcher[In, Out]
}

// newShared builds a shared. fits reports whether a request may join others, and may be nil.
func newShared[In, Out any](
	s *Service, verb string, run func(context.Context, []In) ([]Out, error), fits func([]*dbcall.Waiter[In, Out], In) bool,
) *shared[In, Out] {
	t := &shared[In, Out]{service: s, verb: verb, run: run}
	t.batcher = dbcall.NewBatcher(dbcall.Policy[In, Out]{
		StuckAfter: stuckAfter, Flush: t.flush,
		Acquire: func() (func(), error) { return s.Admission.AcquireShared(context.Background(), limits.ClassSQS) },
		Accept: func(batch []*dbcall.Waiter[In, Out], w *dbcall.Waiter[In, Out]) bool {
			return len(batch) == 0 || len(batch) < maxShared && (fits == nil || fits(batch, w.In))
		},
	})
	return t
}

// do runs one request. If its transaction meets a lock, it goes on alone, so that it waits only for its own partitions.
func (t *shared[In, Out]) do(ctx context.Context, in In) (out Out, err error) {
	gate := t.service.Admission
	leave, err := gate.Enter(ctx, limits.ClassSQS)
	if err != nil {
		return out, err
	}
	out, err = t.batcher.Do(ctx, in, gate.Timeout())
	leave()
	if !errors.Is(err, sqlcall.ErrLocked) {
		return out, err
	}
	err = dbcall.WhileLocked(ctx, time.Now().Add(conflictTimeout), func(time.Duration) error {
		return t.service.inSlot(ctx, t.verb, func(ctx context.Context) error {
			results, err := t.run(ctx, []In{in})
			if err == nil {
				out = results[0]
			}
			return err
		})
	})
	return out, err
}

func (t *shared[In, Out]) flush(batch []*dbcall.Waiter[In, Out]) {
	ctx, span := dbcall.StartSpan(context.Background(), t.verb, batch)
	defer span.End()
	requests := make([]In, len(batch))
	for i, w := range batch {
		requests[i] = w.In
	}
	var results []Out
	err := dbcall.Retry(ctx, time.Now().Add(retryFor), func(ctx context.Context) (err error) {
		results, err = t.run(ctx, requests)
		return err
	})
	if err != nil {
		var none Out
		dbcall.FailSpan(ctx, err)
		// A suspension rejects every request of the queue.
		if !sqlcall.Suspended(err) && dbcall.Halved(batch, err, t.flush) {
			return
		}
		dbcall.FinishAll(batch, none, dbcall.Failed(t.verb, err))
		return
	}
	t.service.Admission.Commit()
	for i, w := range batch {
		w.Finish(results[i], nil)
	}
}

// splitLike cuts the results of concatenated lists into one part for each list.
func splitLike[In, Out any](lists [][]In, results []Out) [][]Out {
	parts := make([][]Out, len(lists))
	for i, list := range lists {
		parts[i], results = results[:len(list)], results[len(list):]
	}
	return parts
}
