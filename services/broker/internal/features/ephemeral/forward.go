package ephemeral

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/wire"
)

// A call and its reply each travel as one line of JSON, followed by raw bytes.

const (
	// protocol names these calls and their version.
	protocol = "ephemeral/v1"
	// callTimeout bounds a call to a peer, in addition to the wait of a pop.
	callTimeout = peers.TransferTimeout
	// settleTime is how long a call is repeated while brokers disagree about the owner, or the owner
	// accepts no connection.
	settleTime = time.Second
	// Pauses between those attempts.
	leastPause = 5 * time.Millisecond
	mostPause  = 250 * time.Millisecond
	// lineBuffer is small, because every waiting pop has one.
	lineBuffer = 256
)

// onOwner runs a call on the owner of its queue. It repeats the call only if it was certainly not
// applied, or if it is a waiting pop, which follows its queue until its wait is over.
func (s *Service) onOwner(ctx context.Context, c *call) (reply, error) {
	began := time.Now()
	waitUntil, giveUp := began.Add(c.Pop.Wait), began.Add(settleTime)
	for attempt := 0; ; attempt++ {
		c.NoCreate = c.deleted != nil && c.deleted.Load()
		r, err := s.attempt(ctx, s.owner(c.key()), c)
		if err == nil {
			return r, nil
		}
		now := time.Now()
		unapplied := hasCode(err, wire.CodeEphemeralOwnerMoved) || errors.Is(err, peers.ErrNotSent)
		waiting := now.Before(waitUntil) && (unapplied || hasCode(err, wire.CodeEphemeralForwardFailed))
		if !waiting && (!unapplied || now.After(giveUp)) || !lifecycle.Sleep(ctx, lifecycle.Backoff(attempt, leastPause, mostPause)) {
			return r, err
		}
		c.Pop.Wait = max(time.Until(waitUntil), 0)
	}
}

func (s *Service) attempt(ctx context.Context, owner *peers.Member, c *call) (reply, error) {
	if owner.Self {
		return s.execute(ctx, c)
	}
	if c.Pop.Wait > 0 {
		if err := s.park(forwarderWaitBytes); err != nil {
			return reply{}, err
		}
		defer s.unpark(forwarderWaitBytes)
		var cancel context.CancelFunc
		ctx, cancel = owner.WhileOwner(ctx)
		defer cancel()
	}
	s.forwarded.Add(1)
	return s.send(ctx, owner, c)
}

// result is the outcome of a call on one broker.
type result struct {
	reply
	member *peers.Member // nil for this broker
	err    error
}

// from reports whether the result is that of the given broker.
func (r *result) from(m *peers.Member) bool { return r.member == m || r.member == nil && m.Self }

// everywhere runs a call on all brokers at once. The first result is this broker's.
func (s *Service) everywhere(ctx context.Context, c *call) []result {
	others := s.Cluster.Peers()
	results := make([]result, 1+len(others))
	var calls sync.WaitGroup
	for i, peer := range others {
		calls.Go(func() {
			ctx, cancel := peer.WhileOwner(ctx)
			defer cancel()
			r := &results[1+i]
			r.member = peer
			r.reply, r.err = s.send(ctx, peer, c)
		})
	}
	results[0].reply, results[0].err = s.execute(ctx, c)
	calls.Wait()
	return results
}

// send runs a call on a peer.
func (s *Service) send(ctx context.Context, to *peers.Member, c *call) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Pop.Wait+callTimeout)
	defer cancel()
	r, err := s.exchange(ctx, to, c)
	switch {
	case errors.Is(err, peers.ErrNotSent):
		return reply{}, &wire.EphemeralError{Code: wire.CodeEphemeralForwardFailed, Cause: err, Text: "the broker that owns the queue cannot be reached; nothing was done"}
	case err != nil:
		return reply{}, &wire.EphemeralError{Code: wire.CodeEphemeralForwardFailed, Cause: err, Text: "the broker that owns the queue did not respond; it may have applied the request"}
	case r.Error != nil:
		return reply{}, r.Error
	}
	return r, nil
}

