package produce

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// resolve marks the messages that a forwarded push without a response has stored, and leaves the missing ones pending
// (invariant forwarded-pushes). If the database cannot tell, they fail as unsure, and a spool can resolve them later.
func (r *Router) resolve(ctx context.Context, lost Attempt, deadline time.Time, parts []Part) {
	_, err, _ := r.revoking.Do(strconv.FormatInt(lost.Fence, 10), func() (any, error) {
		return nil, dbcall.RetryRead(ctx, deadline, func(ctx context.Context) error { return r.Fuser.Finder.Revoke(ctx, lost.Fence) })
	})
	for i := range parts {
		if err == nil {
			err = r.resolvePart(ctx, lost, deadline, &parts[i])
		}
		for n := 0; err != nil && n < len(parts[i].Messages); n++ {
			m := &parts[i].Messages[n]
			m.Outcome, m.Err, m.Fence = Failed, err, lost.Fence
		}
	}
}

func (r *Router) resolvePart(ctx context.Context, lost Attempt, deadline time.Time, p *Part) error {
	release, err := r.Fuser.Admission.AcquireShared(ctx, limits.ClassPush)
	if errors.Is(err, ErrOverloaded) {
		err = context.DeadlineExceeded // ErrOverloaded would promise that nothing was stored
	}
	if err != nil {
		return err
	}
	defer release()
	messages := make([]*Message, len(p.Messages))
	for n := range messages {
		messages[n] = &p.Messages[n]
	}
	return dbcall.RetryRead(ctx, deadline, func(ctx context.Context) error {
		stored, err := r.Fuser.Resolve(ctx, lost, p.Key, messages)
		if stored > 0 {
			r.Fuser.Announcer.Pushed(p.Tenant, p.Queue, p.Partition, stored)
		}
		return err
	})
}
