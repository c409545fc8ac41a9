package hotlist

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/cache/settings"
)

// Defaults of Config.
const (
	ShardsDefault      = 8
	ReseedDefault      = 30 * time.Second
	WindowBatchDefault = 100
	AttentionDefault   = 5 * time.Second
	TopRingsDefault    = 10
)

// Cadences and bounds.
const (
	// WakeTick is how long the wakes of a busy queue are folded into one; the
	// first one after a pause is given at once.
	WakeTick = 5 * time.Millisecond
	// WheelTick is how often due partitions are looked for at least.
	WheelTick = 50 * time.Millisecond
	// FloorTick is how often rings that are due for a walk are looked for.
	FloorTick = 2 * time.Second
	// WatchTick is how often the partitions written lately are read for those who wait.
	WatchTick = time.Second
	// WatchSpan is how far back the watch looks: a tick, the second by which
	// last_write_at may be late, and one to spare.
	WatchSpan = 3 * time.Second
	// LeaseParkMax bounds how long a leased partition is left alone.
	LeaseParkMax = time.Second
	// Elsewhere is how long a partition is left alone that another broker has leased. It
	// is short, since the word that the lease has ended may have come before; a claim
	// finds a longer lease, and learns its end.
	Elsewhere = 20 * time.Millisecond
	// SharedFor is how long a claim of another broker shows that it serves the group too.
	SharedFor = 80 * time.Millisecond
	// LockPark is how long a partition is left alone whose row was merely locked;
	// LockJitter is added at random.
	LockPark   = 20 * time.Millisecond
	LockJitter = 10 * time.Millisecond
	// Grace covers the gap between a commit's own time and what others see of it.
	Grace = 300 * time.Millisecond
	// Stranded is when a check-out is given up. It is beyond every statement's
	// deadline.
	Stranded = 2 * time.Minute
	// PageSize and MaxPages bound one walk, MaxPartitions the table of one queue.
	PageSize      = 10_000
	MaxPages      = 200
	MaxPartitions = PageSize * MaxPages

	revisitMin   = 50 * time.Millisecond // of a partition that may hide something
	ambiguity    = 2*Grace + time.Second // after which it hides nothing any more
	phaseSpread  = 15 * time.Second      // least spread of the walks
	walkPause    = 50 * time.Millisecond // least pause between two walks of a ring
	walkShare    = 4                     // a ring that owes one pauses that many times its last walk
	walkers      = 2                     // walks at once
	watchBatch   = 256                   // rings of one statement of the watch
	watchLimit   = 5000                  // partitions of one ring in one statement
	doubtsMax    = 20_000                // partitions of one ring that it asks about by name; more are walked
	watchSpanMax = time.Minute
	wakeMax      = 64   // pops woken for the partitions of one tick of the wheel, or of one page
	foldMax      = 4096 // partitions a queue folds into one wake; beyond, everybody looks
	internChunk  = 512  // names taken in under one lock
	collectChunk = 8192 // partitions looked at under one lock
	collectMin   = 1024 // partitions a table may always have
	reportEvery  = 30 * time.Second
)

// limits are the bounds of walks and tables; tests take smaller ones.
type limits struct{ page, pages, partitions int }

// Config tunes a List. Zero values take the defaults.
type Config struct {
	Shards int           // locks of a ring
	Reseed time.Duration // between two walks of a ring
	// IdleSweep is how long a queue nobody touches is remembered, and a ring
	// nobody pops; 0 is for ever.
	IdleSweep   time.Duration
	WindowBatch int // marks that end the window of a partition early
	// Attention is how long after a fruitless check-out somebody is taken to wait
	// for the group. Keep it above the longest pause between two looks of a
	// parked pop.
	Attention time.Duration
	TopRings  int // rings that the report names
}

func (c Config) withDefaults() Config {
	c.Shards = cmp.Or(c.Shards, ShardsDefault)
	c.Reseed = cmp.Or(c.Reseed, ReseedDefault)
	c.WindowBatch = min(cmp.Or(c.WindowBatch, WindowBatchDefault), math.MaxInt32)
	c.Attention = cmp.Or(c.Attention, AttentionDefault)
	c.TopRings = cmp.Or(c.TopRings, TopRingsDefault)
	return c
}

// Store is the part of the store that the list reads.
type Store interface {
	HotlistReseed(ctx context.Context, tenant uuid.UUID, queue, group string, after uuid.UUID, limit int) ([]store.PartitionRef, error)
	HotlistWatch(ctx context.Context, rings []store.HotlistRing, doubts [][]string, within time.Duration, limit int) ([]store.HotlistSight, error)
}

// Waker wakes the pops that wait for a partition; an empty partition is any partition.
type Waker interface {
	Wake(tenant uuid.UUID, queue, partition string)
	// Free wakes one pop of a group.
	Free(tenant uuid.UUID, queue, group string)
}

// Peers are the other brokers. No method blocks.
type Peers interface {
	// Taken tells them what a claim took.
	Taken(t Taking)
}

// Deps are what a List works with.
type Deps struct {
	Store    Store
	Settings *settings.Cache
	Waker    Waker
	// Admit takes the slot of one page of a walk; nil admits everything.
	Admit  func(ctx context.Context) (release func(), err error)
	Peers  Peers // nil: there are no other brokers
	Meter  metric.Meter
	Logger *slog.Logger
	// Now is the clock, time.Now when nil.
	Now func() time.Time
}
