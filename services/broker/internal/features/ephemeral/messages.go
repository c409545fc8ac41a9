package ephemeral

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// Push stores all messages or none. It does not read the payloads after it returns.
func (s *Service) Push(ctx context.Context, by Caller, push Push) error {
	if err := s.gate.admit(by.Tenant); err != nil {
		return err
	}
	core.Describe(ctx, core.Traffic{Queue: push.Queue, Partition: push.Partition, Messages: len(push.Payloads)})
	_, err := s.onOwner(ctx, &call{Caller: by, Verb: verbPush, Queue: push.Queue, Partition: push.Partition, payloads: push.Payloads})
	return err
}

// Ack returns one outcome for each ack.
func (s *Service) Ack(ctx context.Context, by Caller, acks Acks) ([]memqueue.Outcome, error) {
	if err := s.gate.admit(by.Tenant); err != nil {
		return nil, err
	}
	core.Describe(ctx, core.Traffic{Queue: acks.Queue, Group: acks.Group, Messages: len(acks.Acks)})
	r, err := s.onOwner(ctx, &call{Caller: by, Verb: verbAck, Queue: acks.Queue, Group: acks.Group, Acks: acks.Acks})
	return r.Outcomes, err
}

// Popped is the result of a pop. The caller releases it.
type Popped struct {
	Queue, Epoch string
	Messages     []memqueue.Message // their payloads belong to the queue and must not be changed
	// Buffer is empty, and has room for the encoded messages.
	Buffer deliver.Buffer
	// Forwarded means that another broker owns the queue. Only Buffer is set then. It holds the messages
	// as they pass between brokers, in the format of wire.appendPop.
	Forwarded bool
}

// Release returns the memory of the result to the budget.
func (p *Popped) Release() {
	if p != nil {
		p.Buffer.Release()
	}
}

