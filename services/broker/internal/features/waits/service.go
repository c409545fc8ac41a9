package waits

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// The states with which a wait ends.
const (
	completed = "completed"
	skipped   = "skipped"
	paused    = "paused"
	halted    = "halted"
	timedOut  = "timeout"
)

const (
	// maxRanges limits the partitions that one wait has pending, and rangesPerPop is how many of them count as one parked pop.
	maxRanges    = 1_000_000
	rangesPerPop = 200
	// baseWeight is what the goroutine of a wait costs, as a number of parked pops.
	baseWeight = 4
)

var (
	errNoQueue     = &entry.Error{Kind: entry.KindNotFound, Text: "Queue not found"}
	errNoPartition = &entry.Error{Kind: entry.KindNotFound, Text: "Partition not found"}
	errTooMany     = wire.Invalid("the group has messages in more than 1000000 partitions; wait for single partitions, or watch the depth of the queue")
)

// Request says what to wait for. Without a partition or its id, that is all that the queue holds.
type Request struct {
	Queue, Group, Partition string
	PartitionID             *uuid.UUID
	Offset                  *int64 // nil for all that the partition holds
	Timeout                 time.Duration
	Resume                  *Resume
	Unordered               bool // Offset is one of the unordered messages of Partition
}

// Service is safe for concurrent use.
type Service struct {
	*core.Core
	registry registry
	turns    [2]chan struct{} // see askInTurn
	waiting  atomic.Int64
	ended    map[string]*telemetry.Counter // by state
}

// New builds a Service.
func New(c *core.Core) *Service {
	s := &Service{Core: c, registry: newRegistry(), ended: map[string]*telemetry.Counter{}}
	s.turns = [2]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}
	meter := c.Meter("waits")
	meters.Gauge(meter, "queen.waits.waiting", "", "Requests that wait at this broker until a group has passed some messages.", s.waiting.Load)
	ended := meters.NewAtomic(meter, "queen.waits.ended", "Waits for a group, by the state with which they ended.")
	for _, state := range []string{completed, skipped, paused, halted, timedOut} {
		s.ended[state] = ended.With("state", state)
	}
	return s
}

// Result is the end of a wait.
type Result struct {
	State  string `json:"state"`
	Resume string `json:"resume,omitempty"` // after a timeout
}

// Wait returns when the wait has ended. A broker that stops ends it as a timeout.
func (s *Service) Wait(ctx context.Context, call *entry.Call, req Request) (r Result, _ error) {
	if err := cmp.Or(call.Enter(entry.Wait), entry.CheckNames(req.Queue, req.Partition, req.Group)); err != nil {
		return r, err
	}
	if req.Group == store.SQSGroup {
		return r, wire.Invalid("consumerGroup: " + store.SQSGroup + " completes messages in any order, so nothing can wait for it")
	}
	if req.PartitionID != nil {
		if err := call.CheckIDs(ctx, *req.PartitionID); err != nil {
			return r, err
		}
	}
	if req.Partition != "" {
		req.Partition = wire.StoredName(req.Partition, !req.Unordered)
	}
	deadline := time.Now().Add(req.Timeout)
	if req.Offset == nil && req.Resume == nil {
		if state, err := s.awaitStaged(ctx, call.Tenant, req, deadline); err != nil {
			return r, err
		} else if state != "" {
			s.ended[state].Add(1)
			return Result{State: state}, nil
		}
	}
	w, err := s.begin(ctx, call.Tenant, req)
	if err != nil {
		return r, err
	}
	if r.State = w.result(); r.State == "" && req.Timeout > 0 {
		if r.State, err = s.await(ctx, w, deadline); err != nil {
			return r, err
		}
	}
	if r.State = cmp.Or(r.State, timedOut); r.State == timedOut && req.Offset == nil {
		w.resume.skipped = w.state == skipped
		r.Resume = w.resume.String()
	}
	s.ended[r.State].Add(1)
	return r, nil
}

