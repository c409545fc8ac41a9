package core

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/google/uuid"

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
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// New builds all but the push service. Nothing is connected or bound yet. Each step uses only what the earlier ones have built.
func New(cfg *config.Config, db, keysDB *boot.Database, tel *telemetry.Telemetry, log *slog.Logger) (*Core, error) {
	c := &Core{
		Config: cfg, DB: db, Telemetry: tel, Logger: log, Keys: db.Keys(),
		Store: store.New(db.DB), KeysDB: keysDB,
		IDs: produce.NewIDs(), Counters: collector.NewCounters(collector.QueuesDefault), Hub: signal.NewHub(),
	}
	c.Calls = dbcall.NewRecorder(c.Meter("batches"))
	c.buildLimits()
	for _, step := range []func() error{c.buildSegments, c.buildMesh, c.buildCaches} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	c.buildAnnouncer()
	c.Rounds = round.New(cfg.Engine.Rounds, round.Deps{
		Store: round.DB{Store: c.Store, Pool: db.DB}, Admission: c.Admission, Drained: c.HotList.Drained, Calls: c.Calls, Meter: c.Meter("round"),
		// The rounds take their work from the two services that use them, which are built later.
		WritePushes: func(r *round.Round) { c.Fuser.WritePushes(r) },
		TakeClaims:  func(r *round.Runner, pushed []store.PushSegment) []*round.Claim { return c.Pops.TakeClaims(r, pushed) },
	})
	c.buildAcks()
	c.buildPops()
	c.buildGate()
	db.OnChange(c.Reset)
	return c, nil
}

func (c *Core) buildLimits() {
	c.Suspensions = limits.NewSuspensions(limits.Database{DB: c.DB.DB}, c.Logger)
	c.Modes = limits.NewModes(limits.ModesDeps{Store: c.Store, Meter: c.Meter("modes"), Logger: c.Logger, PopsHeld: func() { c.Pops.WakeAll() }})
	// Quotas and switches use the main pool, so they stay current while the pool for keys is full.
	c.Quotas = limits.NewQuotas(c.Config.KV.QuotaConfig, limits.NewQuotaStore(c.DB.DB), c.Meter("quota"), c.Logger)
	c.Modes.Lead(c.Quotas.Flags())
	c.Backlog = queues.NewBacklog(queues.Database{DB: c.DB.DB}, c.Meter("backlog"), c.Logger)
	c.Admission = limits.NewAdmission(c.Config.Admission, c.Meter("admission"))
}

func (c *Core) buildSegments() (err error) {
	if c.Packer, err = segment.NewPacker(c.Config.Engine.ZstdLevel); err != nil {
		return err
	}
	if c.KeyWatch, err = encryption.NewWatch(c.Keys, c.Store, c.Meter("encryption"), c.Logger); err != nil {
		return err
	}
	c.Reader, err = segment.NewReader(0)
	return err
}

func (c *Core) buildMesh() (err error) {
	cfg := c.Config
	c.Mesh, err = signal.NewMesh(cfg.Mesh, signal.MeshDeps{
		ServerID: cfg.Server.ServerID,
		Maintenance: func() signal.Maintenance {
			return signal.Maintenance{Push: c.Modes.PushMaintenance(), Pop: c.Modes.PopMaintenance()}
		},
		Installation: c.DB.Installation,
		Log:          c.Logger, Meter: c.Meter("mesh"),
	})
	if err != nil {
		return err
	}
	c.Cluster = peers.NewCluster(peers.ClusterConfig{ID: cfg.Server.ServerID, Identity: cfg.OwnerIdentity()}, c.Mesh.Pool(), c.Logger)
	c.Forwarder = peers.NewForwarder(peers.ForwarderConfig{
		On: cfg.Forwards(), Keys: c.Keys.Current().ID() + "/" + strings.Join(slices.Sorted(slices.Values(c.Keys.IDs())), ","),
	}, peers.ForwarderDeps{Cluster: c.Cluster, NewFence: produce.NewFence, Meter: c.Meter("forwarding"), Logger: c.Logger})
	return nil
}

func (c *Core) buildCaches() (err error) {
	cfg := c.Config
	c.Settings = queues.NewSettings(queues.SettingsConfig{MaxAge: cfg.Engine.CacheRefresh, Key: c.Keys.Current()}, queues.Database{DB: c.DB.DB})
	c.Registry = settle.NewRegistry(settle.RegistryConfig{Bytes: int64(cfg.Engine.AckRegistryMB) << 20})
	c.Partitions = queues.NewPartitions(queues.PartitionsDefault)
	c.HotList = hotlist.New(cfg.Hotlist, hotlist.Deps{
		Store: hotlist.DB{Store: c.Store, Pool: c.DB.DB}, Settings: c.Settings, Waker: c.Hub, Admit: c.AdmitMaintenance,
		Meter: c.Meter("hotlist"), Logger: c.Logger,
	})
	c.Dedup, err = dedup.New(dedup.Config{Bytes: int64(cfg.Engine.DedupCacheMB) << 20}, dedup.Deps{Store: c.Store, Meter: c.Meter("dedup"), Logger: c.Logger})
	return err
}

func (c *Core) buildAnnouncer() {
	local := signal.Local{
		HotList: c.HotList, Waker: c.Hub, Partitions: c.Partitions,
		Caches: []signal.QueueCache{c.Settings, c.Backlog, c.KeyWatch, c.Dedup}, Switches: []signal.Switches{c.Modes, c.Quotas},
	}
	c.Announcer = &signal.Announcer{Local: local, Peers: c.Mesh.Peers(c.Forwarder)}
}

