package app

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/boot"
	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/dedup"
	"github.com/queenmq/queen/pkg/encryption"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/engine/messages"
	"github.com/queenmq/queen/services/broker/internal/entry"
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
	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/broker/internal/transact"
)

// engine holds everything between the HTTP layer and the store.
type engine struct {
	cfg       *config.Config
	db        *boot.Database
	tel       *telemetry.Telemetry
	log       *slog.Logger
	store     *store.Store
	keysStore *store.Store // on the pool for keys and timers
	connected atomic.Bool  // the components that need the database have started

	packer   *segment.Packer
	reader   *segment.Reader
	keyWatch *encryption.Watch
	ids      *produce.IDs
	counters *collector.Counters
	batches  *dbcall.Recorder
	hub      *signal.Hub

	gate        *limits.Admission
	modes       *limits.Modes
	quotas      *limits.Quotas
	backlog     *queues.Backlog
	suspensions *limits.Suspensions

	partitions *queues.Partitions
	settings   *queues.Settings
	registry   *settle.Registry
	dedup      *dedup.Cache  // nil when switched off
	hot        *hotlist.List // nil when switched off

	mesh      *signal.Mesh
	cluster   *peers.Cluster
	forwarder *peers.Forwarder
	changes   *signal.Changes
	announcer *signal.Announcer

	spool        *spool.Spool // nil without a folder
	fuser        *produce.Fuser
	rounds       *round.Runner
	pushes       *produce.Service
	pops         *deliver.Service
	fetches      *deliver.Fetcher
	acks         *settle.Service
	transactions *transact.Service
	streams      *streams.Service
	keys         *kv.Service
	timers       *timers.Service
	schedules    *timers.Schedules
	ephemeral    *ephemeral.Service
	browser      *browse.Service
	groups       *admin.GroupList
	replayer     *settle.Replayer
	holds        *admin.Holds
	collector    *collector.Collector
	scrape       *reports.Scrape

	entry    *entry.Gate
	messages *messages.Service
	admin    *admin.Service
	findings *findings.Service
	tenants  *tenants.Service

	webhooks     *webhooks.Service
	webhookAdmin *webhooks.Admin
	sqs          *sqs.Service // nil when switched off
}

// newEngine builds the engine in steps. Each step uses only what the earlier ones have built.
func newEngine(cfg *config.Config, db, keysDB *boot.Database, tel *telemetry.Telemetry, log *slog.Logger) (*engine, error) {
	e := &engine{
		cfg: cfg, db: db, tel: tel, log: log,
		store: store.NewStrict(db.DB, cfg.Security.Tenancy()), keysStore: store.NewStrict(keysDB.DB, cfg.Security.Tenancy()),
		ids: produce.NewIDs(), counters: collector.NewCounters(collector.QueuesDefault), hub: signal.NewHub(),
	}
	for _, step := range []func() error{
		e.buildBasics, e.buildLimits, e.buildMesh, e.buildForwarder, e.buildCaches, e.buildAnnouncer, e.buildRounds, e.buildPops,
		e.buildPoller, e.buildSpool, e.buildPushes, e.buildWriters, e.buildFetches, e.buildStreams, e.buildReports, e.buildEphemeral, e.buildEntry,
		e.buildSQS,
	} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	db.OnChange(e.forgetDatabase)
	e.suspensions.OnChange(e.followSuspensions)
	return e, nil
}

func (e *engine) meter(name string) metric.Meter { return e.tel.Meters.Meter(serviceName + "/" + name) }

func (e *engine) admitMaintenance(ctx context.Context) (release func(), err error) {
	return e.gate.Acquire(ctx, limits.ClassMaint)
}

func (e *engine) buildBasics() (err error) {
	if e.batches, err = dbcall.NewRecorder(e.meter("batches")); err != nil {
		return err
	}
	if e.packer, err = segment.NewPacker(e.cfg.Engine.ZstdLevel); err != nil {
		return err
	}
	if e.keyWatch, err = encryption.NewWatch(e.db.Keys(), e.store, e.meter("encryption"), e.log); err != nil {
		return err
	}
	e.reader, err = segment.NewReader(0)
	return err
}

