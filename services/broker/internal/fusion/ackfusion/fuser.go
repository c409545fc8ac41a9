package ackfusion

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/fusion"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// State is the outcome of one row.
type State int

// The values of State.
const (
	Committed State = iota // the cursor has moved and the lease has ended
	Rejected               // the database rejected the row, or its cursor stayed locked; nothing changed
	Unknown                // the database's response was lost
	Failed                 // the call failed and changed nothing
)

// Result is the outcome of one row. Err is nil for Committed and Rejected. It is ErrOverloaded if
// the row timed out while waiting for a batch or a slot.
type Result struct {
	State State
	Err   error
	// Conflated and Skipped are as in store.AckOutcome.
	Conflated bool
	Skipped   int64
}

func committed(out *store.AckOutcome) Result {
	return Result{State: Committed, Conflated: out.Conflated, Skipped: out.Skipped}
}

// ErrOverloaded rejects an ack before it has changed anything.
var ErrOverloaded = admission.ErrOverloaded

// Store is the part of the store that a Fuser needs.
type Store interface {
	AckWhole(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error)
}

// Config holds the settings of a Fuser. Zero values take the defaults.
type Config struct {
	// Shards is the number of batchers among which partitions are divided (default 1).
	Shards int
	// Hold is the unit of stuckTicks (default 3 ms). It does not delay acks.
	Hold time.Duration
	// MaxRows is the maximum number of rows in one transaction (default 128).
	MaxRows int
	// Deadline is how long a batch retries, counted from the arrival of its oldest row (default 10
	// s).
	Deadline time.Duration
}

// Defaults of Config.
const (
	ShardsDefault   = 1
	HoldDefault     = 3 * time.Millisecond
	MaxRowsDefault  = 128
	DeadlineDefault = 10 * time.Second

	// stuckTicks is the multiple of Hold after which a batch counts as stuck. By default that is
	// about 0.1 s, several times the duration of a slow commit.
	stuckTicks = 32
)

// Deps are the dependencies of a Fuser.
type Deps struct {
	Store     Store
	Admission *admission.Gate
	Batches   *dbcall.Recorder
	Meter     metric.Meter
	Logger    *slog.Logger
}

type (
	waiter  = fusion.Waiter[store.AckRow, Result]
	batcher = fusion.Batcher[store.AckRow, Result]
)

// Fuser commits full-batch acks. It is safe for concurrent use.
type Fuser struct {
	Deps
	cfg     Config
	metrics *metrics
	shards  []*batcher
}

// New builds a Fuser. It fails only when an instrument cannot be created.
func New(cfg Config, deps Deps) (*Fuser, error) {
	f := &Fuser{Deps: deps, cfg: Config{
		Shards: cmp.Or(cfg.Shards, ShardsDefault), Hold: cmp.Or(cfg.Hold, HoldDefault),
		MaxRows: cmp.Or(cfg.MaxRows, MaxRowsDefault), Deadline: cmp.Or(cfg.Deadline, DeadlineDefault),
	}}
	var err error
	if f.metrics, err = newMetrics(deps.Meter, deps.Logger); err != nil {
		return nil, fmt.Errorf("create ack fusion metrics: %w", err)
	}
	for range f.cfg.Shards {
		f.shards = append(f.shards, fusion.NewBatcher(fusion.Policy[store.AckRow, Result]{
			StuckAfter: stuckTicks * f.cfg.Hold, Acquire: f.acquire, Flush: f.flush,
			Accept: func(batch []*waiter, _ *waiter) bool { return len(batch) < f.cfg.MaxRows },
		}))
	}
	return f, nil
}

func (f *Fuser) acquire() (release func(), err error) {
	return f.Admission.AcquireShared(context.Background(), admission.Ack)
}

func (f *Fuser) shardOf(partition uuid.UUID) int {
	// The last bytes of an id are random in every UUID version.
	return int(binary.BigEndian.Uint32(partition[12:]) % uint32(len(f.shards)))
}

// Ack commits the batches of one request and returns a result for each. An error
// (ErrOverloaded, or the context's) means that nothing was changed. Once the acks are enqueued,
// a client that disconnects does not stop them.
func (f *Fuser) Ack(ctx context.Context, batches []store.AckRow) ([]Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	leave, err := f.Admission.Enter(ctx, admission.Ack)
	if err != nil {
		return nil, err
	}
	defer leave()
	waiters, byShard := make([]*waiter, len(batches)), make(map[int][]*waiter)
	for i, row := range batches {
		waiters[i] = fusion.NewWaiter[store.AckRow, Result](ctx, row)
		shard := f.shardOf(row.PartitionID)
		byShard[shard] = append(byShard[shard], waiters[i])
	}
	for shard, together := range byShard {
		f.shards[shard].Add(together...)
	}
	results, timeout := make([]Result, len(batches)), f.Admission.Timeout()
	ctx = context.WithoutCancel(ctx)
	for i, w := range waiters {
		if results[i], err = f.shards[f.shardOf(w.In.PartitionID)].Wait(ctx, w, timeout); err != nil {
			results[i] = Result{State: Failed, Err: err}
		}
	}
	return results, nil
}