func (c *Core) buildAcks() {
	c.Filer = settle.NewFiler(c.Store, c.Reader, c.Logger)
	c.Acks = settle.New(settle.Config{Tenancy: c.Config.Security.Tenancy()}, settle.Deps{
		Store: c.Store, Batches: c.Rounds, Registry: c.Registry, DeadLetters: c.Filer, Late: settle.NewLateResolver(c.Store, c.Reader),
		Admission: c.Admission, Announcer: c.Announcer, Counters: c.Counters, Partitions: c.Partitions, Settings: c.Settings, Forwarder: c.Forwarder,
		Connected: c.Connected.Load, Meter: c.Meter("ack"), Logger: c.Logger,
	})
}

func (c *Core) buildPops() {
	cfg := c.Config
	c.Pops = deliver.New(cfg.Flow, deliver.Deps{
		Store: deliver.DB{Store: c.Store, Pool: c.DB.DB}, Reader: c.Reader, Keys: c.Keys, Admission: c.Admission, Hub: c.Hub, Rounds: c.Rounds, Calls: c.Calls,
		Partitions: c.Partitions, Settings: c.Settings, HotList: c.HotList, Registry: c.Registry, DeadLetters: settle.NewFiler(c.Store, c.Reader, c.Logger),
		Forwarder: c.Forwarder, Packer: c.Packer, Announcer: c.Announcer,
		Replies: deliver.NewBufferPool(limits.NewBudget(cfg.ResponseBytes())), Decoding: limits.NewBudget(cfg.SegmentBytes()),
		IDs: c.IDs, Counters: c.Counters, Consumers: deliver.NewConsumers(c.Store), Maintenance: c.Modes.PopMaintenance, Suspensions: c.Suspensions,
		Meter: c.Meter("pop"), Logger: c.Logger,
	})
	c.changes = signal.NewChanges(signal.ChangesDeps{
		Store: signal.DB{Pool: c.DB.DB}, HotList: c.HotList, Wake: c.Hub.Wake, Hinted: c.Mesh.Sweepers, Waiting: c.Pops.Waiters, Topics: c.Pops.Topics,
		Meter: c.Meter("lookout"),
	})
	fetches := deliver.NewFetcher(deliver.FetchDeps{
		Store: c.Store, Reader: c.Reader, Keys: c.Keys, Admission: c.Admission, Hub: c.Hub, Pops: c.Pops,
		Replies: c.Pops.Replies, Decoding: c.Pops.Decoding, Maintenance: c.Modes.PopMaintenance, Suspensions: c.Suspensions,
		Meter: c.Meter("fetch"), Logger: c.Logger,
	})
	c.Messages = &Messages{
		Pops: c.Pops, Fetches: fetches, Acks: c.Acks,
		PopDefaults: wire.PopDefaults{Timeout: cfg.Flow.DefaultTimeout, SubMode: cfg.Flow.SubscriptionMode},
	}
}

func (c *Core) buildGate() {
	cfg := c.Config
	c.Gate = &entry.Gate{
		TenantsConnect: cfg.Security.TenantClaim != "", Connected: c.Connected.Load, Suspensions: c.Suspensions,
		HasSQS: func(ctx context.Context, tenant uuid.UUID) (bool, error) {
			return c.Store.TenantHasSQS(c.Admission.Admitting(ctx, limits.ClassSQS), tenant)
		},
		Slots: entry.NewSlots(c.AdmitMaintenance), DigestKeys: entry.NewDigestKeys(cfg.Encryption), QueuesOf: c.queuesOf,
		Memory: limits.NewMemory(limits.MemoryConfig{
			MaxBodyBytes: cfg.Server.MaxBodyBytes, MaxInflightBytes: cfg.Server.MaxInflightBytes, MaxItemBytes: cfg.ItemBytes(),
			MaxWaiting: cfg.Admission.MaxWaiting, MaxKVValueBytes: int64(cfg.KV.MaxValueBytes),
		}, c.Pops.Replies.Budget()),
	}
	if cfg.Security.Enabled || cfg.Security.Tenancy() || cfg.SQS.On() && cfg.SQS.KeysFile != "" {
		c.Gate.Audit = c.Logger
	}
}

// Spool takes the pushes that the database cannot. Its zero value takes none.
type Spool struct {
	// Watch is produce.FuserDeps.Watch.
	Watch func(ctx context.Context) func(err error)
	// Wrap returns the writer of pushes, which also handles push maintenance.
	Wrap func(router *produce.Router) produce.Writer
}

// BuildPushes builds the push service. It is a step of its own, because a spool needs the rest of the Core.
func (c *Core) BuildPushes(spool Spool) {
	c.Fuser = produce.NewFuser(produce.FuserDeps{
		Rounds: c.Rounds, Store: c.Store, Finder: c.Finder(), Settings: c.Settings, Packer: c.Packer, Reader: c.Reader, Admission: c.Admission,
		Announcer: c.Announcer, LocalAnnouncer: &c.Announcer.Local, Stored: c.HotList.Stored, Watch: spool.Watch, Watermarks: c.Dedup, Calls: c.Calls,
		Meter: c.Meter("fusion"), Logger: c.Logger,
	})
	router := &produce.Router{Fuser: c.Fuser, Forwarder: c.Forwarder, Announcer: c.Announcer}
	deps := produce.Deps{
		Fuser: router, Admission: c.Admission, Backlog: c.Backlog, IDs: c.IDs, Counters: c.Counters, Held: c.Modes.PushMaintenance, Meter: c.Meter("push"),
		Stager: produce.Stager{DB: c.DB.DB, Store: c.Store, Reader: c.Reader, Dedup: c.Dedup, Settings: c.Settings, Held: c.Modes.PushMaintenance},
	}
	if spool.Wrap != nil {
		deps.Fuser, deps.Held = spool.Wrap(router), nil
	}
	c.Messages.Pushes = produce.New(c.Config.Engine, deps)
}
