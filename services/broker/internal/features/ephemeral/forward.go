package ephemeral

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/peers"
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
		body = wire.AppendEphemeralPop(p.Buffer.Bytes, p.Queue, p.Epoch, p.Messages)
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
