package app

import (
	"time"

	"github.com/queenmq/queen/services/broker/internal/engine/messages"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/findings"
	"github.com/queenmq/queen/services/broker/internal/features/tenants"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// buildEntry builds what front ends call.
func (e *engine) buildEntry() error {
	cfg := e.cfg
	e.entry = &entry.Gate{
		TenantsConnect: cfg.Security.TenantClaim != "", Connected: e.connected.Load, Suspensions: e.suspensions, HasSQS: e.store.TenantHasSQS,
		Memory: limits.NewMemory(limits.MemoryConfig{
			MaxBodyBytes: cfg.Server.MaxBodyBytes, MaxInflightBytes: cfg.Server.MaxInflightBytes, MaxItemBytes: cfg.ItemBytes(),
			MaxWaiting: cfg.Budget.MaxWaiting, MaxKVValueBytes: int64(cfg.KV.MaxValueBytes), MaxKVReadBytes: int64(cfg.KV.MaxReadBytes),
		}, e.pops.Replies.Budget()),
	}
	if cfg.Security.Enabled || cfg.Security.Tenancy() || cfg.SQS.On() && cfg.SQS.KeysFile != "" {
		e.entry.Audit = e.log
	}
	e.admin = admin.New(admin.Deps{
		Queues: e.store, Groups: e.store, DeadLetters: e.store, Mover: e.replayer, Holds: e.holds, Modes: e.modes, Switches: e.quotas,
		Announcer: e.announcer, GroupListener: e.announcer, Admit: e.admitMaintenance, FlushPolls: e.pops.Consumers.Flush, Logger: e.log,
	})
	e.tenants = tenants.New(tenants.Deps{
		Store: e.store, Admin: e.admin, Suspensions: e.suspensions, Logger: e.log,
		StatementTimeout: time.Duration(cfg.Postgres.StatementTimeout) * time.Millisecond,
	})
	e.findings = findings.New(findings.Deps{
		Gate: e.entry, Admin: e.admin, DB: e.db.DB, Store: e.store, Spool: e.spool, Modes: e.modes, Switches: e.quotas,
		Ephemeral: e.ephemeral, Calls: e.batches, Logger: e.log,
	})
	deps := messages.Deps{
		Pushes: e.pushes, Pops: e.pops, Fetches: e.fetches, Acks: e.acks, Transactions: e.transactions, PopDefaults: popDefaults(cfg),
	}
	if err := e.buildWebhooks(messages.New(deps)); err != nil {
		return err
	}
	deps.Pops = e.webhooks.Guard(e.pops)
	e.messages = messages.New(deps)
	return nil
}
