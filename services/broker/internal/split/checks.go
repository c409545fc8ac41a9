package split

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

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
		if r.split.Unfinished() && slices.ContainsFunc(spools, func(s SpoolReport) bool { return s.Messages > 0 && s.ReportedAt.After(since) }) {
			return finalError{err}
		}
		return err
	})
}

func describeSpool(s SpoolReport) string {
	if s.Messages > 0 {
		return fmt.Sprintf("spool %s of broker %q holds %s of these tenants", s.ID, s.Broker, count(int(s.Messages), "message"))
	}
	return fmt.Sprintf("spool %s of broker %q has not reported since %s", s.ID, s.Broker, s.ReportedAt.UTC().Format(time.RFC3339))
}

var (
	// These two read synchronous_standby_names, which PostgreSQL has validated.
	countedList = regexp.MustCompile(`(?is)^\s*(?:any|first)?\s*(\d+)\s*\((.*)\)\s*$`)
	listedName  = regexp.MustCompile(`"(?:[^"]|"")*"|[^\s,]+`)

	// pg_stat_wal_receiver quotes no value, and lists application_name before its fallback.
	applicationName = regexp.MustCompile(`\b(?:fallback_)?application_name=(.*?)(?: \w+=|$)`)
)

// canCommit reports whether the standbys satisfy a value of synchronous_standby_names.
func canCommit(setting string, standbys []string) bool {
	needed := 1
	if m := countedList.FindStringSubmatch(setting); m != nil {
		needed, _ = strconv.Atoi(m[1])
		setting = m[2]
	}
	names := listedName.FindAllString(setting, -1)
	for i, name := range names {
		if name[0] == '"' {
			names[i] = strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
		}
	}
	for _, standby := range standbys {
		if slices.ContainsFunc(names, func(name string) bool { return name == "*" || strings.EqualFold(name, standby) }) {
			needed--
		}
	}
	return len(names) == 0 || needed <= 0
}

// streamingName returns the name under which a standby's primary knows it.
func streamingName(connInfo string) string {
	if m := applicationName.FindStringSubmatch(connInfo); m != nil {
		return m[1]
	}
	return ""
}

func standbyNames(server Replication) (names []string) {
	for _, standby := range server.Standbys {
		names = append(names, standby.Name)
	}
	return names
}
