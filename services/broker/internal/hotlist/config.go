package hotlist

import (
	"context"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Intervals and limits.
const (
	// WheelTick is the resolution of the wheel for partitions that are not due soon.
	WheelTick = 50 * time.Millisecond
	// RescanTick is the longest interval between checks for rings that are due for a rescan.
	RescanTick = 2 * time.Second
	// WatchTick is the interval of the watch query.
	WatchTick = time.Second
	// WatchSpan is how far back the watch query reads: one tick, and one second for a write to commit.
	WatchSpan = 2 * time.Second
	// LeaseParkMax is the longest time for which a leased partition is parked.
	LeaseParkMax = time.Second
	// LockPark is how long a partition is parked after its row was found locked. A random time of
	// up to LockJitter is added.
	LockPark   = 20 * time.Millisecond
	LockJitter = 10 * time.Millisecond
	// Grace covers the lag between a commit's timestamp and its visibility to other sessions.
	Grace = 300 * time.Millisecond
	// HoldMax is how long a partition is parked if its hold has no end. It exceeds every retry delay.
	HoldMax = 30 * 24 * time.Hour
	// ManyHeld is the number of held partitions from which a search of the queue counts as expensive.
	ManyHeld = 1000
	// PageSize and MaxPages limit one rescan. MaxPartitions limits the table of one queue.
	PageSize      = 10_000
	MaxPages      = 200
	MaxPartitions = PageSize * MaxPages

	// waiterTimeout is how long after an empty checkout the group is assumed to have a waiting pop.
	// It must exceed the longest interval between two polls of a parked pop.
	waiterTimeout = 5 * time.Second
	topRings      = 10 // rings in the debug log

	tickMin         = 5 * time.Millisecond  // shortest pause between two ticks of the wheel
	revisitMin      = 50 * time.Millisecond // shortest park of a partition that may have hidden messages
	visibilitySlack = 2*Grace + time.Second // margin after a deferral until no message can be hidden
	phaseSpread     = 15 * time.Second      // shortest period over which rescans are staggered
	rescanPause     = 50 * time.Millisecond // shortest pause between two rescans of a ring
	rescanShare     = 4                     // a requested rescan waits this multiple of the last one's duration
	periodicShare   = 20                    // periodic rescans are this multiple of their duration apart
	stretchMax      = 10                    // but at most this multiple of QUEEN_HOTLIST_RESEED_MS
	maxRescans      = 2                     // concurrent background rescans
	watchBatch      = 256                   // rings per watch query
	watchLimit      = 5000                  // partitions per ring and watch query
	watchSpanMax    = time.Minute
	wakeMax         = 64   // pops woken per ring for one wheel tick or one page
	internChunk     = 512  // names added per lock acquisition
	collectChunk    = 8192 // partitions examined per lock acquisition
	collectMin      = 1024 // tables up to this size are never shrunk
	reportEvery     = 30 * time.Second
)

// limits bounds rescans and tables. Tests use smaller values.
type limits struct{ page, pages, partitions int }

// Store is the part of the store that the list reads. DB implements it.
type Store interface {
	HotlistRescan(ctx context.Context, r store.HotlistRing, after uuid.UUID, limit int, ahead time.Duration) ([]store.PartitionRef, store.Waits, error)
	HotlistWatch(
		ctx context.Context, rings []store.HotlistRing, known []store.KnownPush, within time.Duration, limit int, ahead time.Duration,
	) ([]store.HotlistSight, error)
	// PendingRings returns the positions of the rings whose rescan may list something, or whose queue has more than
	// that many partitions.
	PendingRings(ctx context.Context, rings []store.HotlistRing, partitions int) ([]int, error)
	HotlistUnleased(ctx context.Context, keys []store.LaneGroup) ([]int, error)
}

// Waker wakes the pops that wait for a partition. An empty partition means any partition.
type Waker interface {
	Wake(tenant uuid.UUID, queue, partition string)
	// Free wakes the queue-wide pops of one group.
	Free(tenant uuid.UUID, queue, group string)
}

// Deps holds the dependencies of a List.
type Deps struct {
	Store    Store
	Settings *queues.Settings
	Waker    Waker
	// Admit acquires an admission slot for one page of a rescan, or for a queue's settings. If it is nil, no slot is needed.
	Admit  func(ctx context.Context) (release func(), err error)
	Meter  metric.Meter
	Logger *slog.Logger
	// Now is the clock (default time.Now).
	Now func() time.Time
}

// DB is the Store of a broker.
type DB struct {
	*store.Store
	Pool *pgdb.DB
}

// PendingRings implements Store (log_hotlist_pending_v1).
func (db DB) PendingRings(ctx context.Context, rings []store.HotlistRing, partitions int) (positions []int, err error) {
	var tenants []uuid.UUID
	var queues, groups []string
	for _, r := range rings {
		tenants, queues, groups = append(tenants, r.Tenant), append(queues, r.Queue), append(groups, r.Group)
	}
	err = sqlcall.ForAll(db.Pool).Row(ctx, "rescan small queues", `SELECT queen.log_hotlist_pending_v1($1, $2, $3, $4)`, []any{tenants, queues, groups, partitions}, &positions)
	return positions, err
}