func (s *Service) exchange(ctx context.Context, to *peers.Member, c *call) (r reply, err error) {
	sent := *c // other goroutines may send the same call
	for _, payload := range c.payloads {
		sent.Sizes = append(sent.Sizes, len(payload))
	}
	head, err := json.Marshal(&sent)
	if err != nil {
		return r, err
	}
	body, err := s.Cluster.Call(ctx, to, protocol, slices.Concat(append([][]byte{head, {'\n'}}, c.payloads...)...))
	if err != nil {
		return r, err
	}
	defer body.Close()
	in := bufio.NewReaderSize(body, lineBuffer)
	if head, err = in.ReadBytes('\n'); err != nil {
		return r, fmt.Errorf("read the reply: %w", err)
	}
	if err = json.Unmarshal(head, &r); err != nil || r.Size <= 0 {
		return r, err
	}
	r.popped = &Popped{Forwarded: true, Buffer: s.Pops.Replies.Charge(s.Pops.Replies.Get(r.Size)[:r.Size], &c.memory)}
	if _, err := io.ReadFull(in, r.popped.Buffer.Bytes); err != nil {
		r.popped.Release()
		return reply{}, fmt.Errorf("read the messages: %w", err)
	}
	return r, nil
}

// serveCall runs the call of a peer.
func (s *Service) serveCall(ctx context.Context, request []byte, w io.Writer) error {
	c, err := readCall(request)
	if err != nil {
		return err
	}
	run := s.execute
	if c.Verb == verbPop {
		run = s.popForPeer
	}
	r, err := run(ctx, c)
	defer r.popped.Release()
	if err != nil && !errors.As(err, &r.Error) {
		r.Error = wire.EphemeralErrorf(wire.CodeEphemeralUnavailable, "the broker that owns the queue could not serve the request")
	}
	var body []byte
	if p := r.popped; p != nil {
		body = appendPop(p.Buffer.Bytes, p.Queue, p.Epoch, p.Messages)
	}
	r.Size = len(body)
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false) // escapes could make a list of names six times as long
	if out.Encode(&r) == nil {
		_, _ = w.Write(body) // the peer reports a reply that is cut off
	}
	return nil
}

func readCall(request []byte) (*call, error) {
	head, rest, _ := bytes.Cut(request, []byte{'\n'})
	c := new(call)
	if err := json.Unmarshal(head, c); err != nil {
		return nil, err
	}
	for _, size := range c.Sizes {
		if size < 0 || size > len(rest) {
			return nil, io.ErrUnexpectedEOF
		}
		c.payloads, rest = append(c.payloads, rest[:size]), rest[size:]
	}
	return c, nil
}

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
	Queue     string         `json:",omitzero"` // for a list, the name after which it starts
	Partition string         `json:",omitzero"`
	Group     string         `json:",omitzero"`
	Pop       memqueue.Pop   `json:",omitzero"` // its wait ends no later than the caller's token
	Acks      []memqueue.Ack `json:",omitzero"`
	Limit     int            `json:",omitzero"`
	Sizes     []int          `json:",omitzero"` // of the payloads, which follow the JSON
	Room      int            `json:",omitzero"` // the limit on the response to a pop, in bytes
	NoCreate  bool           `json:",omitzero"` // the queue was deleted while this pop waited
	payloads  [][]byte
	deleted   *atomic.Bool       // sets NoCreate for the next attempt; nil unless this broker's client waits
	memory    limits.Reservation // this broker's reservation for that response
}

func (c *call) key() memqueue.Key { return memqueue.Key{Tenant: c.Tenant, Queue: c.Queue} }

// reply is the result of a call.
type reply struct {
	Error    *wire.EphemeralError `json:",omitzero"`
	Outcomes []memqueue.Outcome   `json:",omitzero"`
	Depth    *memqueue.Depth      `json:",omitzero"`
	Page     memqueue.Page        `json:",omitzero"`
	Count    int                  `json:",omitzero"` // dropped messages, or deleted queues
	Polling  []string             `json:",omitzero"` // the groups that were waiting in a deleted queue
	Size     int                  `json:",omitzero"` // of the body, which follows the JSON
	Need     int                  `json:",omitzero"` // the pop took nothing, because it needs this much call.Room
	Empty    bool                 `json:",omitzero"` // the body has no messages
	popped   *Popped              // travels as the body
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
		err = s.gate.switches.Read(ctx)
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
