package waits

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/sqlcall"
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
)

// Poll returns the checks of all waits, for signal.RunPolls.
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

// check asks about the waits that are announced or due. After a failure they go on waiting.
func (s *Service) check(ctx context.Context, due func(*wait) bool) error {
	taken, states := s.registry.take(due)
	defer s.registry.apply(taken, states)
	for some := range slices.Chunk(slices.Collect(maps.Keys(states)), checkBatch) {
		if err := s.ask(ctx, some, states); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) ask(ctx context.Context, questions []question, states map[question]string) error {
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
	}](ctx, sqlcall.ForAll(s.DB.DB), "check waits", `SELECT r_at, r_state FROM queen.log_wait_states_v1($1, $2, $3, $4, $5)`, tenants, groups, partitions, froms, tos)
	for _, row := range rows {
		states[questions[row.At]] = row.State
	}
	return err
}