// admitted runs a read with a slot, and repeats it after a transient failure.
func (s *Service) admitted(ctx context.Context, read func(context.Context) error) error {
	release, err := s.Admission.Acquire(ctx, limits.ClassWait)
	if err != nil {
		return err
	}
	defer release()
	return dbcall.Failed("wait", dbcall.RetryRead(ctx, time.Now().Add(checkTimeout), read))
}

func (s *Service) begin(ctx context.Context, tenant uuid.UUID, req Request) (*wait, error) {
	w := &wait{key: key{tenant: tenant, group: req.Group}, queue: req.Queue, began: time.Now(), wake: make(chan struct{}, 1)}
	var pids []uuid.UUID
	var froms, tos []int64
	var since, until *time.Time
	if req.Resume != nil {
		since, until = new(time.UnixMicro(req.Resume.since)), new(time.UnixMicro(req.Resume.until))
	}
	err := s.admitted(ctx, func(ctx context.Context) error {
		return sqlcall.For(s.DB.DB, tenant).Row(ctx, "begin a wait", `SELECT * FROM queen.log_wait_begin_v2($1, $2, $3, NULLIF($4, ''), $5, $6, $7, $8, $9)`,
			[]any{tenant, req.Queue, req.Group, req.Partition, req.PartitionID, req.Offset, maxRanges + 1, since, until}, &w.state, &pids, &froms, &tos, &since, &until)
	})
	switch {
	case err != nil:
		return nil, err
	case w.state == "no queue":
		return nil, errNoQueue
	case w.state == "no partition":
		return nil, errNoPartition
	case len(pids) > maxRanges:
		return nil, errTooMany
	}
	if len(pids) > 0 {
		w.resume = Resume{since: since.UnixMicro(), until: until.UnixMicro()}
	}
	if req.Resume != nil && req.Resume.skipped && w.state == completed {
		w.state = skipped
	}
	w.ranges, w.named = make(map[uuid.UUID]offsets, len(pids)), map[uuid.UUID]bool{}
	for i, id := range pids {
		w.ranges[id] = offsets{froms[i], tos[i]}
	}
	if len(pids) == 1 {
		w.partition = pids[0]
	}
	return w, nil
}

// await returns the result of a wait, or "" after its deadline.
func (s *Service) await(ctx context.Context, w *wait, deadline time.Time) (state string, err error) {
	weight := baseWeight + len(w.ranges)/rangesPerPop
	if !s.Pops.CountAsParked(weight) {
		return "", limits.ErrOverloaded
	}
	defer s.Pops.UncountAsParked(weight)
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	s.Forwarder.NeedHints()
	s.registry.add(w)
	active, stop := s.Suspensions.WhileActive(ctx, w.tenant)
	defer stop()
	waiting, cancel := context.WithDeadline(active, deadline)
	defer cancel()
	if s.watch(waiting, w); errors.Is(context.Cause(waiting), context.DeadlineExceeded) {
		_, err = s.checkItself(active, w, true, true)
	}
	if state = s.registry.remove(w); state != "" {
		return state, nil
	}
	return "", cmp.Or(ctx.Err(), context.Cause(active), err)
}

// watch returns when the wait has its result, ctx ends or the broker stops. After a failed check it goes on.
func (s *Service) watch(ctx context.Context, w *wait) {
	var due <-chan time.Time
	for result := ""; result == ""; {
		if due == nil && !w.shares() {
			if due = time.After(slowEvery); time.Since(w.began) < quickFor {
				due = time.After(quickEvery)
			}
		}
		select {
		case <-w.wake:
		case <-due:
			due = nil
		case <-s.Hub.Done():
			return
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if result, _ = s.checkItself(ctx, w, due == nil, false); result == "" {
			lifecycle.Sleep(ctx, min(max((checkShare-1)*time.Since(began), signal.Tick), slowEvery))
		}
	}
}