func (e *engine) buildLimits() (err error) {
	e.suspensions = limits.NewSuspensions(e.store, e.log)
	e.modes, err = limits.NewModes(limits.ModesDeps{Store: e.store, Meter: e.meter("modes"), Logger: e.log, PopsHeld: func() { e.pops.WakeAll() }})
	if err != nil {
		return err
	}
	// Quotas and switches use the main pool, so they stay current while the pool for keys is full.
	e.quotas, err = limits.NewQuotas(quotaConfig(e.cfg), limits.QuotaDeps{Store: e.store, Meter: e.meter("quota"), Logger: e.log})
	if err != nil {
		return err
	}
	if e.backlog, err = queues.NewBacklog(e.store, e.meter("backlog"), e.log); err != nil {
		return err
	}
	b := e.cfg.Budget
	e.gate, err = limits.NewAdmission(limits.AdmissionConfig{
		Slots: min(e.cfg.Slots(), cmp.Or(b.Max, config.SlotsMaxDefault)), MaxWaiting: b.MaxWaiting,
		Shares: limits.Shares{Push: b.SharePush, Pop: b.SharePop, Ack: b.ShareAck, Maint: b.ShareMaint},
	}, e.meter("admission"))
	return err
}

func (e *engine) buildMesh() (err error) {
	e.mesh, err = signal.NewMesh(e.cfg.Mesh, signal.MeshDeps{
		ServerID: e.cfg.Server.ServerID,
		Maintenance: func() wire.Maintenance {
			return wire.Maintenance{Push: e.modes.PushMaintenance(), Pop: e.modes.PopMaintenance()}
		},
		Installation: func(ctx context.Context) (id uuid.UUID, err error) {
			err = e.db.Retry(ctx, func(ctx context.Context) (err error) {
				id, err = e.store.Installation(ctx)
				return err
			})
			return id, err
		},
		Log: e.log, Meter: e.meter("mesh"),
	})
	return err
}

func (e *engine) buildCaches() (err error) {
	cfg := e.cfg
	e.settings = queues.NewSettings(queues.SettingsConfig{MaxAge: cfg.Engine.SettingsAge(), Key: e.db.Keys().Current()}, e.store)
	e.registry = settle.NewRegistry(settle.RegistryConfig{Bytes: int64(cfg.Acks.RegistryMB) << 20, LeasesOnly: !cfg.Acks.Registry})
	if e.partitions, err = queues.NewPartitions(queues.PartitionsDefault); err != nil {
		return err
	}
	if cfg.Dedup.Cache {
		e.dedup, err = dedup.New(dedup.Config{Bytes: int64(cfg.Dedup.CacheMB) << 20}, dedup.Deps{
			Store: e.store, Meter: e.meter("dedup"), Logger: e.log,
		})
		if err != nil {
			return err
		}
	}
	if cfg.Hotlist.Enabled {
		e.hot, err = hotlist.New(hotlist.Config{
			Reseed: cfg.Hotlist.Reseed, IdleSweep: cfg.Hotlist.IdleSweep, WindowBatch: cfg.Hotlist.WindowBatch,
		}, hotlist.Deps{
			Store: hotlist.DB{Store: e.store, Pool: e.db.DB}, Settings: e.settings, Waker: e.hub, Admit: e.admitMaintenance,
			Meter: e.meter("hotlist"), Logger: e.log,
		})
	}
	return err
}

func (e *engine) buildPops() (err error) {
	cfg, flow := e.cfg, e.cfg.Flow
	e.pops, err = deliver.New(deliver.Config{
		InitialInterval: flow.InitialInterval, BackoffThreshold: flow.Threshold, BackoffMultiplier: flow.Multiplier, MaxInterval: flow.MaxInterval,
		PendingGate: flow.PendingGate, MaxParked: flow.MaxParked, SegmentCache: cmp.Or(int64(flow.SegmentCacheMB)<<20, -1),
		ClaimAlone: !cfg.PopFusion.Enabled, Pace: cfg.PopFusion.MaxPace,
		AutopilotOff: !cfg.Autopilot.On(), AutopilotBatch: cfg.Autopilot.Batch,
	}, deliver.Deps{
		Store: deliver.DB{Store: e.store, Pool: e.db.DB}, Reader: e.reader, Keys: e.db.Keys(), Admission: e.gate, Hub: e.hub, Rounds: e.rounds, Calls: e.batches,
		Partitions: e.partitions, Settings: e.settings, HotList: e.hot, Registry: e.registry, DeadLetters: settle.NewFiler(e.store, e.reader, e.log),
		Forwarder: e.forwarder, Packer: e.packer, Acks: e.rounds, Announcer: e.announcer,
		Replies: deliver.NewBufferPool(limits.NewBudget(cfg.ResponseBytes())), Decoding: limits.NewBudget(cfg.SegmentBytes()),
		IDs: e.ids, Counters: e.counters, Consumers: deliver.NewConsumers(e.store), Maintenance: e.modes.PopMaintenance, Suspensions: e.suspensions,
		Meter: e.meter("pop"), Logger: e.log,
	})
	return err
}

