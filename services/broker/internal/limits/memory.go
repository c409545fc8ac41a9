package limits

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/queenmq/queen/services/internal/wire"
)

// MemoryConfig holds the sizes of the budgets and the timeouts of the waits for them.
type MemoryConfig struct {
	// MaxBodyBytes limits one request body.
	MaxBodyBytes int64
	// MaxInflightBytes limits the total size of the bodies being processed.
	MaxInflightBytes int64
	// MaxItemBytes limits the memory reserved for their items (default MaxInflightBytes).
	MaxItemBytes int64
	// MaxWaiting is how many requests of each RequestClass may wait for memory.
	MaxWaiting int
	// InflightWait is how long a request waits for those budgets (default 10 s).
	InflightWait time.Duration
	// ResponseWait is how long a request waits for the memory of its response (default 15 s).
	ResponseWait time.Duration
	// MaxKVValueBytes is the limit on one value.
	MaxKVValueBytes int64
}

const (
	inflightWaitDefault = 10 * time.Second
	responseWaitDefault = 15 * time.Second

	// PrefixShare is the ratio of the budget for bodies to that for their prefixes.
	PrefixShare = 8
	// bytesPerSlot is the size of the budget for responses that allows one rendering slot.
	bytesPerSlot = 96 << 20
)

// Memory holds the budgets of one broker. It is safe for concurrent use.
type Memory struct {
	MemoryConfig
	Prefixes, Bodies, Items *Budget

	waiting   [requestClasses]atomic.Int64 // requests that wait for one of those budgets
	responses *Budget                      // also used by pops; nil for no limit
	reserving atomic.Int64                 // requests that wait for it
	rendering *semaphore.Weighted

	mu     sync.Mutex // protects shares, and their users and turns
	shares map[uuid.UUID]*tenantShare
}

// NewMemory returns Memory that charge responses to the given budget, which may be nil.
func NewMemory(cfg MemoryConfig, responses *Budget) *Memory {
	cfg.InflightWait, cfg.ResponseWait = cmp.Or(cfg.InflightWait, inflightWaitDefault), cmp.Or(cfg.ResponseWait, responseWaitDefault)
	return &Memory{
		MemoryConfig: cfg, Prefixes: NewBudget(cfg.MaxInflightBytes / PrefixShare), Bodies: NewBudget(cfg.MaxInflightBytes),
		Items: NewBudget(cmp.Or(cfg.MaxItemBytes, cfg.MaxInflightBytes)), responses: responses,
		rendering: semaphore.NewWeighted(max(responses.Size()/bytesPerSlot, 1)), shares: map[uuid.UUID]*tenantShare{},
	}
}

// WaitingRequests returns the number of requests that wait for the memory of their body or items.
func (l *Memory) WaitingRequests() int64 {
	return l.waiting[PushRequest].Load() + l.waiting[OtherRequest].Load()
}

// WaitingResponses returns the number of requests that wait in ResponseMemory.Reserve.
func (l *Memory) WaitingResponses() int64 { return l.reserving.Load() }

// Short reports whether requests wait for memory that an unsent response may hold. That includes the
// budgets for bodies, which a write holds until its response is sent.
func (l *Memory) Short() bool {
	return l.responses.Overdrawn() || l.responses.Waiting()+l.Bodies.Waiting()+l.Items.Waiting() > 0
}

// The rejections of a RequestMemory. It has changed nothing.
var (
	ErrTooLarge     = errors.New("request body is too large")
	ErrTooManyItems = errors.New("request is too large for this broker's memory")
	ErrMemoryBusy   = errors.New("too many request bodies are in flight")
)

const (
	// ItemCost estimates the memory that one item of a push or an ack needs in addition to its
	// bytes, from parsing to the response.
	ItemCost = 1 << 10
	// OperationCost is the same for a transaction.
	OperationCost = 2 << 10
	// Copies is how often a payload is in memory: in the body, in a frame, and compressed or in
	// transit to the database.
	Copies = 3

	// baseShare is what a request that runs alone may use beyond the budgets: half of the
	// memory that the chart adds for everything else.
	baseShare = 96 << 20
	// fullBudget is the default of QUEEN_MAX_INFLIGHT_BYTES. With at least this budget, every
	// request within the limits on body size and items is served.
	fullBudget = 256 << 20
)

