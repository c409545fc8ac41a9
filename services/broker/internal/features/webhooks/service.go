package webhooks

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/wakeup"
)

const (
	syncEvery   = time.Second
	syncTimeout = 4 * time.Second
	// syncPause is the least time between two calls, however many hints arrive.
	syncPause = 10 * time.Millisecond
	// maxStopReserve is the end of a broker's time to stop, in which no request may go on.
	maxStopReserve = 3 * time.Second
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
	stopBy  time.Time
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
			return s.sync(ctx, false) // the guard needs the names before the first request
		},
		Stop: func(ctx context.Context) error {
			s.stopBy, _ = ctx.Deadline()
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
		_ = s.sync(ctx, s.deps.Sender.Enabled() && ready() == nil)
		return min(max(time.Since(began), syncPause), syncEvery/10)
	})
}

// Kick has the Service call the database now.
func (s *Service) Kick() { s.poll.Kick() }

// stopReserve is the time that a stopping broker keeps for the acks, the last call and its other components.
func (s *Service) stopReserve() time.Duration {
	return min(maxStopReserve, s.deps.Config.Server.ShutdownTimeout/4)
}

// leave stops all runners and ends the lease, so that no webhook waits for it to expire. Until then it renews the
// lease for the requests that are under way, and gives up each webhook as soon as that has none.
func (s *Service) leave(ctx context.Context) {
	defer s.deps.Sender.Close()
	reserve := s.stopReserve()
	s.mu.Lock()
	for _, r := range s.runners {
		r.stop(time.Until(s.stopBy) - reserve)
	}
	s.mu.Unlock()
	draining, drained := context.WithCancelCause(ctx)
	go func() {
		s.running.Wait()
		drained(pgdb.ErrAbandoned)
	}()
	s.run(draining, func() error { return lifecycle.ErrStop })
	if s.lease.confirmed {
		ctx, cancel := context.WithTimeoutCause(ctx, min(reserve, time.Until(s.stopBy)/2), pgdb.ErrAbandoned)
		defer cancel()
		_ = s.sync(ctx, false) // otherwise the lease expires
	}
	s.lease.end()
}

// sync makes the periodic call and follows its result. takes says whether this broker accepts webhooks.
func (s *Service) sync(ctx context.Context, takes bool) error {
	if s.lease == nil || s.lease.ended() {
		s.lease = newBrokerLease()
	}
	in := SyncCall{Lease: s.lease.id, NewLease: !s.lease.confirmed, Broker: s.deps.Config.Server.ServerID, Takes: takes, Version: s.directory.Load().version}
	in.Running, in.Reports = s.reports()
	began := time.Now()
	limited, cancel := context.WithTimeoutCause(ctx, syncTimeout, pgdb.ErrAbandoned)
	defer cancel()
	out, err := s.deps.database().SyncWebhooks(limited, &in)
	if err != nil && !s.failing && ctx.Err() == nil && len(in.Running) > 0 {
		s.deps.Logger.WarnContext(ctx, "the lease on webhooks was not renewed, and their requests will be cancelled if that goes on", logging.Err(err))
	}
	if s.failing = err != nil; s.failing {
		return err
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
	s.assign(ctx, &out, takes)
	return nil
}

// knownAfter is the time after which every broker that reaches the database knows of a change, even without hints.
const knownAfter = syncEvery + 250*time.Millisecond

// Changed tells the brokers about a committed change of a webhook, and returns when they have read it, or
// after knownAfter. Requests that begin after the response to a PUT therefore have its URL and secret.
func (s *Service) Changed(ctx context.Context) {
	ctx, cancel := context.WithTimeoutCause(s.deps.Admission.Admitting(ctx, limits.ClassConfigure), knownAfter, pgdb.ErrAbandoned)
	defer cancel()
	// Before the first webhook, brokers have no leases that could show what they have read.
	first := len(s.directory.Load().groups) == 0
	changed, _, err := s.deps.database().WebhooksSynced(ctx)
	readHere := s.poll.Next()
	s.deps.Announcer.FlagsChanged()
	if first || err != nil {
		readHere = nil
	}
	select {
	case <-ctx.Done():
		return
	case <-readHere:
	}
	for pause := syncPause; ; pause += pause / 2 {
		if _, synced, err := s.deps.database().WebhooksSynced(ctx); err == nil && !synced.Before(changed) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// Deleted calls Changed if a webhook was deleted along with a group or, if group is empty, with a queue.
func (s *Service) Deleted(ctx context.Context, tenant uuid.UUID, queue, group string) {
	if s.directory.Load().has(tenant, queue, group) {
		s.Changed(ctx)
	}
}

// leaseTrusted is how long a broker sends requests after it began its last successful renewal. The
// database keeps the lease for 15 seconds, so they have ended when another broker takes over.
const leaseTrusted = 10 * time.Second

// brokerLease is the lease under which this broker runs webhooks (invariant one-broker-per-webhook). The id
// of one that has ended is never used again.
type brokerLease struct {
	id        uuid.UUID
	confirmed bool // the database has it
	done      <-chan struct{}
	cancel    func()
	expiry    *time.Timer
}

func newBrokerLease() *brokerLease {
	ctx, cancel := context.WithCancel(context.Background())
	return &brokerLease{id: uuid.New(), done: ctx.Done(), cancel: cancel, expiry: time.AfterFunc(leaseTrusted, cancel)}
}

// renewed records the success of a renewal that was sent at began.
func (l *brokerLease) renewed(began time.Time) {
	l.confirmed = true
	l.expiry.Reset(leaseTrusted - time.Since(began))
}

func (l *brokerLease) end() {
	l.expiry.Stop()
	l.cancel()
}

func (l *brokerLease) ended() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}
