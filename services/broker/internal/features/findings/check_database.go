package findings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// healthTimeout is that of GET /health, so that the two agree.
const healthTimeout = 5 * time.Second

// A transaction or a table beyond these limits is a finding. Small tables are often mostly dead rows.
const (
	maxTransactionTime   = 15 * time.Minute
	maxHiddenSnapshotAge = 100_000 // in transactions, because the times of another role's session are hidden
	minDeadRows          = 100_000
	maxDeadPercentage    = 50
)

// database is never cached, so that an outage shows at once.
func (c *checker) database(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	health := entry.ErrNotConnected
	if c.Gate.Connected() {
		health = c.DB.Health(ctx)
	}
	c.noDatabase = health != nil
	switch {
	case health == nil:
		state, err := c.readDatabaseState(ctx)
		c.disk(state.diskFull)
		c.rowSecurity(state)
		return err
	case pgdb.DiskFull(health): // a new session may have to write a file
		c.disk(true)
	case errors.Is(health, pgdb.ErrStandbyWait):
		c.add(Finding{
			Kind: "database", Severity: Error,
			Problem: "Commits wait for a synchronous standby, so no write is confirmed.",
			Advice:  "Start the standby, or correct synchronous_standby_names on the primary. pg_stat_replication lists the connected standbys.",
		})
	default:
		c.add(Finding{
			Kind: "database", Severity: Error,
			Problem: "The broker cannot reach its database.",
			Advice:  "Check that PostgreSQL runs and has free connections and disk space, and check the broker's PG_* variables. The logs of both have the error.",
		})
	}
	return nil
}

// disk also goes by failed pushes, because the probe misses a provider's quota, and a server that keeps
// temporary files on another volume.
func (c *checker) disk(probedFull bool) {
	if probedFull {
		c.probeSeesDisk.Store(true)
	} else if c.probeSeesDisk.Load() || !c.Calls.PushFoundDiskFull() {
		return
	}
	c.add(Finding{
		Kind: "disk-full", Severity: Error,
		Problem: "The disk of the database is full, so new messages cannot be stored.",
		Advice:  "Enlarge the volume, or delete other files from it. Do that before you delete messages, which needs room for the write-ahead log; deploy/runbooks/disk-full.md has the steps.",
	})
}

func (c *checker) rowSecurity(state databaseState) {
	if len(state.rowSecurity) == 0 {
		return
	}
	f := Finding{
		Kind: "row-security", Severity: Warning,
		Problem: fmt.Sprintf("Queen has row-level security on %s, which can hide rows from a service's role.", counted(len(state.rowSecurity), "table")),
		Detail:  strings.Join(state.rowSecurity, ", "),
		Advice: fmt.Sprintf("As the schema's owner, run `ALTER TABLE %s DISABLE ROW LEVEL SECURITY`, and the same for any other. "+
			"Privileges already keep other roles out.", state.rowSecurity[0]),
	}
	if len(state.hidden) > 0 {
		f.Severity = Error
		f.Problem = fmt.Sprintf("The broker may see no rows in %s because of row-level security, and retention stops.", counted(len(state.hidden), "table"))
		c.noDatabase = true // the other checks would pass on tables that look empty
	}
	c.add(f)
}

type postgresStats struct {
	Withheld   []string
	DeadTuples []struct {
		Table          string
		DeadTuples     int64
		DeadPercentage float64
	}
}

// session is an element of open_transactions_v1. Its times are in seconds.
type session struct {
	PID                      int
	Application, Role        string
	Backup, WaitsForLock     bool
	Transaction, Query, Idle float64
	HiddenSnapshotAge        int64
}

func (c *checker) postgres(ctx context.Context) error {
	stats, err := read(ctx, c, "PostgreSQL statistics", func(ctx context.Context) (postgresStats, error) {
		return decode[postgresStats](c.reportsDB().PostgresStats(ctx))
	})
	for _, table := range stats.DeadTuples {
		if table.DeadTuples >= minDeadRows && table.DeadPercentage > maxDeadPercentage {
			c.add(Finding{
				Kind: "dead-rows", Severity: Warning,
				Problem: fmt.Sprintf("Table %s has %d dead rows, %.0f%% of all.", table.Table, table.DeadTuples, table.DeadPercentage),
				Advice:  "Check that autovacuum is on, and that no old transaction or replication slot blocks it.",
			})
		}
	}
	if err != nil {
		return err
	}
	sessions, err := read(ctx, c, "PostgreSQL sessions", func(ctx context.Context) ([]session, error) {
		return decode[[]session](sqlcall.ForAll(c.DB.DB).JSON(ctx, "list open transactions", `SELECT queen.open_transactions_v1()`))
	})
	for _, s := range sessions {
		c.session(s)
	}
	if slices.Contains(stats.Withheld, "deadTuples") || slices.Contains(stats.Withheld, "activeQueries") {
		c.note("PostgreSQL withholds statistics, so dead rows or sessions were not checked.")
	}
	return err
}

