package limits

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"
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
	// MaxKVValueBytes and MaxKVReadBytes are the limits on one value, and on the values in one response.
	MaxKVValueBytes, MaxKVReadBytes int64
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