// TryPop admits a pop, and serves it if that needs no wait, no reservation and no other broker. If
// it returns no result and no error, the caller goes on with Pop.
func (s *Service) TryPop(by Caller, req memqueue.Pop) (*Popped, error) {
	if err := s.gate.admit(by.Tenant); err != nil || s.Pops.Replies.Budget().Overdrawn() {
		return nil, err
	}
	messages, done, err := s.queues.TryPop(memqueue.Key{Tenant: by.Tenant, Queue: req.Queue}, req, s.popAllowance(by.Tenant, smallResponse))
	_, large := errors.AsType[*memqueue.RoomError](err)
	switch {
	case !done, large, hasCode(err, wire.CodeEphemeralOwnerMoved):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return s.popped(req.Queue, messages, new(s.Pops.Replies.Budget().Reservation())), nil
}

// Pop returns the result of a pop that TryPop has admitted. A wait ends when ctx does.
func (s *Service) Pop(ctx context.Context, by Caller, req memqueue.Pop) (*Popped, error) {
	wait, c := ctx, &call{Caller: by, Verb: verbPop, Queue: req.Queue, Pop: req}
	if req.Wait > 0 {
		var stop func()
		c.deleted, stop = s.deletions.watch(c.key())
		defer stop()
		var cancel context.CancelFunc
		wait, cancel = s.Suspensions.WhileActive(ctx, by.Tenant)
		defer cancel()
		defer context.AfterFunc(s.serving, cancel)()
	}
	r, err := s.popWithinBudget(wait, c, s.onOwner)
	if (err != nil || r.Empty) && sqlcall.Suspended(context.Cause(wait)) {
		r.popped.Release()
		return nil, context.Cause(wait)
	}
	if err != nil && wait.Err() != nil && ctx.Err() == nil { // this broker is stopping
		return s.popped(req.Queue, nil, new(s.Pops.Replies.Budget().Reservation())), nil
	}
	return r.popped, err
}

func (s *Service) popHere(ctx context.Context, c *call) (reply, error) {
	allowed := s.popAllowance(c.Tenant, c.Room)
	allowed.NoCreate = c.NoCreate
	messages, err := s.queues.Pop(ctx, c.key(), c.Pop, allowed)
	if large, ok := errors.AsType[*memqueue.RoomError](err); ok {
		return reply{Need: large.Need}, nil
	}
	if err != nil {
		return reply{}, err
	}
	return reply{popped: s.popped(c.Queue, messages, &c.memory), Empty: len(messages) == 0}, nil
}

// popAllowance lets a pop with a reservation take a shorter batch, so that it does not start again
// whenever more messages have arrived.
func (s *Service) popAllowance(tenant uuid.UUID, room int) memqueue.Allowance {
	allowed := s.gate.allowance(tenant)
	allowed.Room, allowed.Shorten = room, room > smallResponse
	return allowed
}

func (s *Service) popped(queue string, messages []memqueue.Message, reserved *limits.Reservation) *Popped {
	room := s.Pops.Replies.Get(memqueue.PopSize(queue, messages))
	return &Popped{Queue: queue, Epoch: s.queues.Epoch(), Messages: messages, Buffer: s.Pops.Replies.Charge(room, reserved)}
}

// A waiting pop holds no memory for its response, and one push can wake thousands of them. So a pop
// that finds more than smallResponse bytes takes nothing, reserves that much, and tries again.
const smallResponse = 64 << 10

// A pop waits for memory until its own timeout, within these bounds. The least is shorter than
// callTimeout, so that a peer gets the rejection.
const (
	leastMemoryWait = callTimeout * 3 / 4
	mostMemoryWait  = 20 * time.Second
)

// The memory of a waiting pop beyond that of its connection, in bytes. Unlike a pop of a durable
// queue it keeps a goroutine, and a forwarded one also an open call on both brokers.
const (
	ownerWaitBytes     = 24 << 10
	forwarderWaitBytes = 40 << 10
)

var errResponseMemory = wire.EphemeralErrorf(wire.CodeEphemeralUnavailable, "the broker's memory for responses is in use; try again")

// popWithinBudget runs a pop with run, and reserves memory for its response when run asks for it.
func (s *Service) popWithinBudget(ctx context.Context, c *call, run func(context.Context, *call) (reply, error)) (reply, error) {
	waitUntil := time.Now().Add(c.Pop.Wait)
	defer c.memory.Release()
	for c.Room = smallResponse; ; {
		if err := s.reserve(ctx, c, time.Until(waitUntil)); err != nil {
			return reply{}, err
		}
		r, err := run(ctx, c)
		c.memory.Release()
		switch left := time.Until(waitUntil); {
		case err != nil:
			return r, err
		case r.Need > 0:
			c.Room, c.Pop.Wait = r.Need, 0
		case r.Empty && c.Room > smallResponse && left > 0: // another pop was faster
			r.popped.Release()
			c.Room, c.Pop.Wait = smallResponse, left
		default:
			return r, nil
		}
	}
}

// popForPeer runs a forwarded pop, whose response takes memory on this broker too.
func (s *Service) popForPeer(ctx context.Context, c *call) (reply, error) {
	if c.Room == 0 { // the peer's version does not know reply.Need
		return s.popWithinBudget(ctx, c, s.execute)
	}
	defer c.memory.Release()
	if err := s.reserve(ctx, c, 0); err != nil {
		return reply{}, err
	}
	return s.execute(ctx, c)
}

// reserve waits until a response of c.Room bytes fits. A small one waits only for an overdraft to end.
func (s *Service) reserve(ctx context.Context, c *call, wait time.Duration) error {
	responses := s.Pops.Replies.Budget()
	c.memory = responses.Reservation()
	if c.Room <= smallResponse && !responses.Overdrawn() {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, min(max(wait, leastMemoryWait), mostMemoryWait), errResponseMemory)
	defer cancel()
	if c.Room <= smallResponse {
		return responses.AwaitRepayment(ctx)
	}
	return c.memory.Grow(ctx, int64(s.Pops.Replies.Capacity(c.Room)))
}

// weight returns how many parked pops take the memory of a connection and of that many further bytes.
func (s *Service) weight(bytes int64) int {
	return 1 + int((bytes+s.Config.ParkedPopBytes()-1)/s.Config.ParkedPopBytes())
}

func (s *Service) park(bytes int64) error {
	if s.Pops.CountAsParked(s.weight(bytes)) {
		return nil
	}
	return wire.EphemeralErrorf(wire.CodeRateLimited, "too many pops are waiting: QUEEN_MAX_PARKED_POPS limits them, and this one counts as %d", s.weight(bytes))
}

func (s *Service) unpark(bytes int64) { s.Pops.UncountAsParked(s.weight(bytes)) }
