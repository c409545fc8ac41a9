package split

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// checkServers requires that the two URLs name the same database on two servers of one origin.
func (r *run) checkServers(ctx context.Context) error {
	if err := errors.Join(r.from.readState(ctx), r.to.readState(ctx)); err != nil {
		return err
	}
	switch from, to := r.from.state, r.to.state; {
	case from.System != to.System:
		return fmt.Errorf("%s is not a physical standby of %s: their system identifiers are %s and %s", r.to, r.from, to.System, from.System)
	case from.Started.Equal(to.Started):
		return errors.New("--from and --to are the same server; --to must be a physical standby of --from")
	case from.Database != to.Database:
		return fmt.Errorf("--from names the database %q and --to %q, but both must name the cell's", from.Database, to.Database)
	}
	for _, s := range []*server{r.from, r.to} {
		if !s.state.SeesStatistics {
			return fmt.Errorf("the role of %s cannot see the state of replication; on the primary, run GRANT pg_read_all_stats TO %q", s, s.state.User)
		}
		if s.state.ReadOnly {
			return fmt.Errorf("%s has default_transaction_read_only on; reset it", s)
		}
	}
	return r.to.checkSchema(ctx)
}

func (r *run) checkNewSplit(ctx context.Context) error {
	for _, check := range []func(context.Context) error{
		r.checkOrigin, r.checkStandby, r.checkTenants, r.checkSessions, r.checkWriters, r.awaitSpools, r.checkLag,
	} {
		if err := check(ctx); err != nil {
			return err
		}
	}
	r.progress("%s can move: %s", count(len(r.tenants), "tenant"), shortList(uuid.UUIDs(r.tenants).Strings()))
	r.progress("note: the messages in their ephemeral queues do not move")
	if r.slot != "" {
		r.progress("note: the replication slot %q must be dropped after the split", r.slot)
	}
	return nil
}

func (r *run) checkUnfinishedSplit(ctx context.Context) error {
	if err := r.checkSameStandby(); err != nil {
		return err
	}
	r.progress("found the unfinished split in phase %q", r.split.Phase)
	if r.slot = r.to.state.Slot; r.to.state.Standby {
		return r.checkPromotion()
	}
	return nil
}

func (r *run) checkSameTenants() error {
	if r.split.Unfinished() && len(r.tenants) > 0 && !slices.Equal(r.tenants, r.split.Tenants) {
		return fmt.Errorf("a split with another list of tenants is unfinished: %s", strings.Join(uuid.UUIDs(r.split.Tenants).Strings(), ","))
	}
	return nil
}

func (r *run) checkSameStandby() error {
	if !r.to.isStandbyOf(r.split) {
		return r.otherServerError()
	}
	return nil
}

func (r *run) otherServerError() error {
	return fmt.Errorf("%s is not the standby with which the unfinished split began, or has crashed since", r.to)
}

func (r *run) checkTenants(ctx context.Context) error {
	obstacles, err := r.from.SplitObstacles(ctx, r.tenants)
	if err != nil {
		return r.from.named(err)
	}
	if len(obstacles) > 0 {
		return errors.New(strings.Join(obstacles, "\n"))
	}
	roles, err := r.from.ApplicationRoles(ctx, r.tenants)
	if len(roles) > 0 && !r.applicationsMove {
		return fmt.Errorf("the roles %q may call queen.send for these tenants, which will work only in the new database; "+
			"add --applications-move to confirm that their applications and tables move too", roles)
	}
	return r.from.named(err)
}

// checkSessions looks for clients that would write to the copy as soon as it is promoted. A service
// that waits for the split keeps no session.
func (r *run) checkSessions(ctx context.Context) error {
	return r.awaitGone(ctx, r.timeout, "services or applications use the standby; stop them or point them elsewhere", r.to.ClientSessions)
}

func (r *run) checkWriters(ctx context.Context) error {
	return r.awaitGone(ctx, r.timeout, "transactions that may write for the tenants stay open", func(ctx context.Context) ([]string, error) {
		return r.from.Writers(ctx, r.tenants)
	})
}
