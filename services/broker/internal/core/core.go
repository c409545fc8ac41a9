// Package core builds what every feature of a broker can use: the store, the limits and caches, the mesh, and
// the services that push, pop and acknowledge. It imports no feature.
//
// The tests in this folder run those services together against PostgreSQL.
package core

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/boot"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/encryption"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// ServiceName is the name of the broker in telemetry.
const ServiceName = "queen-broker"

// Core is complete once BuildPushes has returned. Its parts are safe for concurrent use.
type Core struct {
	Config    *config.Config
	Telemetry *telemetry.Telemetry
	Logger    *slog.Logger
	DB        *boot.Database
	Store     *store.Store
	KeysDB    *boot.Database // the pool for keys and timers
	// Connected is set once the components that need the database have started.
	Connected atomic.Bool

	Keys     *envelope.Keyring // nil if the broker has no encryption keys
	KeyWatch *encryption.Watch
	Packer   *segment.Packer
	Reader   *segment.Reader
	IDs      *produce.IDs
	Counters *collector.Counters
	Calls    *dbcall.Recorder

	Gate        *entry.Gate
	Admission   *limits.Admission
	Modes       *limits.Modes
	Quotas      *limits.Quotas
	Suspensions *limits.Suspensions

	Backlog    *queues.Backlog
	Partitions *queues.Partitions
	Settings   *queues.Settings
	Registry   *settle.Registry
	Dedup      *dedup.Cache
	HotList    *hotlist.List

	Hub       *signal.Hub
	Mesh      *signal.Mesh
	Announcer *signal.Announcer
	Cluster   *peers.Cluster
	Forwarder *peers.Forwarder

	Rounds   *round.Runner
	Fuser    *produce.Fuser
	Pops     *deliver.Service
	Acks     *settle.Service
	Filer    *settle.Filer
	Messages *Messages

	changes *signal.Changes
	resets  []func()
}

// Meter returns the meter of one part of the broker.
func (c *Core) Meter(part string) metric.Meter {
	return c.Telemetry.Meters.Meter(ServiceName + "/" + part)
}

// AdmitMaintenance waits for an admission slot, at a lower priority than messages.
func (c *Core) AdmitMaintenance(ctx context.Context) (release func(), err error) {
	return c.Admission.Acquire(ctx, limits.ClassMaint)
}

// Admitted returns background work whose database calls each take an admission slot.
func (c *Core) Admitted(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error { return run(c.Admission.Admitting(ctx, limits.ClassBackground)) }
}

// Finder returns what finds out whether a push without a response was stored.
func (c *Core) Finder() produce.Finder {
	return produce.Finder{DB: c.DB.DB, Store: c.Store, Reader: c.Reader}
}

// OnReset has Reset call drop. Call it before the broker starts.
func (c *Core) OnReset(drop func()) { c.resets = append(c.resets, drop) }

// Reset drops what the broker has cached, because a failover may have taken commits back and
// assigned their offsets again. What is cached by partition id alone stays true.
func (c *Core) Reset() {
	c.Settings.Reset()
	c.Dedup.Reset()
	c.Registry.Reset()
	c.Acks.Late.Reset()
	c.Backlog.Reset()
	c.HotList.Reset()
	c.Pops.Reset()
	c.Modes.Kick()
	c.Quotas.Reload()
	for _, drop := range c.resets {
		drop()
	}
	c.Hub.WakeAll()
}

// Polls returns the queries that find, for waiting pops and fetches, what nothing has announced.
func (c *Core) Polls() []signal.Poll {
	return slices.Concat(c.changes.Polls(), c.Pops.Polls(), c.Messages.Fetches.Polls())
}
