package webhooks

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/wakeup"
)

const (
	syncEvery   = time.Second
	syncTimeout = 4 * time.Second
	// syncPause is the least time between two calls, however many hints arrive.
	syncPause = 10 * time.Millisecond
	// maxStopGrace is how long requests may go on when their webhook leaves this broker.
	maxStopGrace = 5 * time.Second
)

// Deps is what the Service, its runners and the Admin share.
type Deps struct {
	*core.Core
	// Consumer pops without the guard that keeps clients from the groups of webhooks.
	Consumer core.Messages
	Admin    *admin.Service
	Sender   *Sender
}

// Service runs this broker's share of the webhooks. It is safe for concurrent use.
type Service struct {
	deps       Deps
	metrics    *metrics
	memory     *memory
	poll       *wakeup.Poll
	directory  atomic.Pointer[directory]
	unassigned atomic.Int64

	// Only the functions of Component use these.
	lease   *brokerLease
	failing bool
	running sync.WaitGroup

	mu      sync.Mutex // protects runners; taken before the lock of a status
	runners map[uuid.UUID]*runner
}

// Component runs webhooks for as long as ready returns nil, and leaves them to other brokers otherwise.
func (s *Service) Component(ready func() error) lifecycle.Component {
	return lifecycle.Component{
		Name: "webhooks",
		Start: func(ctx context.Context) error {
			for _, entry := range s.deps.Sender.rule.withoutEffect() {
				s.deps.Logger.WarnContext(ctx, "an entry of QUEEN_WEBHOOK_ALLOW has no effect, because link-local, multicast and unspecified addresses are never allowed",
					slog.String(logging.KeyValue, entry.String()))
			}
			s.sync(ctx, false) // the guard needs the names before the first request
			return nil
		},
		Run: func(ctx context.Context) error {
			s.run(ctx, ready)
			s.leave(context.WithoutCancel(ctx))
			return nil
		},
	}
}

func (s *Service) run(ctx context.Context, ready func() error) {
	s.poll.Run(ctx, syncEvery, func(ctx context.Context) time.Duration {
		began := time.Now()
		s.sync(ctx, s.deps.Sender.Enabled() && ready() == nil)
		return min(max(time.Since(began), syncPause), syncEvery/10)
	})
}

// Kick has the Service call the database now.
func (s *Service) Kick() { s.poll.Kick() }

// stopGrace is maxStopGrace, shortened so that a stopping broker has time for the acks and its other components.
func (s *Service) stopGrace() time.Duration {
	return min(maxStopGrace, s.deps.Config.Server.ShutdownTimeout/4)
}

// leave stops all runners and ends the lease, so that no webhook waits for it to expire.
func (s *Service) leave(ctx context.Context) {
	defer s.deps.Sender.Close()
	s.mu.Lock()
	s.stopAbove(0)
	s.mu.Unlock()
	s.running.Wait()
	if s.lease.confirmed {
		ctx, cancel := context.WithTimeoutCause(ctx, s.stopGrace()/2, pgdb.ErrAbandoned)
		defer cancel()
		s.sync(ctx, false)
	}
	s.lease.end()
}

// sync makes the periodic call and follows its result. takes says whether this broker accepts webhooks.
func (s *Service) sync(ctx context.Context, takes bool) {
	if s.lease == nil || s.lease.ended() {
		s.lease = newBrokerLease()
	}
	in := store.WebhookSync{Lease: s.lease.id, NewLease: !s.lease.confirmed, Broker: s.deps.Config.Server.ServerID, Takes: takes, Version: s.directory.Load().version}
	in.Running, in.Reports = s.reports()
	began := time.Now()
	limited, cancel := context.WithTimeoutCause(ctx, syncTimeout, pgdb.ErrAbandoned)
	defer cancel()
	out, err := s.deps.Store.SyncWebhooks(limited, &in)
	if err != nil && !s.failing && ctx.Err() == nil && len(in.Running) > 0 {
		s.deps.Logger.WarnContext(ctx, "the lease on webhooks was not renewed, and their requests will be cancelled if that goes on", logging.Err(err))
	}
	if s.failing = err != nil; s.failing {
		return
	}
	if out.Version != in.Version {
		s.directory.Store(newDirectory(out.Version, out.All))
	}
	s.unassigned.Store(out.Unassigned)
	if out.Leased {
		s.lease.renewed(began)
	} else {
		s.lease.end()
	}
	s.assign(ctx, &out)
}
