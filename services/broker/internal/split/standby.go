package split

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"
)

// checkOrigin tells a standby of the cell from the other servers with its system identifier.
func (r *run) checkOrigin(context.Context) error {
	from, to := r.from.cell.Installation, r.to.cell.Installation
	switch {
	case from != to && from != uuid.Nil && to != uuid.Nil:
		return fmt.Errorf("%s belongs to another cell: its installation is %s, and that of --from is %s", r.to, to, from)
	case !r.to.state.Standby:
		return fmt.Errorf("%s is not a standby: it was promoted or copied earlier, and lacks the writes since; make a new standby", r.to)
	}
	return nil
}

// checkStandby requires that the standby follows the primary, and can leave it.
func (r *run) checkStandby(ctx context.Context) error {
	// A standby that has just started needs a moment to connect.
	err := r.await(ctx, r.maxLag, func(ctx context.Context) error {
		if err := r.to.readState(ctx); err != nil {
			return err
		}
		switch to := r.to.state; {
		case !to.Standby:
			return finalError{r.checkOrigin(ctx)}
		case to.Paused:
			return finalError{fmt.Errorf("%s lags, because its replay is paused; run SELECT pg_wal_replay_resume() on it", r.to)}
		case to.Delayed:
			return finalError{fmt.Errorf("%s lags, because it is a delayed standby; set its recovery_min_apply_delay to 0", r.to)}
		case to.Timeline == 0:
			return fmt.Errorf("%s is not streaming from a primary; check its primary_conninfo and its log", r.to)
		case to.Timeline != r.from.state.Timeline:
			return fmt.Errorf("%s follows another primary: it is on timeline %d, and --from on %d", r.to, to.Timeline, r.from.state.Timeline)
		}
		return r.from.readState(ctx)
	})
	if err != nil {
		return err
	}
	r.slot = r.to.state.Slot
	if setting := r.from.state.SynchronousNames; !canCommit(setting, r.otherStandbys()) {
		return fmt.Errorf("the old cell could not commit without %s, which streams as %q: its synchronous_standby_names is %q; "+
			"split with an additional standby that has an application_name of its own, or clear that setting first",
			r.to, streamingName(r.to.state.ConnInfo), setting)
	}
	return r.checkPromotion()
}

// otherStandbys returns the names of the standbys that the old cell keeps.
func (r *run) otherStandbys() []string {
	names := standbyNames(r.from.state)
	if i := slices.Index(names, streamingName(r.to.state.ConnInfo)); i >= 0 {
		return slices.Delete(names, i, i+1)
	}
	return names
}

// checkPromotion requires that the standby can be promoted, and can commit afterwards.
func (r *run) checkPromotion() error {
	switch to := r.to.state; {
	case !canCommit(to.SynchronousNames, standbyNames(to)):
		return fmt.Errorf("%s could not commit after its promotion: its synchronous_standby_names is %q; "+
			"clear that setting on it, or give it standbys of its own", r.to, to.SynchronousNames)
	case !to.MayPromote && !r.waitForPromotion:
		return fmt.Errorf("the role of %s may not promote it; on the primary, run GRANT EXECUTE ON FUNCTION pg_promote TO %q, "+
			"or use --wait-for-promotion", r.to, to.User)
	}
	return nil
}

// checkLag measures the wait for the replay, which the tenants would spend suspended.
func (r *run) checkLag(ctx context.Context) error {
	if err := r.from.readState(ctx); err != nil {
		return err
	}
	return r.await(ctx, r.maxLag, func(ctx context.Context) error {
		if err := r.to.readState(ctx); err != nil {
			return err
		}
		if !r.to.state.Standby {
			return finalError{r.checkOrigin(ctx)}
		}
		if behind := r.from.state.Position - r.to.state.Position; behind > 0 {
			return fmt.Errorf("%s lags behind the primary by at least %d bytes of WAL; let it catch up, or raise --max-lag", r.to, behind)
		}
		return nil
	})
}