func (e *engine) buildFetches() (err error) {
	e.fetches, err = deliver.NewFetcher(deliver.FetchDeps{
		Store: e.store, Reader: e.reader, Keys: e.db.Keys(), Admission: e.gate, Hub: e.hub, Parking: e.pops,
		Replies: e.pops.Replies, Decoding: e.pops.Decoding, Maintenance: e.modes.PopMaintenance, Suspensions: e.suspensions,
		Meter: e.meter("fetch"), Logger: e.log,
	})
	return err
}

func (e *engine) buildPoller() (err error) {
	e.changes, err = signal.NewChanges(signal.ChangesDeps{
		Store: signal.DB{Pool: e.db.DB}, HotList: e.hot, Wake: e.hub.Wake, Hinted: e.mesh.Sweepers, Waiting: e.pops.Waiters, Topics: e.pops.Topics,
		Meter: e.meter("lookout"),
	})
	return err
}

// poll runs the polls for all waiting requests until ctx ends.
func (e *engine) poll(ctx context.Context) error {
	polls := slices.Concat(e.changes.Polls(), e.pops.Polls(), e.fetches.Polls())
	if e.sqs != nil {
		polls = append(polls, e.sqs.Poll())
	}
	return signal.RunPolls(ctx, e.log, polls...)
}

func (e *engine) buildAnnouncer() error {
	// A nil pointer in an interface is not nil, so what is switched off is left out.
	var hot signal.HotList
	if e.hot != nil {
		hot = e.hot
	}
	caches := []signal.QueueCache{e.settings, e.backlog, e.keyWatch}
	if e.dedup != nil {
		caches = append(caches, e.dedup)
	}
	e.announcer = &signal.Announcer{
		Local: signal.Local{
			Waker: e.hub, HotList: hot, Partitions: e.partitions, Caches: caches, Switches: []signal.Switches{e.modes, e.quotas},
		},
		Peers: e.mesh.Peers(e.forwarder),
	}
	return nil
}

func (e *engine) finder() produce.Finder {
	return produce.Finder{DB: e.db.DB, Store: e.store, Reader: e.reader}
}

func (e *engine) buildPushes() (err error) {
	fusion := produce.FuserDeps{
		Rounds: e.rounds, Store: e.store, Finder: e.finder(), Settings: e.settings, Packer: e.packer, Reader: e.reader, Admission: e.gate,
		Announcer: e.announcer, LocalAnnouncer: &e.announcer.Local, Stored: e.hot.Stored, Watermarks: e.dedup, Calls: e.batches,
		Meter: e.meter("fusion"), Logger: e.log,
	}
	if e.spool != nil {
		fusion.Watch = e.spool.Watch
	}
	e.fuser, err = produce.NewFuser(produce.FuserConfig{BundleMax: e.cfg.Fusion.BundleMax}, fusion)
	if err != nil {
		return err
	}
	router := &produce.Router{Fuser: e.fuser, Forwarder: e.forwarder, Announcer: e.announcer}
	deps := produce.Deps{
		Fuser: router, Admission: e.gate, Backlog: e.backlog, IDs: e.ids, Counters: e.counters, Held: e.modes.PushMaintenance, Meter: e.meter("push"),
	}
	if e.spool != nil {
		deps.Fuser, deps.Held = e.spool.Wrap(router), nil
	}
	e.pushes, err = produce.New(produce.Config{Deadline: e.cfg.Engine.PushDeadline}, deps)
	return err
}

func (e *engine) buildRounds() (err error) {
	e.rounds, err = round.New(round.Config{
		Concurrency: e.cfg.Fusion.MaxInflight, BusyPushes: e.cfg.Budget.BusyRequests, MaxGather: e.cfg.Fusion.MaxGather, AcksAlone: !e.cfg.Acks.Fusion,
	}, round.Deps{
		Store: round.DB{Store: e.store, Pool: e.db.DB}, Admission: e.gate, Drained: e.hot.Drained, Calls: e.batches, Meter: e.meter("round"),
	})
	return err
}

