// Package calls gives a test the database calls of the whole broker in one value.
package calls

import (
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/features/findings"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/broker/internal/features/spool"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/features/streams"
	"github.com/queenmq/queen/services/broker/internal/features/tenants"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/split"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
)

// Embedded fields need different names.
type (
	adminCalls     = admin.Database
	browseCalls    = browse.Database
	ephemeralCalls = ephemeral.Database
	findingsCalls  = findings.Database
	kvCalls        = kv.Database
	limitsCalls    = limits.Database
	queuesCalls    = queues.Database
	reportsCalls   = reports.Database
	splitCalls     = split.Database
	spoolCalls     = spool.Database
	sqsCalls       = sqs.Database
	streamsCalls   = streams.Database
	tenantsCalls   = tenants.Database
	timersCalls    = timers.Database
	webhooksCalls  = webhooks.Database
)

// All has the calls of the engine and of every feature.
type All struct {
	*store.Store
	adminCalls
	browseCalls
	ephemeralCalls
	findingsCalls
	kvCalls
	limitsCalls
	queuesCalls
	reportsCalls
	splitCalls
	spoolCalls
	sqsCalls
	streamsCalls
	tenantsCalls
	timersCalls
	webhooksCalls
}

// New returns the calls on db.
func New(db *pgdb.DB) *All {
	return &All{
		store.New(db),
		adminCalls{DB: db},
		browseCalls{DB: db},
		ephemeralCalls{DB: db},
		findingsCalls{DB: db},
		kvCalls{DB: db},
		limitsCalls{DB: db},
		queuesCalls{DB: db},
		reportsCalls{DB: db},
		splitCalls{DB: db},
		spoolCalls{DB: db},
		sqsCalls{DB: db},
		streamsCalls{DB: db},
		tenantsCalls{DB: db},
		timersCalls{DB: db},
		webhooksCalls{DB: db},
	}
}
