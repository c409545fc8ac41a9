package split

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// run is one execution of the command.
type run struct {
	options
	out      io.Writer
	from, to *server // to is nil for --abandon without --to

	split Record // as the old cell last reported it
	// joined is set once the command may have changed something, and began if it suspended the tenants.
	joined bool
	began  time.Time
	slot   string // the standby's replication slot, if it was seen
}

func (r *run) execute(ctx context.Context) (err error) {
	if r.from, err = openServer(ctx, "--from", r.fromURL, !r.force); err != nil {
		return err
	}
	defer r.from.DB.Close()
	if r.toURL != "" {
		if r.to, err = openServer(ctx, "--to", r.toURL, false); err != nil {
			return err
		}
		defer r.to.DB.Close()
	}
	if err := r.readOldCell(ctx); err != nil {
		return err
	}
	if r.abandon {
		return r.abandonSplit(ctx)
	}
	return r.moveTenants(ctx)
}

func (r *run) readOldCell(ctx context.Context) error {
	if err := r.from.DB.Locate(ctx); err != nil {
		return r.from.named(err)
	}
	if err := r.from.checkSchema(ctx); err != nil {
		return err
	}
	r.split = r.from.cell.Split
	return r.checkSameTenants()
}

func (r *run) moveTenants(ctx context.Context) error {
	r.progress("checking %s and %s", r.from, r.to)
	if err := r.checkServers(ctx); err != nil {
		return err
	}
	check := r.checkNewSplit
	if r.split.Unfinished() {
		check = r.checkUnfinishedSplit
	} else if r.to.isCellOf(r.split) && slices.Equal(r.tenants, r.split.Tenants) {
		r.progress("this split has already finished")
		r.printNextSteps()
		return nil
	}
	if err := check(ctx); err != nil {
		return err
	}
	if r.dryRun {
		r.progress("dry run: all checks passed, and nothing was changed")
		return nil
	}
	if err := r.begin(ctx); err != nil {
		return err
	}
	if err := r.finish(ctx); err != nil {
		return errors.Join(err, r.undo(ctx))
	}
	r.printNextSteps()
	return nil
}

// begin suspends the tenants, or joins the unfinished split.
func (r *run) begin(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if r.split.Unfinished() {
		r.joined = true
		return nil
	}
	r.progress("suspending %s", count(len(r.tenants), "tenant"))
	r.began = time.Now()
	// A signal must not leave the outcome unknown.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), max(r.timeout, minAttemptTime))
	defer cancel()
	split, err := r.from.BeginSplit(ctx, r.tenants, r.standbyIDs())
	if sqlcall.Ambiguous(err) {
		r.split = Record{Phase: SplitSuspending}
	}
	if err != nil {
		return r.from.named(err)
	}
	r.split, r.joined = split, true
	// Another command may have begun its split since the checks.
	if err := r.checkSameTenants(); err != nil {
		return err
	}
	return r.checkSameStandby()
}

// standbyIDs returns the server ids of the standby that no server of the old cell is known to share.
func (r *run) standbyIDs() []string {
	name := r.to.state.ClusterName // also the name under which a standby streams by default
	return slices.DeleteFunc(slices.Clone(r.to.cell.ServerIDs), func(id string) bool {
		return slices.Contains(r.from.cell.ServerIDs, id) || id == "name "+name && slices.Contains(r.otherStandbys(), name)
	})
}

// finish does the work of each remaining phase.
func (r *run) finish(ctx context.Context) error {
	steps := map[Phase]func(context.Context) error{
		SplitSuspending: r.completeSuspension,
		SplitSuspended:  r.awaitReplay,
		SplitPromoting:  r.promote,
		SplitCommitted:  r.activate,
	}
	for r.split.Phase != SplitFinished {
		step, ok := steps[r.split.Phase]
		if !ok {
			return fmt.Errorf("the split is in phase %q, which this version cannot continue", r.split.Phase)
		}
		phase := r.split.Phase
		if err := step(ctx); err != nil {
			return err
		}
		if r.split.Phase != phase {
			continue // another command or a failover has changed it
		}
		err := r.await(ctx, r.timeout, func(ctx context.Context) error { return r.follow(r.from.AdvanceSplit(ctx, r.split)) })
		if err != nil {
			return err
		}
	}
	return nil
}