// buildWriters builds acks, keys, timers, and the transactions that combine them.
func (e *engine) buildWriters() (err error) {
	cfg := e.cfg
	ackConfig := settle.Config{Tenancy: cfg.Security.Tenancy()}
	if cfg.Acks.Fusion {
		ackConfig.SharedTransactions = cfg.Acks.FusionShards
	}
	late, filer := settle.NewLateResolver(e.store, e.reader), settle.NewFiler(e.store, e.reader, e.log)
	e.acks, err = settle.New(ackConfig, settle.Deps{
		Store: e.store, Batches: e.rounds, Registry: e.registry, DeadLetters: filer, Late: late, Admission: e.gate, Announcer: e.announcer,
		Counters: e.counters, Partitions: e.partitions, Forwarder: e.forwarder, Connected: e.connected.Load, Meter: e.meter("ack"), Logger: e.log,
	})
	if err != nil {
		return err
	}
	e.holds = &admin.Holds{
		Store: e.store, Reader: e.reader, DeadLetters: filer, Registry: e.registry, Announcer: e.announcer, Counters: e.counters, Logger: e.log,
	}
	e.keys, err = kv.New(kv.Config{Limits: kvLimits(cfg), PageLimit: cfg.KV.PrefixLimit, ShedAfter: cfg.KV.ShedAfter, Concurrency: cfg.KVConcurrency()}, kv.Deps{
		Store: e.keysStore, Gate: e.quotas, Meter: e.meter("kv"),
	})
	if err != nil {
		return err
	}
	edge := timers.NewEdge(timers.Config{MaxPayloadBytes: cfg.Timers.MaxPayloadBytes, MaxOps: cfg.Timers.MaxOps}, e.quotas, produce.NewIDs())
	e.timers, err = timers.New(timers.Deps{
		Store: e.keysStore, Edge: edge, Settings: e.settings, Quota: e.quotas, Announcer: e.announcer, Meter: e.meter("timers"),
	})
	if err != nil {
		return err
	}
	e.schedules = &timers.Schedules{
		Store: e.keysStore, Quota: e.quotas, Settings: e.settings, Keys: e.db.Keys(), MaxPayloadBytes: cfg.Timers.MaxPayloadBytes,
	}
	e.replayer = settle.NewReplayer(cfg.Engine.PushDeadline, settle.ReplayDeps{
		Store: e.store, Packer: e.packer, Settings: e.settings, IDs: e.ids, Announcer: e.announcer, Counters: e.counters,
	})
	// Keys and timers in a transaction count against the same quotas, but use the main pool.
	e.transactions, err = transact.New(transact.Config{KV: kvLimits(cfg)}, transact.Deps{
		Store: e.store, Packer: e.packer, Settings: e.settings, DeadLetters: filer, Late: late, Admission: e.gate, Announcer: e.announcer,
		Registry: e.registry, Dedup: e.dedup, Partitions: e.partitions, Quota: e.quotas, Timers: edge, CountKVOps: e.keys.CountTransactionOps,
		Backlog: e.backlog, IDs: e.ids, Counters: e.counters, Meter: e.meter("transact"), Logger: e.log,
	})
	return err
}

// buildReports builds what operators read: messages, stored metrics and scraped metrics.
func (e *engine) buildReports() (err error) {
	cfg := e.cfg
	e.groups = admin.NewGroupList(e.store)
	e.browser = browse.New(browse.Config{PreviewBytes: cfg.Browse.PreviewBytes}, browse.Deps{
		Store: e.store, Reader: e.reader, Keys: e.db.Keys(), Logger: e.log,
	})
	e.collector, err = collector.New(cfg.Metrics, collector.Deps{
		Store: e.store, Pool: e.db.Stat, Counters: e.counters, Meter: e.meter("collector"), Log: e.log,
		Replica:    store.Replica{Service: "broker", Host: cfg.Server.ServerID, Port: cfg.Server.Port, PID: os.Getpid()},
		Forwarding: func() collector.ForwardingTotals { return collector.ForwardingTotals(e.forwarder.Totals()) },
	})
	if err != nil {
		return err
	}
	e.scrape, err = reports.NewScrape(reports.ScrapeConfig{MaxQueues: cfg.Metrics.MaxQueues}, reports.ScrapeDeps{
		Store: e.store, Waiting: e.counters.Waiting, Away: e.spool.Away, Meter: e.meter("scrape"), Log: e.log,
	})
	return err
}

func popDefaults(cfg *config.Config) wire.PopDefaults {
	return wire.PopDefaults{Timeout: cfg.Flow.DefaultTimeout, SubMode: cfg.Flow.SubscriptionMode}
}
