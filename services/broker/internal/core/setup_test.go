package core_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/brokertest/calls"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/broker/internal/transact"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestMain(m *testing.M) {
	// Every step of a property test is a database call. -rapid.checks still overrides this.
	if err := flag.Set("rapid.checks", longtest.Pick("10", "100")); err != nil {
		panic(err)
	}
	code := pgtest.Main(m)
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

var tenant = store.DefaultTenant()

// engine is the push, pop, ack and transaction services of one broker.
type engine struct {
	t      *testing.T
	db     *pgdb.DB
	store  *calls.All
	packer *segment.Packer
	hot    *hotlist.List
	push   *produce.Service
	pop    *deliver.Service
	ack    *settle.Service
	tx     *transact.Service
	quota  *limits.Quotas
	// collector writes the engine's counters when flush is called.
	collector *collector.Collector

	registry    *settle.Registry
	fullBatches atomic.Int64 // acks that took the fast path
}

// counting counts the acks that take the full-batch path.
type counting struct {
	settle.Batches
	n       *atomic.Int64
	rejects bool // every batch, which is then acknowledged by hash
}

func (c counting) Ack(ctx context.Context, batches []store.AckRow) ([]round.AckResult, error) {
	if c.rejects {
		return slices.Repeat([]round.AckResult{{State: round.Rejected}}, len(batches)), nil
	}
	c.n.Add(int64(len(batches)))
	return c.Batches.Ack(ctx, batches)
}

// leasesOnly keeps delivered batches from a registry.
type leasesOnly struct{ *settle.Registry }

func (leasesOnly) Delivered(uuid.UUID, string, string, int64, []byte, time.Duration) {}

// storeWrapper wraps the store that rounds use.
type storeWrapper func(round.Store) round.Store

func setup(t *testing.T, wraps ...storeWrapper) *engine {
	t.Helper()
	return broker(t, pgtest.New(t), false, wraps...)
}

// broker returns an engine on a database that other engines may share. A plain one remembers no batches, so all its
// acks go by hash.
func broker(t *testing.T, db *pgdb.DB, plain bool, wraps ...storeWrapper) *engine {
	t.Helper()
	return assemble(t, db, variant{plain: plain, pops: config.Flow{}}, wraps...)
}

// variant holds what differs between engines.
type variant struct {
	plain    bool // see broker
	unhinted bool // it knows that no sweeper sends hints
	pops     config.Flow
}

func assemble(t *testing.T, db *pgdb.DB, v variant, wraps ...storeWrapper) *engine {
	t.Helper()
	e := &engine{t: t, db: db, store: calls.New(db), registry: settle.NewRegistry(settle.RegistryConfig{Bytes: 64 << 20})}
	logger := slog.New(slog.DiscardHandler)
	packer, err := segment.NewPacker(3)
	require.NoError(t, err)
	e.packer = packer
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	gate := brokertest.Admission(limits.AdmissionConfig{Slots: 6})
	memo := queues.NewPartitions(1024)
	hub, ids, filer := signal.NewHub(), produce.NewIDs(), settle.NewFiler(e.store, reader, logger)
	late := settle.NewLateResolver(e.store, reader)
	options := queues.NewSettings(queues.SettingsConfig{}, queues.Database{DB: db})
	e.hot = hotlist.New(brokertest.Defaults(config.Hotlist{}), hotlist.Deps{Store: hotlist.DB{Store: e.store.Store, Pool: db}, Settings: options, Waker: hub, Meter: noop.Meter{}, Logger: logger})
	announcer := &signal.Announcer{Local: signal.Local{HotList: e.hot, Waker: hub, Partitions: memo}}
	counters := collector.NewCounters(collector.QueuesDefault)
	e.collector, err = collector.New(collector.Config{}, collector.Deps{
		Store: e.store, Pool: db.Stat, Counters: counters, Meter: noop.Meter{}, Log: logger,
	})
	require.NoError(t, err)
	var roundStore round.Store = round.DB{Store: e.store.Store, Pool: db}
	for _, wrap := range wraps {
		roundStore = wrap(roundStore)
	}
	var fuser *produce.Fuser
	rounds := round.New(0, round.Deps{
		Store: roundStore, Admission: gate, Drained: e.hot.Drained, Meter: noop.Meter{},
		WritePushes: func(r *round.Round) { fuser.WritePushes(r) },
		TakeClaims:  func(r *round.Runner, pushed []store.PushSegment) []*round.Claim { return e.pop.TakeClaims(r, pushed) },
	})
	windows := brokertest.Dedup(e.store.Store)
	fuser = produce.NewFuser(produce.FuserDeps{
		Rounds: rounds, Store: e.store.Store, Finder: produce.Finder{DB: db, Store: e.store.Store, Reader: reader}, Settings: options, Packer: packer, Reader: reader, Admission: gate, Announcer: announcer,
		Stored: e.hot.Stored, Watermarks: windows, Meter: noop.Meter{}, Logger: logger,
	})
	e.push = produce.New(brokertest.Defaults(config.Engine{}), produce.Deps{Fuser: fuser, Admission: gate, IDs: ids, Counters: counters, Meter: noop.Meter{}})
	var registry deliver.Registry = e.registry
	if v.plain {
		registry = leasesOnly{e.registry}
	}
	e.pop = deliver.New(brokertest.Pops(v.pops), deliver.Deps{
		Store: deliver.DB{Store: e.store.Store, Pool: db}, Settings: options, Reader: reader, Admission: gate, Hub: hub, Partitions: memo, HotList: e.hot, Rounds: rounds, Announcer: announcer, Registry: registry, IDs: ids,
		Consumers: deliver.NewConsumers(e.store.Store), Maintenance: func() bool { return false }, Counters: counters, Meter: noop.Meter{}, Logger: logger,
	})
	e.ack = settle.New(settle.Config{}, settle.Deps{
		Store: e.store, Batches: counting{rounds, &e.fullBatches, v.plain}, Registry: e.registry, DeadLetters: filer, Late: late, Admission: gate, Announcer: announcer,
		Counters: counters, Partitions: memo, Meter: noop.Meter{}, Logger: logger,
	})
	e.quota = brokertest.Quotas(limits.QuotaConfig{}, e.store, logger)
	e.tx = transact.New(transact.Config{KV: brokertest.Defaults(config.KVLimits{})}, transact.Deps{
		Store: e.store, Packer: packer, DeadLetters: filer, Late: late, Admission: gate, Announcer: announcer, Registry: e.registry, IDs: ids,
		Dedup: windows, Quota: e.quota, Timers: timers.NewEdge(brokertest.Defaults(config.Timers{}), e.quota, ids),
		Counters: counters, Partitions: memo, Meter: noop.Meter{}, Logger: logger,
	})
	t.Cleanup(e.pop.Close)
	e.loop(e.hot.Run)
	e.loop(e.pop.Run)
	changes := signal.NewChanges(signal.ChangesDeps{
		Store: signal.DB{Pool: db}, HotList: e.hot, Wake: hub.Wake, Hinted: func() bool { return !v.unhinted }, Waiting: e.pop.Waiters, Topics: e.pop.Topics,
		Meter: noop.Meter{},
	})
	e.loop(func(ctx context.Context) error {
		return signal.RunPolls(ctx, logger, append(changes.Polls(), e.pop.Polls()...)...)
	})
	return e
}

// loop runs a background loop until the test ends.
func (e *engine) loop(loop func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- loop(ctx) }()
	e.t.Cleanup(func() {
		stop()
		require.NoError(e.t, <-ended)
	})
}

