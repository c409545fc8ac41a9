package redrive

import (
	"context"
	"fmt"

	"github.com/queenmq/queen/pkg/client"
)

// callSize is the most dead letters of one request, so that progress shows and an interrupt takes effect.
const callSize = 1000

// Result counts each matching dead letter once.
type Result struct {
	Replayed int `json:"replayed"`
	// Duplicate counts those that the destination already had, and Gone those that somebody else
	// replayed or deleted in the meantime.
	Duplicate int `json:"duplicate"`
	Gone      int `json:"gone"`
	// Failed counts those that cannot be read, and all of a request that has failed.
	Failed  int `json:"failed"`
	NotSent int `json:"notSent"`
	// GroupDeleted is that of the plan.
	GroupDeleted int `json:"groupDeleted"`
}

// Run replays the plan, which was made from the dead letters of the filter, and stops at the first failure.
func (p Plan) Run(ctx context.Context, c *client.Client, filter client.DeadLetterFilter, to client.ReplayOptions, progress func(n int)) (Result, error) {
	result := Result{NotSent: p.Matched - p.GroupDeleted, GroupDeleted: p.GroupDeleted}
	count := func(into *int, n int) { *into, result.NotSent = *into+n, result.NotSent-n }
	if filter.To.IsZero() || p.until.Before(filter.To) {
		filter.To = p.until
	}
	for left := p.Selected; left > 0; {
		options := client.RedriveOptions{ToQueue: to.Queue, OnlyGroup: to.OnlyGroup, AllGroups: to.AllGroups, Limit: min(left, callSize)}
		done, err := c.Redrive(ctx, filter, options)
		if err != nil {
			count(&result.Failed, options.Limit)
			return result, err
		}
		take := func(into *int, most int64) {
			n := min(int(most), left)
			count(into, n)
			progress(n)
			left -= n
		}
		take(&result.Replayed, done.Replayed)
		take(&result.Duplicate, done.AlreadyReplayed)
		if skipped := done.Skipped.KeyMissing + done.Skipped.Unreadable; skipped > 0 {
			take(&result.Failed, skipped)
			return result, fmt.Errorf("the broker could not read %d; 'dlq retry' replays one alone", skipped)
		}
		if done.Replayed == 0 || done.Remaining == 0 {
			take(&result.Gone, int64(left))
		}
	}
	if p.unreadable != nil {
		count(&result.Failed, 1)
	}
	return result, p.unreadable
}
