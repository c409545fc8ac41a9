package waits

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wakeup"
)

const (
	// Without an announcement, a wait is checked every quickEvery until it is quickFor old, and then every slowEvery.
	quickEvery = 100 * time.Millisecond
	quickFor   = 2 * time.Second
	slowEvery  = time.Second
	// checkShare limits the checks to a part of the time.
	checkShare = 4
	// checkBatch is how many ranges one statement asks about, and checkTimeout bounds it.
	checkBatch   = 4096
	checkTimeout = 5 * time.Second
	// sampleSize is how many ranges a wait that checks itself asks about at first, besides the named ones.
	sampleSize = 8
	// smallBatch divides the statements of such waits into two classes, each of which runs one at a time.
	smallBatch = 128
)

// Poll returns the shared checks, for signal.RunPolls.
func (s *Service) Poll() signal.Poll {
	var quickAt, slowAt time.Time
	return signal.Poll{
		Name: "waits", Every: quickEvery, Kicks: s.registry.kicked, Share: checkShare, Rest: signal.Tick,
		Run: func(ctx context.Context) error {
			if s.registry.count.Load() == 0 {
				return nil
			}
			s.Forwarder.NeedHints()
			now := time.Now()
			quick, slow := !now.Truncate(quickEvery).Equal(quickAt), !now.Truncate(slowEvery).Equal(slowAt)
			quickAt, slowAt = now.Truncate(quickEvery), now.Truncate(slowEvery)
			return s.check(ctx, func(w *wait) bool { return slow || quick && now.Sub(w.began) < quickFor })
		},
	}
}

// check asks about the waits that share, if they are announced or due. After a failure they go on waiting.
func (s *Service) check(ctx context.Context, due func(*wait) bool) (err error) {
	var taken []*wait
	states := map[question]string{}
	s.registry.locked(func() {
		for _, waits := range s.registry.waits {
			for w := range waits {
				if w.shares() && w.result() == "" && (w.announced || due(w)) {
					w.announced, taken = false, append(taken, w)
					w.take(math.MaxInt, states)
				}
			}
		}
	})
	for some := range slices.Chunk(slices.Collect(maps.Keys(states)), checkBatch) {
		if err = s.ask(ctx, some, states, true); err != nil {
			break
		}
	}
	s.registry.locked(func() {
		for _, w := range taken {
			if w.apply(w.partition, states) {
				wakeup.Send(w.wake)
			}
		}
	})
	return err
}

// checkItself checks one wait, and returns its result or "". A periodic check also looks for halts and pauses.
// The last one does too, and does not queue behind other waits.
func (s *Service) checkItself(ctx context.Context, w *wait, periodic, last bool) (result string, _ error) {
	var left, named int
	s.registry.locked(func() {
		result, left, periodic, w.announced = w.result(), len(w.ranges), periodic || w.announced, false
	})
	var stopped []uuid.UUID
	if result == "" && periodic && left > sampleSize {
		err := s.admitted(ctx, func(ctx context.Context) error {
			return sqlcall.For(s.DB.DB, w.tenant).Row(ctx, "find halts", `SELECT queen.log_wait_stopped_v1($1, $2, $3)`, []any{w.tenant, w.queue, w.group}, &stopped)
		})
		if err != nil {
			return "", err
		}
	}
	s.registry.locked(func() {
		for _, p := range stopped {
			w.name(p)
		}
		named = len(w.named)
	})
	for size := named + sampleSize; result == "" && size > 0; {
		states, passed := map[question]string{}, 0
		s.registry.locked(func() { w.take(min(size, checkBatch), states) })
		if err := s.askInTurn(ctx, w, states, last); err != nil {
			return "", err
		}
		s.registry.locked(func() {
			for q := range states {
				if w.apply(q.partition, states) {
					passed++
				}
			}
			result = w.result()
		})
		if named -= len(states); 2*passed >= len(states) {
			size = max(named, 4*passed)
		} else {
			size = named
		}
	}
	return result, nil
}

// askInTurn keeps the waits that check themselves to two connections, and the small checks from queueing behind large ones.
func (s *Service) askInTurn(ctx context.Context, w *wait, states map[question]string, atOnce bool) error {
	if turn := s.turns[min(len(states)/smallBatch, 1)]; !atOnce {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.admitted(ctx, func(ctx context.Context) error {
		return s.ask(ctx, slices.Collect(maps.Keys(states)), states, w.shares())
	})
}

// ask adds the states of some ranges. single says that each is the only one of its wait.
func (s *Service) ask(ctx context.Context, questions []question, states map[question]string, single bool) error {
	var tenants, partitions []uuid.UUID
	var groups []string
	var froms, tos []int64
	for _, q := range questions {
		tenants, groups, partitions = append(tenants, q.tenant), append(groups, q.group), append(partitions, q.partition)
		froms, tos = append(froms, q.from), append(tos, q.to)
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	rows, err := sqlcall.Rows[struct {
		At    int
		State string
	}](ctx, sqlcall.ForAll(s.DB.DB), "check waits", `SELECT r_at, r_state FROM queen.log_wait_states_v1($1, $2, $3, $4, $5, $6)`,
		tenants, groups, partitions, froms, tos, single)
	for _, row := range rows {
		states[questions[row.At]] = row.State
	}
	return err
}