func (e *engine) configure(queue, options string) {
	e.t.Helper()
	_, err := e.store.Configure(e.t.Context(), tenant, queue, json.RawMessage(options), false)
	require.NoError(e.t, err)
}

func item(queue, partition, id string) wire.PushItem {
	return wire.PushItem{Queue: queue, Partition: partition, TransactionID: id, Payload: []byte(`{"id":"` + id + `"}`)}
}

// items returns n messages for one partition, whose ids are the prefix and a number.
func items(queue, partition, prefix string, n int) []wire.PushItem {
	out := make([]wire.PushItem, n)
	for i := range out {
		out[i] = item(queue, partition, fmt.Sprint(prefix, i))
	}
	return out
}

func (e *engine) pushed(batch ...wire.PushItem) []wire.PushResult {
	e.t.Helper()
	rs, err := e.push.Push(context.Background(), tenant, "", batch)
	require.NoError(e.t, err)
	return rs
}

// queued pushes messages and requires that all were stored.
func (e *engine) queued(batch ...wire.PushItem) []wire.PushResult {
	e.t.Helper()
	rs := e.pushed(batch...)
	for _, r := range rs {
		require.Equal(e.t, wire.StatusQueued, r.Status, r.Error)
	}
	return rs
}

type message struct {
	ID                                             uuid.UUID
	TransactionID, PartitionID, Partition, LeaseID string
	Data                                           json.RawMessage
	DeliveryAttempt                                int
}

