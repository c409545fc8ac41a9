// Package top measures the rates and the backlog of queues and groups, and draws them on a terminal.
//
// The API's own rates are written once a minute, and a broker's counters cover only that broker. So
// the rates here are differences between two live readings of a queue and its groups.
package top

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// readers is the number of queues that are read at once.
const readers = 4

// Sampler reads a broker again and again. It is for one goroutine.
type Sampler struct {
	Client *client.Client
	// Queues names the queues to watch. Without any, each sample picks the Limit busiest.
	Queues []string
	Limit  int

	listed map[string]client.MessageCounts
	last   map[string]reading
}

// reading holds the counts of one queue at one moment.
type reading struct {
	at     time.Time
	queue  client.Queue
	groups []groupReading
}

type groupReading struct {
	client.Group
	leased int64
}

// Sample reads the queues. The rates of a queue that the last sample did not read are nil.
func (s *Sampler) Sample(ctx context.Context) (Frame, error) {
	names, frame := s.Queues, Frame{Time: time.Now().UTC().Truncate(time.Millisecond), Queues: []Queue{}}
	if len(names) == 0 {
		all, err := s.busiestFirst(ctx)
		if err != nil {
			return frame, fmt.Errorf("list the queues: %w", err)
		}
		names = all[:min(len(all), s.Limit)]
		frame.OtherQueues = len(all) - len(names)
	}
	readings, errs := make([]reading, len(names)), make([]error, len(names))
	var running sync.WaitGroup
	for first := range readers {
		running.Go(func() {
			for i := first; i < len(names); i += readers {
				if readings[i], errs[i] = s.read(ctx, names[i]); client.Temporary(errs[i]) {
					return
				}
			}
		})
	}
	running.Wait()

	current := map[string]reading{}
	for i, name := range names {
		// A queue may be deleted at any time. Only a name that never matched is a mistake.
		if errors.Is(errs[i], client.ErrNotFound) && (len(s.Queues) == 0 || s.last != nil) {
			continue
		}
		if errs[i] != nil {
			return frame, fmt.Errorf("read queue %q: %w", name, errs[i])
		}
		current[name] = readings[i]
		frame.Queues = append(frame.Queues, compare(s.last[name], readings[i]))
	}
	s.last = current
	slices.SortFunc(frame.Queues, func(a, b Queue) int {
		return cmp.Or(cmp.Compare(b.activity(), a.activity()), cmp.Compare(b.Pending, a.Pending), cmp.Compare(a.Name, b.Name))
	})
	return frame, nil
}

// busiestFirst orders all queues by the change since the last call, and then by their backlog. It
// does not use Client.Queues, because only the list without pages counts messages live.
func (s *Sampler) busiestFirst(ctx context.Context) ([]string, error) {
	var list struct{ Queues []client.QueueSummary }
	if err := s.Client.Do(ctx, client.Request{Path: "/api/v1/resources/queues"}, &list); err != nil {
		return nil, err
	}
	listed, change := map[string]client.MessageCounts{}, map[string]int64{}
	for _, queue := range list.Queues {
		now, before := queue.Messages, s.listed[queue.Name]
		listed[queue.Name] = now
		// The first call has seen no change. Otherwise the second would pick other queues, which have no rates.
		if s.listed != nil {
			change[queue.Name] = max(now.Total-before.Total, before.Total-now.Total) + max(before.Pending-now.Pending, 0)
		}
	}
	s.listed = listed
	return slices.SortedFunc(maps.Keys(listed), func(a, b string) int {
		return cmp.Or(cmp.Compare(change[b], change[a]), cmp.Compare(listed[b].Pending, listed[a].Pending), cmp.Compare(a, b))
	}), nil
}

func (s *Sampler) read(ctx context.Context, name string) (reading, error) {
	queue, err := s.Client.Queue(ctx, name)
	if err != nil {
		return reading{}, err
	}
	r := reading{at: time.Now(), queue: queue}
	for group, err := range s.Client.Groups(ctx, client.GroupFilter{Queue: name, Sort: "name"}) {
		if err != nil {
			return r, err
		}
		var depth client.Depth
		if group.PartitionsLeased > 0 {
			if depth, err = s.Client.Depth(ctx, name, client.DepthOptions{Group: group.Name}); err != nil {
				return r, err
			}
		}
		r.groups = append(r.groups, groupReading{group, depth.Processing})
	}
	return r, nil
}
