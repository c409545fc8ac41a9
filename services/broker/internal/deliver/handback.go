package deliver

import (
	"context"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

// A lost claim may still wait in a pooler or run in the database, and its broker may be dead. It is
// therefore handed back again after pauses that double from firstRepeat to lastRepeat. They add up to more
// than the default statement timeout.
const (
	firstRepeat = 2 * time.Second
	lastRepeat  = 32 * time.Second
)

// unusedLease is a lease whose messages no client has received (invariant forwarded-claims).
type unusedLease struct {
	id      string
	cursors []store.CursorKey // nil if they are unknown
	repeat  time.Duration     // the pause before it is handed back again; 0 for never
}

type leaseWaiter = dbcall.Waiter[unusedLease, struct{}]

// Announcer is notified when a pop ends its own lease.
type Announcer interface {
	Released(tenant, partition uuid.UUID, group, lease, queue, name string, full bool)
}

// handBack ends the lease on the claimed partitions, without counting a delivery. It undoes the autoAck of a round.
func (p *poll) handBack(ctx context.Context, claimed []store.Popped) {
	if len(claimed) == 0 {
		return
	}
	lease := unusedLease{id: p.worker}
	for i := range claimed {
		lease.cursors = append(lease.cursors, store.CursorKey{PartitionID: claimed[i].PartitionID, Group: p.req.Query.Group})
	}
	_, _ = p.unused.Do(context.WithoutCancel(ctx), lease, nil) // returnLeases logs a failure
}

// abandonLease hands back whatever a claim without a result has leased. The pop continues under a new id.
func (p *poll) abandonLease(ctx context.Context) error {
	lease := unusedLease{id: p.worker, repeat: firstRepeat}
	_, _ = p.unused.Do(context.WithoutCancel(ctx), lease, nil)
	id, err := p.newLeaseID(&p.req)
	p.worker = p.Forwarder.LeaseAt(nil, id)
	return err
}

// returnLeases hands back a batch of leases. Those of a closed link thus share the search for their
// cursors, which reads all of them.
func (s *Service) returnLeases(batch []*leaseWaiter) {
	defer dbcall.FinishAll(batch, struct{}{}, nil)
	defer s.repeatLater(batch)
	leases := make(map[string][]store.CursorKey, len(batch))
	for _, w := range batch {
		leases[w.In.id] = w.In.cursors
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), recheckTimeout, pgdb.ErrAbandoned)
	defer cancel()
	err := dbcall.RetryRead(ctx, time.Now().Add(claimTimeout), func(ctx context.Context) error {
		returned, err := s.Store.ReturnLeases(ctx, leases)
		for _, r := range returned {
			s.Announcer.Released(r.Tenant, r.PartitionID, r.Group, "", r.Queue, r.Partition, false)
		}
		return err
	})
	if err != nil {
		s.Logger.WarnContext(ctx, "could not hand back unused leases, which will expire", slog.Int(logging.KeyCount, len(batch)), logging.Err(err))
	}
}

// repeatLater schedules the next return of the lost leases of a batch, which stay together.
func (s *Service) repeatLater(batch []*leaseWaiter) {
	due := map[time.Duration][]*leaseWaiter{}
	for _, w := range batch {
		if pause := w.In.repeat; pause > 0 && pause <= lastRepeat && !s.stopping() {
			due[pause] = append(due[pause], dbcall.NewWaiter[unusedLease, struct{}](context.Background(), unusedLease{id: w.In.id, repeat: 2 * pause}))
		}
	}
	for pause, leases := range due {
		time.AfterFunc(pause, func() { s.unused.Add(leases...) })
	}
}
