package settle

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// planMessages is how many messages a redrive chooses at a time.
	planMessages = 50_000
	// A transaction replays at most batchMessages, and ends with the message that exceeds redriveBytes.
	batchMessages = 500
	redriveBytes  = 4 << 20
	// payloadMax leaves room in a segment for the rest of a batch and for encryption.
	payloadMax = segment.MaxDecodedBytes/2 - redriveBytes
	// dropRows is how many dead letters of replayed messages one transaction deletes.
	dropRows = 5000
	// countedMost ends the count of what a redrive leaves, which would make a series of calls quadratic. A dry run counts all.
	countedMost = 10_000
)

// ErrNoQueue reports a redrive of a queue that does not exist.
var ErrNoQueue = errors.New("no such queue")

// Redrive is a request to replay the dead letters that match a filter.
type Redrive struct {
	Filter      store.RedriveFilter
	ProducerSub string // the authenticated caller, or ""
	Limit       int    // messages
	DryRun      bool
	OnlyGroup   *bool // see Replayer.onlyGroup
	// Step runs one database step, so that the caller can limit their concurrency or end the redrive.
	Step func(ctx context.Context, step func(context.Context) error) error
}

// Redriven is the outcome of a Redrive, or in a dry run its forecast.
type Redriven struct {
	Replayed int64 // messages
	// Dropped counts the dead letters that were only deleted, because their message had been replayed.
	Dropped int64
	// Remaining counts the messages that a further call would replay, up to countedMost for each group.
	Remaining int64
	OnlyGroup bool // each message is for the group of its dead letter alone
	Skipped
}

// Skipped counts the dead letters that cannot be replayed, by reason.
type Skipped struct {
	Timers       int64 `json:"timers"`
	KeyMissing   int64 `json:"keyMissing"`
	Unreadable   int64 `json:"unreadable"`
	GroupDeleted int64 `json:"groupDeleted,omitempty"`
}

// Redrive replays messages oldest first, and those of one partition in offset order. Each batch is
// stored in the transaction that deletes its dead letters, so a redrive that failed can be repeated,
// and several can run at once.
func (s *Replayer) Redrive(ctx context.Context, req Redrive) (Redriven, error) {
	if !req.DryRun {
		req.Filter.Most = countedMost
	}
	r := &redrive{Replayer: s, req: req}
	err := req.Step(ctx, func(ctx context.Context) (err error) {
		f := req.Filter
		r.out.OnlyGroup, err = s.onlyGroup(ctx, req.OnlyGroup, f.Tenant, f.Queue, f.ToQueue, f.ConsumerGroup)
		return err
	})
	switch {
	case err != nil:
	case r.out.OnlyGroup:
		err = r.runByGroup(ctx)
	default:
		err = r.run(ctx)
	}
	if err != nil {
		return Redriven{}, err
	}
	return r.out, nil
}

// redrive is the state of one call. Its filter collects the unreadable dead letters.
type redrive struct {
	*Replayer
	req       Redrive
	onlyGroup string // of the messages that are being replayed, or ""
	out       Redriven
}

// runByGroup redrives the dead letters of each group in turn, because a segment is for one group.
func (r *redrive) runByGroup(ctx context.Context) error {
	var groups []FailedGroup
	f := &r.req.Filter
	err := r.req.Step(ctx, func(ctx context.Context) (err error) {
		groups, err = r.Store.Groups(ctx, f.Tenant, f.Queue, f.ConsumerGroup)
		for i := 0; i < len(groups) && err == nil && f.ToQueue != f.Queue; i++ {
			var there []FailedGroup
			there, err = r.Store.Groups(ctx, f.Tenant, f.ToQueue, groups[i].Name)
			groups[i].Reads = err == nil && there[0].Reads
		}
		return err
	})
	// A call that finds nothing may repeat one whose commit no standby has confirmed, so it must write too.
	if err == nil && len(groups) == 0 && !r.req.DryRun {
		err = r.dropReplayed(ctx)
	}
	if err == nil && len(groups) == 0 {
		_, err = r.count(ctx) // it reports an unknown queue
	}
	for i := 0; i < len(groups) && err == nil; i++ {
		switch f.ConsumerGroup, r.onlyGroup = groups[i].Name, groups[i].Name; {
		case f.ConsumerGroup == SendGroup, f.ConsumerGroup == store.TimerGroup:
			r.onlyGroup = ""
			err = r.run(ctx)
		case groups[i].Reads:
			err = r.run(ctx)
		default:
			var left store.RedriveCounts
			left, err = r.count(ctx)
			r.out.GroupDeleted += left.Ready + left.Replayed + left.KeyMissing
		}
	}
	return err
}

