package split

import (
	"context"
	"errors"
	"fmt"

	"github.com/queenmq/queen/pkg/store"
)

var errCommitted = errors.New("the split cannot be abandoned, because the new cell may be active; " +
	"if its database is destroyed for good, add --force")

// undo resumes the tenants after a failure, unless the promotion has been requested.
func (r *run) undo(ctx context.Context) error {
	if !r.joined || r.split.Phase != store.SplitSuspending && r.split.Phase != store.SplitSuspended || r.copyIsActive() {
		return nil
	}
	return r.abandonIn(context.WithoutCancel(ctx), store.SplitSuspending, store.SplitSuspended)
}

func (r *run) abandonIn(ctx context.Context, phases ...store.SplitPhase) error {
	return r.await(ctx, r.timeout, func(ctx context.Context) error {
		latest, err := r.from.AbandonSplit(ctx, r.split.ID, r.force, phases...)
		if err == nil {
			r.split = latest
		}
		return r.from.named(err)
	})
}

// abandonSplit implements --abandon.
func (r *run) abandonSplit(ctx context.Context) error {
	switch {
	case r.split.Phase == store.SplitFinished, r.split.Phase == store.SplitActive:
		return errors.New("the latest split has finished, so it cannot be abandoned")
	case r.split.Phase == store.SplitCommitted && !r.force:
		return errCommitted
	case !r.split.Unfinished() && (!r.force || len(r.split.Standby) == 0):
		r.progress("there is no unfinished split")
		return nil
	}
	if err := r.checkOtherSide(ctx); err != nil {
		return err
	}
	if r.dryRun {
		r.progress("dry run: the split can be abandoned, and nothing was changed")
		return nil
	}
	phases := []store.SplitPhase{store.SplitSuspending, store.SplitSuspended, store.SplitPromoting}
	if r.force {
		phases = append(phases, r.split.Phase)
	}
	if err := r.abandonIn(ctx, phases...); err != nil {
		return err
	}
	if r.split.Phase != store.SplitAbandoned {
		return errCommitted
	}
	r.printAbandoned()
	return nil
}

// checkOtherSide looks for evidence against abandoning. --to may be missing or gone.
func (r *run) checkOtherSide(ctx context.Context) error {
	if r.to == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, minAttemptTime)
	defer cancel()
	switch err := r.to.read(ctx); {
	case err != nil:
		r.progress("note: continuing without %v", err)
	case r.copyIsActive():
		return fmt.Errorf("the split cannot be abandoned, because the new cell at %s is active", r.to)
	case r.force && !r.to.state.Standby:
		return fmt.Errorf("--force is not allowed while %s runs as a primary", r.to)
	}
	return nil
}

// copyIsActive can be true in any phase, because a failover may take commits of the old cell back.
func (r *run) copyIsActive() bool {
	return r.to.isCellOf(r.split) || r.to.cell.Split.ID == r.split.ID && r.to.cell.Split.Phase == store.SplitActive
}
