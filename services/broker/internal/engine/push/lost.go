package push

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/fusion/pushfusion"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// lostPush is a forwarded push that got no response.
type lostPush struct {
	fence           int64
	began, deadline time.Time
}

// resolve marks the messages that a lost push has stored, and leaves the others pending (invariant
// forwarded-pushes). If the database cannot tell, they fail as unsure, and a spool can resolve them later.
func (r *Router) resolve(ctx context.Context, lost lostPush, parts []pushfusion.Part) {
	_, err, _ := r.revoking.Do(strconv.FormatInt(lost.fence, 10), func() (any, error) {
		return nil, dbcall.RetryRead(ctx, lost.deadline, func(ctx context.Context) error { return r.Finder.Store.RevokeFence(ctx, lost.fence) })
	})
	for i := range parts {
		if err == nil {
			err = r.markStored(ctx, lost, &parts[i])
		}
		for n := 0; err != nil && n < len(parts[i].Messages); n++ {
			m := &parts[i].Messages[n]
			m.Outcome, m.Err, m.Unsure, m.Fence = pushfusion.Failed, err, true, lost.fence
		}
	}
}

func (r *Router) markStored(ctx context.Context, lost lostPush, p *pushfusion.Part) error {
	release, err := r.Fuser.Admission.AcquireShared(ctx, admission.Push)
	if errors.Is(err, ErrOverloaded) {
		err = context.DeadlineExceeded // ErrOverloaded would promise that nothing was stored
	}
	if err != nil {
		return err
	}
	defer release()
	frames := make([]*segment.Frame, len(p.Messages))
	for n := range frames {
		frames[n] = &p.Messages[n].Frame
	}
	return dbcall.RetryRead(ctx, lost.deadline, func(ctx context.Context) error {
		stored, err := r.Finder.Stored(ctx, p.Key, lost.began, frames)
		if err != nil || len(stored) == 0 {
			return err
		}
		for n, f := range frames {
			if stored[f.MessageID] {
				p.Messages[n].Outcome = pushfusion.Queued
			}
		}
		r.Fuser.Announcer.Pushed(p.Tenant, p.Queue, p.Partition, len(stored))
		return nil
	})
}
