package findings

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/features/spool"
	"github.com/queenmq/queen/services/internal/store"
)

// The defaults of the limits in Options.
const (
	DefaultMaxLag      = 5 * time.Minute
	DefaultMaxOverdue  = time.Minute
	DefaultMaxRetained = 100_000
)

// reportTimeout limits all checks together. It leaves time for the others after one read has timed
// out, and ends before the 30 seconds after which clients give up.
const reportTimeout = entry.ReadTimeout + 10*time.Second

// Options say from when a state is a finding.
type Options struct {
	// MaxLag limits the age of a pending message, and how long one is kept past its retention.
	MaxLag time.Duration
	// MaxOverdue limits how late timers, schedules and staged messages are, how old the statistics are,
	// how long a PostgreSQL session is blocked or idle in a transaction, how long a split or a
	// suspension is unfinished, and how long ago a failing webhook last succeeded.
	MaxOverdue time.Duration
	// MaxRetained limits the messages in a queue without retention.
	MaxRetained int64
	// Fresh uses nothing that was read before the call.
	Fresh bool
	// Production adds the checks in productionChecks, and turns suggestions into warnings.
	Production bool
}

// Service runs the checks. It is safe for concurrent use.
type Service struct {
	*core.Core
	Spool     *spool.Spool // nil without one
	Ephemeral *ephemeral.Service
	cache     *dbcall.Cache[cacheKey, any]
	// probeSeesDisk is set once the probe has found the disk full. It then also tells when there is space again.
	probeSeesDisk atomic.Bool
}

// scope says whose state a check reads.
type scope int

const (
	ofInstallation scope = iota
	ofTenant
)

type check struct {
	// name must stay as it is, because scripts depend on it.
	name string
	// needs is the operation of the routes that show the same state.
	needs *entry.Operation
	scope scope
	run   func(*checker, context.Context) error
}

// checks run in this order, in which "database" precedes all that read from it.
var checks = []check{
	{"spool", entry.ReadBroker, ofInstallation, (*checker).spool},
	{"database", entry.Read, ofInstallation, (*checker).database},
	{"maintenance", entry.Operate, ofInstallation, (*checker).maintenance},
	{"switches", entry.Operate, ofInstallation, (*checker).switches},
	{"maintainer", entry.Read, ofInstallation, (*checker).maintainer},
	{"staging", entry.Read, ofTenant, (*checker).staging},
	{"timers", entry.Read, ofTenant, (*checker).timers},
	{"schedules", entry.Read, ofTenant, (*checker).schedules},
	{"groups", entry.Read, ofTenant, (*checker).groups},
	{"webhooks", entry.Read, ofTenant, (*checker).webhooks},
	{"max-size", entry.Read, ofTenant, (*checker).maxSize},
	{"dead-letters", entry.Read, ofTenant, (*checker).deadLetters},
	{"retries", entry.Read, ofTenant, (*checker).retries},
	{"retention", entry.Read, ofTenant, (*checker).retention},
	{"postgres", entry.ReadStatistics, ofInstallation, (*checker).postgres},
	{"metrics", entry.ReadMetrics, ofInstallation, (*checker).metrics},
	{"tenants", entry.ReadStatistics, ofInstallation, (*checker).tenants},
}

var productionChecks = []check{
	{"authentication", entry.Operate, ofInstallation, (*checker).authentication},
	{"defaults", entry.Read, ofTenant, (*checker).defaults},
	{"brokers", entry.Operate, ofInstallation, (*checker).brokers},
	{"sweeper", entry.Operate, ofInstallation, (*checker).sweeper},
	{"postgres-settings", entry.Operate, ofInstallation, (*checker).postgresSettings},
}

// checker holds the state of one report.
type checker struct {
	*Service
	Options
	tenant     uuid.UUID
	began      time.Time
	oldestRead time.Time
	noDatabase bool
	found      []Finding // by the check that is running
	report     Report
}

// Report runs the checks that the caller may run. A check that fails is part of the report.
func (s *Service) Report(ctx context.Context, caller *entry.Caller, options Options) Report {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	now := time.Now()
	c := &checker{Service: s, Options: options, tenant: caller.Tenant, began: now, oldestRead: now, report: newReport()}
	// The work of a suspended tenant is meant to wait, so it must not be reported as late.
	suspended := s.Gate.Suspensions.Check(caller.Tenant) != nil
	if suspended {
		c.note("Only the installation was checked, and no tenant's queues.")
	}
	selected := checks
	if options.Production {
		selected = slices.Concat(checks, productionChecks)
	}
	for _, check := range selected {
		if suspended && check.scope == ofTenant {
			continue
		}
		if !s.allows(caller, check.needs) {
			c.report.Skipped = append(c.report.Skipped, check.name)
			continue
		}
		c.found = nil
		err := check.run(c, ctx)
		c.found = slices.DeleteFunc(c.found, func(f Finding) bool {
			// The defaults of new queues concern every caller, although they name no queue.
			return (check.scope == ofTenant && f.Kind != kindProduction || f.Queue != "") && !caller.Queues.Has(f.Queue)
		})
		if err != nil && !errors.Is(err, errNoDatabase) {
			c.found = append([]Finding{failure(err)}, c.found...) // first, so that it is always listed
		}
		c.report.record(check.name, c.found, err != nil)
	}
	c.report.finish(c.oldestRead)
	return c.report
}

// allows is stricter than the gate for a tenant that a proxy names. The proxy keeps tenants away from
// the routes of the whole installation, but cannot filter a report.
func (s *Service) allows(caller *entry.Caller, op *entry.Operation) bool {
	return s.Gate.Authorize(caller, op) == nil && (!op.AllTenants || caller.Tenant == store.DefaultTenant())
}

func (c *checker) add(f Finding) {
	if c.Production && f.Severity == Info {
		f.Severity = Warning
	}
	c.found = append(c.found, f)
}

func (c *checker) note(text string) { c.report.Notes = append(c.report.Notes, text) }

// failure leaves out the driver's own message, which can name hosts and roles.
func failure(err error) Finding {
	return Finding{
		Kind: kindFailed, Severity: Error,
		Problem: "The check failed: " + cmp.Or(dbcall.Cause(err), "the error is unexpected") + ".",
		Advice:  "Check again. If it still fails, read the broker's log.",
	}
}
