package ephemeral

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/wire"
)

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
