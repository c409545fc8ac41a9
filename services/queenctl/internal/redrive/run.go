package redrive

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/queenmq/queen/pkg/client"
)

// Options are the options of [Plan.Run].
type Options struct {
	// Replay says who receives the messages.
	Replay client.ReplayOptions
	// Parallel is the number of partitions that are replayed at once. It must be positive.
	Parallel int
	// Progress is told of each dead letter that was sent.
	Progress func(n int)
}

// Result counts each matching dead letter once.
type Result struct {
	Replayed int `json:"replayed"`
	// Duplicate counts those that the destination already had, and Gone those that somebody else
	// replayed or deleted in the meantime.
	Duplicate int `json:"duplicate"`
	Gone      int `json:"gone"`
	Failed    int `json:"failed"`
	NotSent   int `json:"notSent"`
	// GroupDeleted is that of the plan.
	GroupDeleted int `json:"groupDeleted"`
}

// run is the state that the workers share.
type run struct {
	mu      sync.Mutex // protects the fields below
	waiting [][]string
	result  Result
	failure error
}

// Run replays the plan, and returns the first failure with the result. A failure stops its own
// partition. One that would recur in every partition also keeps further ones from starting.
func (p Plan) Run(ctx context.Context, c *client.Client, options Options) (Result, error) {
	r := &run{waiting: p.Partitions, result: Result{NotSent: p.Matched - p.GroupDeleted, GroupDeleted: p.GroupDeleted}}
	var workers sync.WaitGroup
	for range options.Parallel {
		workers.Go(func() {
			for ids := r.next(); ids != nil; ids = r.next() {
				for _, id := range ids {
					replayed, err := c.ReplayDeadLetter(ctx, id, options.Replay)
					options.Progress(1)
					if !r.record(id, replayed, err) {
						break
					}
				}
			}
		})
	}
	workers.Wait()
	return r.result, r.failure
}

// next returns the ids of a partition that has not been started, or nil.
func (r *run) next() (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) > 0 {
		ids, r.waiting = r.waiting[0], r.waiting[1:]
	}
	return ids
}

// record counts one replay, and reports whether its partition can continue.
func (r *run) record(id string, replayed client.Replayed, err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.NotSent--
	switch {
	case err == nil && replayed.Result == "duplicate":
		r.result.Duplicate++
	case err == nil:
		r.result.Replayed++
	case errors.Is(err, client.ErrNotFound):
		r.result.Gone++
	default:
		r.result.Failed++
		if r.failure == nil {
			r.failure = fmt.Errorf("replay %s: %w", id, err)
		}
		if affectsAll(err) {
			r.waiting = nil
		}
		return false
	}
	return true
}

// affectsAll reports whether an error concerns the connection, the token or the load of the broker,
// rather than one dead letter.
func affectsAll(err error) bool {
	response, ok := errors.AsType[*client.Error](err)
	return !ok || response.RetryAfter > 0 || errors.Is(err, client.ErrUnauthenticated) || errors.Is(err, client.ErrForbidden)
}
