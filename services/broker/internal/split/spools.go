package split

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
)

// awaitSpools waits until every spool has reported that it holds no message of the tenants.
func (r *run) awaitSpools(ctx context.Context) error {
	if err := r.await(ctx, r.timeout, r.from.readState); err != nil {
		return err
	}
	since := r.from.state.Now
	return r.await(ctx, r.timeout, func(ctx context.Context) error {
		spools, err := r.from.SpoolsHolding(ctx, r.tenants, since)
		if err != nil || len(spools) == 0 {
			return r.from.named(err)
		}
		problems := make([]string, len(spools))
		for i, spool := range spools {
			problems[i] = describeSpool(spool)
		}
		err = fmt.Errorf("the spools must be drained first: %s", shortList(problems))
		// The messages of a suspended tenant cannot drain.
		if r.split.Unfinished() && slices.ContainsFunc(spools, func(s store.SpoolReport) bool { return s.Messages > 0 && s.ReportedAt.After(since) }) {
			return finalError{err}
		}
		return err
	})
}

func describeSpool(s store.SpoolReport) string {
	switch {
	case s.ID == uuid.Nil:
		return fmt.Sprintf("broker %q is of an older release, which does not report its spool", s.Broker)
	case s.Messages > 0:
		return fmt.Sprintf("spool %s of broker %q holds %s of these tenants", s.ID, s.Broker, count(int(s.Messages), "message"))
	}
	return fmt.Sprintf("spool %s of broker %q has not reported since %s", s.ID, s.Broker, s.ReportedAt.UTC().Format(time.RFC3339))
}