// follow takes the split that the old cell has returned, and fails unless it is still this one.
func (r *run) follow(latest Record, err error) error {
	if err != nil {
		return r.from.named(err)
	}
	same := latest.ID == r.split.ID
	r.split, r.joined = latest, same
	switch {
	case !same:
		return finalError{errors.New("the old cell no longer has this split: another has replaced it, or a failover has taken it back")}
	case latest.Phase == SplitAbandoned:
		return finalError{errors.New("another command has abandoned the split")}
	}
	return nil
}

const (
	pollInterval = 50 * time.Millisecond
	// minAttemptTime lets an attempt that began within a short limit finish on a busy server.
	minAttemptTime = 10 * time.Second
	// A wait is reported after firstReport, and then every reportInterval.
	firstReport    = 3 * time.Second
	reportInterval = 10 * time.Second
)

// finalError is an error that waiting cannot end.
type finalError struct{ error }

// await repeats attempt until it succeeds, returns a finalError, or limit has passed. Errors of the
// databases are repeated too, because either may restart or fail over during a split.
func (r *run) await(ctx context.Context, limit time.Duration, attempt func(context.Context) error) error {
	deadline, report := time.Now().Add(limit), time.Now().Add(firstReport)
	for {
		limited, cancel := context.WithTimeout(ctx, max(r.timeout, minAttemptTime))
		err := attempt(limited)
		cancel()
		switch {
		case err == nil, errors.As(err, new(finalError)):
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("%w (waited %s)", err, limit)
		case !lifecycle.Sleep(ctx, pollInterval):
			return context.Cause(ctx)
		case time.Now().After(report):
			report = time.Now().Add(reportInterval)
			r.progress("waiting: %v", err)
		}
	}
}

// awaitGone waits until all that the first call of list returns has gone. Later arrivals do not count.
func (r *run) awaitGone(ctx context.Context, limit time.Duration, problem string, list func(context.Context) ([]string, error)) error {
	var left []string
	return r.await(ctx, limit, func(ctx context.Context) error {
		now, err := list(ctx)
		if err != nil {
			return err
		}
		if left != nil {
			now = slices.DeleteFunc(now, func(item string) bool { return !slices.Contains(left, item) })
		}
		if left = now; len(left) > 0 {
			return fmt.Errorf("%s: %s", problem, shortList(left))
		}
		return nil
	})
}

var errCommitted = errors.New("the split cannot be abandoned, because the new cell may be active; " +
	"if its database is destroyed for good, add --force")

// undo resumes the tenants after a failure, unless the promotion has been requested.
func (r *run) undo(ctx context.Context) error {
	if !r.joined || r.split.Phase != SplitSuspending && r.split.Phase != SplitSuspended || r.copyIsActive() {
		return nil
	}
	return r.abandonIn(context.WithoutCancel(ctx), SplitSuspending, SplitSuspended)
}

func (r *run) abandonIn(ctx context.Context, phases ...Phase) error {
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
	case r.split.Phase == SplitFinished, r.split.Phase == SplitActive:
		return errors.New("the latest split has finished, so it cannot be abandoned")
	case r.split.Phase == SplitCommitted && !r.force:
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
	phases := []Phase{SplitSuspending, SplitSuspended, SplitPromoting}
	if r.force {
		phases = append(phases, r.split.Phase)
	}
	if err := r.abandonIn(ctx, phases...); err != nil {
		return err
	}
	if r.split.Phase != SplitAbandoned {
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
	return r.to.isCellOf(r.split) || r.to.cell.Split.ID == r.split.ID && r.to.cell.Split.Phase == SplitActive
}