type option func(*deliver.Request)

func batch(n int) option         { return func(r *deliver.Request) { r.Query.Batch = n } }
func partitionsOf(n int) option  { return func(r *deliver.Request) { r.Query.Partitions = n } }
func group(name string) option   { return func(r *deliver.Request) { r.Query.Group = name } }
func mode(name string) option    { return func(r *deliver.Request) { r.Query.SubMode = name } }
func lease(seconds int) option   { return func(r *deliver.Request) { r.Query.LeaseSeconds = seconds } }
func autoAck(r *deliver.Request) { r.Query.AutoAck = true }
func waiting(d time.Duration) option {
	return func(r *deliver.Request) { r.Query.Wait, r.Query.Timeout = true, d }
}

func of(partition string) option {
	return func(r *deliver.Request) { r.Route, r.Partition = deliver.Specific, partition }
}

func (e *engine) try(ctx context.Context, queue string, options ...option) ([]message, error) {
	req := deliver.Request{Tenant: tenant, Queue: queue, Query: wire.PopQuery{
		Batch: 100, Partitions: 1, Group: store.QueueModeGroup, SubMode: wire.ModeAll,
	}}
	for _, o := range options {
		o(&req)
	}
	result, parked, err := e.pop.Begin(ctx, req)
	if parked != nil {
		result, err = parked.Wait(ctx)
	}
	defer result.Release()
	var ms []message
	for _, m := range result.Messages() {
		ms = append(ms, message{m.ID, m.TransactionID, m.PartitionID, m.Partition, result.LeaseID, append([]byte(nil), m.Data...), m.Attempt})
	}
	return ms, err
}

func (e *engine) popped(queue string, options ...option) []message {
	e.t.Helper()
	ms, err := e.try(e.t.Context(), queue, options...)
	require.NoError(e.t, err)
	return ms
}

func ids(ms []message) []string {
	out := make([]string, 0, len(ms))
	for _, m := range ms {
		out = append(out, m.TransactionID)
	}
	return out
}

func ackOf(m message, group, status string) wire.AckItem {
	return wire.AckItem{TransactionID: m.TransactionID, PartitionID: m.PartitionID, LeaseID: m.LeaseID, Group: group, Status: status}
}

func (e *engine) acked(acks ...wire.AckItem) []wire.AckResult {
	rs, err := e.ack.Ack(context.Background(), tenant, wire.AckRequest{Items: acks})
	if err != nil {
		e.t.Error(err) // also called outside the test's goroutine, so it cannot use require
	}
	return rs
}

// settle acknowledges messages in queue mode with one status and requires success.
func (e *engine) settle(status string, ms ...message) []wire.AckResult {
	e.t.Helper()
	acks := make([]wire.AckItem, 0, len(ms))
	for _, m := range ms {
		acks = append(acks, ackOf(m, store.QueueModeGroup, status))
	}
	rs := e.acked(acks...)
	for _, r := range rs {
		require.True(e.t, r.Success, r.Error)
	}
	return rs
}

// dead returns the ids and reasons of the dead letters of a queue.
func (e *engine) dead(queue string) map[string]string {
	e.t.Helper()
	raw, err := e.store.DLQMessages(e.t.Context(), store.DLQFilter{Scope: sqlcall.WholeTenant(tenant), Queue: queue, Limit: 100})
	require.NoError(e.t, err)
	var list struct {
		Messages []struct{ TransactionID, ErrorMessage string }
	}
	require.NoError(e.t, json.Unmarshal(raw, &list))
	out := make(map[string]string)
	for _, m := range list.Messages {
		out[m.TransactionID] = m.ErrorMessage
	}
	return out
}