func (c *checker) session(s session) {
	f := Finding{
		Kind: "session", Severity: Warning, Detail: fmt.Sprintf("Its application is %q, and its role %q.", s.Application, s.Role),
		Advice: fmt.Sprintf("It blocks vacuum and may hold locks. Ask its owner to end it. `SELECT pg_terminate_backend(%d)` does that too, and rolls back its work.", s.PID),
	}
	title, allowed := fmt.Sprintf("PostgreSQL session %d", s.PID), maxTransactionTime
	if s.Backup {
		title, allowed = fmt.Sprintf("A backup or an export (%s) in %s", cmp.Or(s.Application, "COPY"), title), c.MaxOverdue
		f.Advice = "Let it finish. Until then its snapshot blocks vacuum, so pops and acks can get slower. Take long dumps from a standby, or use physical backups."
	}
	switch age := func(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }; {
	case s.WaitsForLock && age(s.Query) > c.MaxOverdue:
		f.Problem = fmt.Sprintf("%s waits for a lock, in a query that began %s ago.", title, duration(age(s.Query)))
		f.Advice = fmt.Sprintf("Find the lock's holder with `SELECT pg_blocking_pids(%d)`.", s.PID)
	case !s.Backup && age(s.Idle) > c.MaxOverdue:
		f.Problem = fmt.Sprintf("%s has been idle in a transaction for %s.", title, duration(age(s.Idle)))
	case age(s.Transaction) > allowed:
		f.Problem = fmt.Sprintf("%s has kept a transaction open for %s.", title, duration(age(s.Transaction)))
	case s.HiddenSnapshotAge > maxHiddenSnapshotAge:
		f.Problem = fmt.Sprintf("%s holds a snapshot that is %d transactions old.", title, s.HiddenSnapshotAge)
	default:
		return
	}
	c.add(f)
}

func (c *checker) durability(ctx context.Context) error {
	settings, err := read(ctx, c, "PostgreSQL settings", func(ctx context.Context) (map[string]string, error) {
		return c.Store.Settings(ctx, "fsync", "synchronous_commit")
	})
	if !c.Production && (settings["fsync"] == "off" || settings["synchronous_commit"] == "off") {
		c.note("PostgreSQL runs with fsync or synchronous_commit off, so a crash can lose confirmed messages.")
	}
	if err != nil {
		return err
	}
	roles, err := read(ctx, c, "the settings of roles", c.readRolesWithoutStandby)
	if len(roles) > 0 {
		c.add(Finding{
			Kind: "durability", Severity: Warning,
			Problem: "Synchronous standbys are named, but synchronous_commit is local or off, so a failover can lose confirmed messages.",
			Detail:  "It concerns the roles " + strings.Join(roles, ", ") + ".",
			Advice: "For an application, run `ALTER ROLE ... SET synchronous_commit = on`, which reaches its new sessions. " +
				"For Queen's own role, unset QUEEN_KEEP_SYNCHRONOUS_COMMIT.",
		})
	}
	return err
}

type suspensionSummary struct {
	Cause             string // of the caller's tenant; empty if that is active
	Split, Suspending unfinishedSuspensions
}

type unfinishedSuspensions struct{ Tenants, AgeMs int64 }

func (u unfinishedSuspensions) age() time.Duration { return time.Duration(u.AgeMs) * time.Millisecond }

// tenants does not report other tenants that are simply suspended, which is normal after a split.
func (c *checker) tenants(ctx context.Context) error {
	s, err := read(ctx, c, "suspensions", func(ctx context.Context) (suspensionSummary, error) {
		return decode[suspensionSummary](c.ownDB().SuspensionSummary(ctx, c.tenant))
	})
	switch s.Cause {
	case "":
	case "otherCell":
		c.note("The default tenant lives in another cell.")
	default:
		c.add(Finding{
			Kind: "suspended", Severity: Error,
			Problem: "The default tenant is suspended, so its requests are rejected.",
			Advice:  fmt.Sprintf("Unless a split is moving it, `queenctl tenant resume %s` ends that.", c.tenant),
		})
	}
	if s.Split.age() > c.MaxOverdue {
		c.add(Finding{
			Kind: "unfinished-split", Severity: Error,
			Problem: fmt.Sprintf("An unfinished split has kept %s suspended for %s.", counted(s.Split.Tenants, "tenant"), duration(s.Split.age())),
			Advice:  "If `queen-broker split` has stopped, run it again with the same arguments, or add --abandon.",
		})
	}
	if s.Suspending.age() > c.MaxOverdue {
		c.add(Finding{
			Kind: "suspending", Severity: Warning,
			Problem: fmt.Sprintf("The suspension of %s has been incomplete for up to %s.", counted(s.Suspending.Tenants, "tenant"), duration(s.Suspending.age())),
			Detail:  "New requests are rejected, but an earlier transaction may still commit.",
			Advice:  "Run `queenctl tenant list --state suspending`, and suspend each tenant again or resume it.",
		})
	}
	return err
}
