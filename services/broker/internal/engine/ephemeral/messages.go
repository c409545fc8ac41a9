package ephemeral

import (
	"context"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/ephemeral/rings"
)

// Push stores all messages or none. It does not read the payloads after it returns.
func (s *Service) Push(ctx context.Context, by Caller, push wire.EphemeralPush) error {
	if err := s.gate.admit(by.Tenant); err != nil {
		return err
	}
	_, err := s.onOwner(ctx, &call{Caller: by, Verb: verbPush, Queue: push.Queue, Partition: push.Partition, payloads: push.Payloads})
	return err
}

// Ack returns one outcome for each ack.
func (s *Service) Ack(ctx context.Context, by Caller, acks wire.EphemeralAcks) ([]wire.EphemeralOutcome, error) {
	if err := s.gate.admit(by.Tenant); err != nil {
		return nil, err
	}
	r, err := s.onOwner(ctx, &call{Caller: by, Verb: verbAck, Queue: acks.Queue, Group: acks.Group, Acks: acks.Acks})
	return r.Outcomes, err
}

// TryPop admits a pop, and serves it if that needs neither a wait nor another broker. If it returns
// no body and no error, the caller goes on with Pop.
func (s *Service) TryPop(by Caller, req wire.EphemeralPop) ([]byte, error) {
	if err := s.gate.admit(by.Tenant); err != nil || s.Replies.Budget().Overdrawn() {
		return nil, err
	}
	messages, done, err := s.rings.TryPop(rings.Key{Tenant: by.Tenant, Queue: req.Queue}, req, s.gate.allowance(by.Tenant))
	switch {
	case !done, hasCode(err, wire.CodeEphemeralOwnerMoved):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return s.render(req.Queue, messages), nil
}

// Pop returns the response to a pop that TryPop has admitted. A wait ends when ctx does.
func (s *Service) Pop(ctx context.Context, by Caller, req wire.EphemeralPop) ([]byte, error) {
	wait := ctx
	if req.Wait > 0 {
		var cancel context.CancelFunc
		wait, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(s.serving, cancel)()
	}
	err := s.awaitMemory(wait)
	var r reply
	if err == nil {
		r, err = s.onOwner(wait, &call{Caller: by, Verb: verbPop, Queue: req.Queue, Pop: req})
	}
	if err != nil && wait.Err() != nil && ctx.Err() == nil { // this broker is stopping
		return s.render(req.Queue, nil), nil
	}
	return r.body, err
}

func (s *Service) popHere(ctx context.Context, key rings.Key, req wire.EphemeralPop) ([]byte, error) {
	if err := s.awaitMemory(ctx); err != nil {
		return nil, err
	}
	messages, err := s.rings.Pop(ctx, key, req, s.gate.allowance(key.Tenant))
	if err != nil {
		return nil, err
	}
	return s.render(key.Queue, messages), nil
}

// awaitMemory holds a pop back while unread responses overdraw their budget. The size of a response
// is known only after its messages are leased, when it is too late to fail.
func (s *Service) awaitMemory(ctx context.Context) error {
	if !s.Replies.Budget().Overdrawn() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2)
	defer cancel()
	if s.Replies.Budget().AwaitRepayment(ctx) != nil {
		return wire.EphemeralErrorf(wire.CodeEphemeralUnavailable, "the broker's memory for responses is in use; try again")
	}
	return nil
}

func (s *Service) render(queue string, messages []wire.EphemeralMessage) []byte {
	return wire.AppendEphemeralPop(s.borrow(wire.EphemeralPopSize(queue, messages)), queue, s.rings.Epoch(), messages)
}

// borrow returns a buffer for a response, charged to the budget until Replies.Sent.
func (s *Service) borrow(size int) []byte {
	buf, charge := s.Replies.Get(size), s.Replies.Budget().Hold()
	charge.Detach(int64(cap(buf)))
	return buf
}
