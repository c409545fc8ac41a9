package ephemeral

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// verb says what a call does. The verbs and the JSON of call and reply pass between brokers, also of
// different versions.
type verb string

const (
	// For the owner of a queue.
	verbPush  verb = "push"
	verbPop   verb = "pop"
	verbAck   verb = "ack"
	verbDepth verb = "depth"
	// For every broker.
	verbDeclared verb = "declared" // read the queue's declaration
	verbReset    verb = "reset"
	verbDelete   verb = "delete"
	verbList     verb = "list"
	verbSwitched verb = "switched" // read the switch
)

// call is a request that a broker has admitted, to be run there or on a peer.
type call struct {
	Caller
	Verb      verb
	Queue     string              `json:",omitzero"` // for a list, the name after which it starts
	Partition string              `json:",omitzero"`
	Group     string              `json:",omitzero"`
	Pop       wire.EphemeralPop   `json:",omitzero"` // its wait ends no later than the caller's token
	Acks      []wire.EphemeralAck `json:",omitzero"`
	Limit     int                 `json:",omitzero"`
	Sizes     []int               `json:",omitzero"` // of the payloads, which follow the JSON
	Room      int                 `json:",omitzero"` // the limit on the response to a pop, in bytes
	NoCreate  bool                `json:",omitzero"` // the queue was deleted while this pop waited
	payloads  [][]byte
	deleted   *atomic.Bool       // sets NoCreate for the next attempt; nil unless this broker's client waits
	memory    limits.Reservation // this broker's reservation for that response
}

func (c *call) key() memqueue.Key { return memqueue.Key{Tenant: c.Tenant, Queue: c.Queue} }

// reply is the result of a call.
type reply struct {
	Error    *wire.EphemeralError    `json:",omitzero"`
	Outcomes []wire.EphemeralOutcome `json:",omitzero"`
	Depth    *memqueue.Depth         `json:",omitzero"`
	Page     memqueue.Page           `json:",omitzero"`
	Count    int                     `json:",omitzero"` // dropped messages, or deleted queues
	Polling  []string                `json:",omitzero"` // the groups that were waiting in a deleted queue
	Size     int                     `json:",omitzero"` // of the body, which follows the JSON
	Need     int                     `json:",omitzero"` // the pop took nothing, because it needs this much call.Room
	Empty    bool                    `json:",omitzero"` // the body has no messages
	popped   *Popped                 // travels as the body
}

// execute runs a call on this broker. It never forwards it.
func (s *Service) execute(ctx context.Context, c *call) (r reply, err error) {
	switch key := c.key(); c.Verb {
	case verbPush:
		if err = s.gate.takeRate(c.Tenant, len(c.payloads)); err == nil {
			err = s.queues.Push(key, c.Partition, c.payloads, s.gate.allowance(c.Tenant))
		}
	case verbPop:
		r, err = s.popHere(ctx, c)
	case verbAck:
		r.Outcomes, err = s.queues.Ack(key, c.Group, c.Acks)
	case verbDepth:
		r.Depth, err = s.queues.Depth(key, c.Group)
	case verbList:
		r.Page = s.queues.List(c.Tenant, c.Queue, c.Limit)
	case verbDeclared:
		err = s.refresh(ctx, key)
	case verbReset:
		r.Count = s.queues.Reset(key)
		s.logLoss(ctx, c, r.Count > 0)
	case verbDelete:
		r, err = s.deleteHere(ctx, key)
		s.logLoss(ctx, c, r.Count > 0)
	case verbSwitched:
		err = s.gate.readSwitch(ctx)
	default:
		err = wire.EphemeralErrorf(wire.CodeEphemeralForwardFailed, "the other broker does not know the call %q", c.Verb)
	}
	return r, err
}

// logLoss names the caller in the log of the broker that held the queue.
func (s *Service) logLoss(ctx context.Context, c *call, lost bool) {
	if lost && s.owner(c.key()).Self {
		s.Logger.InfoContext(ctx, "ephemeral queue was emptied on request", slog.String(logging.KeyReason, string(c.Verb)),
			slog.String(logging.KeyQueue, c.Queue), slog.String(logging.KeyTenant, c.Tenant.String()), slog.String(logging.KeySubject, c.Subject))
	}
}

// hasCode reports whether err is a rejection with that code.
func hasCode(err error, code string) bool {
	rejection, ok := errors.AsType[*wire.EphemeralError](err)
	return ok && rejection.Code == code
}