// run redrives what the filter matches, and adds the outcome to r.out.
func (r *redrive) run(ctx context.Context) error {
	if !r.req.DryRun {
		err := r.replayAll(ctx)
		if err == nil {
			err = r.dropReplayed(ctx)
		}
		// Clients repeat a call that a suspension has rejected, which would exceed the limit.
		if interrupted := sqlcall.Suspended(err) && r.out.Replayed > 0; err != nil && !interrupted {
			return err
		}
	}
	left, err := r.count(ctx)
	if r.req.DryRun {
		n := min(left.Ready, int64(r.req.Limit)-r.out.Replayed)
		r.out.Replayed, r.out.Dropped, left.Ready = r.out.Replayed+n, r.out.Dropped+left.Replayed, left.Ready-n
	}
	r.out.Remaining += left.Ready
	r.out.Timers += left.Timer
	r.out.KeyMissing += left.KeyMissing
	r.out.Unreadable += left.Unreadable
	return err
}

func (r *redrive) count(ctx context.Context) (left store.RedriveCounts, err error) {
	found := false
	err = r.req.Step(ctx, func(ctx context.Context) (err error) {
		left, found, err = r.Store.RedriveCount(ctx, r.req.Filter)
		return err
	})
	if err == nil && !found {
		err = ErrNoQueue
	}
	return left, err
}

// replayAll replays messages until the limit is reached or none is left. Dead letters that are newer
// than the first plan stay, because a consumer that still fails would keep the call going.
func (r *redrive) replayAll(ctx context.Context) error {
	f := r.req.Filter
	for r.out.Replayed < int64(r.req.Limit) {
		var plan store.RedrivePlan
		f.Unreadable = r.req.Filter.Unreadable
		err := r.req.Step(ctx, func(ctx context.Context) (err error) {
			plan, err = r.Store.RedrivePlan(ctx, f, min(r.req.Limit-int(r.out.Replayed), planMessages))
			return err
		})
		if err != nil || len(plan.Messages) == 0 {
			return err
		}
		f.From, f.To = plan.Oldest, earlier(f.To, plan.Now)
		for left := plan.Messages; len(left) > 0; {
			done := 0
			err := r.req.Step(ctx, func(ctx context.Context) (err error) {
				done, err = r.replayBatch(ctx, left[:min(len(left), batchMessages)])
				return err
			})
			if err != nil {
				return err
			}
			if done == 0 {
				break // another call has taken some of the messages, so the plan is out of date
			}
			left = left[done:]
		}
	}
	return nil
}

// earlier returns the earlier of two times, of which bound may be zero for none.
func earlier(bound, at time.Time) time.Time {
	if bound.IsZero() || at.Before(bound) {
		return at
	}
	return bound
}

// replayBatch replays a prefix of the planned messages in one transaction, and returns its length.
func (r *redrive) replayBatch(ctx context.Context, planned [][]uuid.UUID) (done int, err error) {
	f := &r.req.Filter
	messages, err := r.Store.RedriveRead(ctx, *f, planned, redriveBytes)
	if err != nil {
		return 0, err
	}
	firsts := make([]uuid.UUID, len(messages))
	for i, m := range messages {
		firsts[i] = planned[m.Index][0]
	}
	originals, err := r.Store.Originals(ctx, f.Tenant, firsts)
	if err != nil {
		return 0, err
	}
	var writes []partitionWrite
	var ids []uuid.UUID
	var n int64
	for _, m := range messages {
		if m.Index != done {
			break // skipping a message that has other dead letters left would reorder its partition
		}
		done++
		own := planned[m.Index]
		if m.Payload == nil || len(m.Payload)+len(m.Headers) > payloadMax {
			f.Unreadable = append(f.Unreadable, own[0])
			continue
		}
		frame, err := r.frame(own[0], m.Payload, withOriginal(m.Headers, originals[own[0]]), r.req.ProducerSub)
		if err != nil {
			return 0, err
		}
		if len(writes) == 0 || writes[len(writes)-1].partition != m.Partition {
			writes = append(writes, partitionWrite{partition: m.Partition})
		}
		last := &writes[len(writes)-1]
		last.frames, ids, n = append(last.frames, frame), append(ids, own...), n+1
	}
	if n == 0 {
		return done, nil
	}
	stored, err := r.push(ctx, f.Tenant, f.ToQueue, writes, func(ctx context.Context, packed []segment.Packed) (bool, error) {
		return r.Store.MoveMany(ctx, packed, ids, r.onlyGroup)
	})
	if !stored {
		return 0, err
	}
	r.out.Replayed += n
	return done, nil
}

// dropReplayed deletes the matching dead letters whose message was replayed from another one.
func (r *redrive) dropReplayed(ctx context.Context) error {
	for n := int64(1); n > 0; r.out.Dropped += n {
		err := r.req.Step(ctx, func(ctx context.Context) (err error) {
			n, err = r.Store.RedriveDrop(ctx, r.req.Filter, dropRows)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