// RequestClass groups the requests that wait for memory. They are served in order of arrival, but each
// class has its own limit on waiters, so a flood of pushes cannot lock out the acks that finish work.
type RequestClass int

// The classes.
const (
	OtherRequest RequestClass = iota
	PushRequest               // requests that add messages
	requestClasses
)

// Items describes the content of a request.
type Items struct {
	Count int
	Cost  int64 // of each item
	Bytes int64 // of the whole request
}

// Work estimates the memory that processing the items needs, apart from the body.
func (i Items) Work() int64 { return int64(i.Count)*i.Cost + (Copies-1)*i.Bytes }

// RequestMemory holds the memory of one request. It is not safe for concurrent use.
type RequestMemory struct {
	Limits       *Memory
	Class        RequestClass
	Prefix, Body Reservation

	work  Reservation
	items Items         // what work was reserved for
	left  time.Duration // remaining time to wait
}

// Request returns a RequestMemory that holds nothing yet.
func (l *Memory) Request() RequestMemory {
	return RequestMemory{Limits: l, Prefix: l.Prefixes.Reservation(), Body: l.Bodies.Reservation(), work: l.Items.Reservation(), left: l.InflightWait}
}

// TooLarge returns ErrTooLarge with the limit added.
func (l *Memory) TooLarge() error {
	return fmt.Errorf("%w: QUEEN_MAX_BODY_BYTES allows %d bytes, both as sent and as decoded", ErrTooLarge, l.MaxBodyBytes)
}

// Grow raises one of the request's shares to n bytes. Only time spent waiting counts against the
// timeout, not the time that a body takes to arrive. Each waiter holds a connection, so their number
// is limited too.
func (r *RequestMemory) Grow(ctx context.Context, share *Reservation, n int64) error {
	if share.TryGrow(n) {
		return nil
	}
	waiting := &r.Limits.waiting[r.Class]
	defer waiting.Add(-1)
	if waiting.Add(1) > int64(r.Limits.MaxWaiting) {
		return ErrMemoryBusy
	}
	began := time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, r.left, ErrMemoryBusy)
	defer cancel()
	if err := share.Grow(ctx, n); err != nil {
		return err
	}
	r.left -= time.Since(began)
	return nil
}

// Reserve sets memory aside for items and the work on them, as far as the request does not hold it
// yet. A request that needs more than the whole budget runs alone, and one that needs more than the
// broker has is rejected.
func (r *RequestMemory) Reserve(ctx context.Context, items Items) error {
	r.items = items
	r.items.Count = min(items.Count, wire.MaxElements) // validation rejects more
	inflight := r.Limits.MaxInflightBytes
	switch most := 2*inflight + baseShare; {
	case items.Bytes > r.Limits.MaxBodyBytes:
		return r.Limits.TooLarge()
	case inflight < fullBudget && items.Bytes+r.items.Work() > most:
		return fmt.Errorf(
			"%w: %d items in %d bytes need %d bytes (%d for each item and %d times the body), "+
				"and with QUEEN_MAX_INFLIGHT_BYTES=%d the limit for one request is %d; send fewer items at a time",
			ErrTooManyItems, items.Count, items.Bytes, items.Bytes+items.Work(), items.Cost, Copies, inflight, most)
	}
	if err := r.Grow(ctx, &r.Body, items.Bytes); err != nil {
		return err
	}
	return r.Grow(ctx, &r.work, r.items.Work())
}

// Shrink releases what Reserve has set aside for more than count items.
func (r *RequestMemory) Shrink(count int) {
	if count < r.items.Count {
		r.items.Count = count
		r.work.Set(r.items.Work())
	}
}

// Release returns all that the request holds.
func (r *RequestMemory) Release() {
	r.work.Release()
	r.Body.Release()
	r.Prefix.Release()
}
