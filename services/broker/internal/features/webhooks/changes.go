package webhooks

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/pgdb"
)

// knownAfter is the time after which every broker that reaches the database knows of a change, even without hints.
const knownAfter = syncEvery + 250*time.Millisecond

// Changed tells the brokers about a committed change of a webhook, and returns when they have read it, or
// after knownAfter. Requests that begin after the response to a PUT therefore have its URL and secret.
func (s *Service) Changed(ctx context.Context) {
	ctx, cancel := context.WithTimeoutCause(ctx, knownAfter, pgdb.ErrAbandoned)
	defer cancel()
	// Before the first webhook, brokers have no leases that could show what they have read.
	first := len(s.directory.Load().groups) == 0
	changed, _, err := s.deps.Store.WebhooksSynced(ctx)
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
		if _, synced, err := s.deps.Store.WebhooksSynced(ctx); err == nil && !synced.Before(changed) {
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
