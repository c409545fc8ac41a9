package client

import (
	"context"
	"net/http"
	"sync"
	"time"
)

// A consumer pops with concurrent=true, so a crash counts towards maxDeliveries only for a message that it
// has isolated. This file runs suspects alone and isolates them.

const (
	// A crash can leave thousands of suspects, and most crashes are no message's fault. Once a consumer has
	// spent isolationBudget on suspects without crashing, it isolates only those from which a batch has
	// been delivered repeatedDelivery times.
	isolationBudget  = 30 * time.Second
	repeatedDelivery = 3
	// longSuspectWait is how long a suspect waits for other queues before that is logged.
	longSuspectWait = 5 * time.Second
)

func (c *Consumer) needsIsolation(m *Message) bool {
	return m.Suspect && (m.DeliveryAttempt >= repeatedDelivery || time.Duration(c.isolating.Load()) < isolationBudget)
}

// isolate waits until a suspect can run alone, and tells the broker. The returned function lets other
// handlers run again, and may be called twice. It is nil if the claim was not isolated.
func (c *Consumer) isolate(p *claim) (release func()) {
	for c.awaitTurn(p) {
		if leave := c.tryIsolate(p); leave != nil {
			return sync.OnceFunc(func() {
				leave()
				<-c.gate.turn
			})
		}
		p.isolated = false
		<-c.gate.turn
		if !c.awaitOtherQueues(p) {
			break
		}
	}
	return nil
}

// tryIsolate lets the suspect run beside other queues, unless a crash would then give it up. It returns nil, with the
// consumer's gate open, if the suspect has to wait for another queue.
func (c *Consumer) tryIsolate(p *claim) (leave func()) {
	if !c.crashes.admit(c, p) {
		return nil
	}
	p.isolated = true
	open := c.closeGate(p)
	c.crashes.awaitAcks(p.ctx)
	c.place(p, time.Now()) // It fails only if the claim may not begin any more.
	if p.mustRunAloneSince.IsZero() {
		if changed, _ := c.crashes.tryEnter(c, riskSuspect); changed != nil {
			open()
			return nil
		}
		if !c.isolateLease(p, true) {
			return func() { c.crashes.leave(c, riskSuspect); open() }
		}
		c.crashes.leave(c, riskSuspect)
		if p.mustRunAloneSince = time.Now(); !c.crashes.admit(c, p) {
			open()
			return nil
		}
	}
	c.crashes.drain(c, p)
	c.isolateLease(p, false)
	c.crashes.hold(maxOtherQueueWait)
	return func() { c.crashes.endAlone(); open() }
}

// closeGate holds the consumer's new handlers until open is called, and waits for its running ones.
func (c *Consumer) closeGate(p *claim) (open func()) {
	began := time.Now()
	c.awaitChange(p, c.gate.close(), maxHandlerWait)
	return func() {
		c.isolating.Add(int64(time.Since(began)))
		c.gate.open()
	}
}

// awaitOtherQueues waits until the process would admit the suspect. It holds no slot and no place meanwhile, so that its
// queue goes on. It returns false if the claim ends first.
func (c *Consumer) awaitOtherQueues(p *claim) bool {
	c.unplace(p)
	c.freeSlot(p)
	warning := time.AfterFunc(longSuspectWait, func() {
		if !p.waitLogged.Swap(true) {
			c.log.WarnContext(p.ctx, "queen: a suspect waits for a handler of another queue and holds up its partition", p.messages[0].logAttributes()...)
		}
	})
	admitted := c.crashes.await(c, p, func() time.Duration { return c.crashes.suspectWait(c, p) })
	if warning.Stop(); !admitted {
		return false
	}
	select {
	case c.handlerSlots <- struct{}{}:
		p.hasSlot = true
	case <-c.stopping.Done():
	case <-p.ctx.Done():
	}
	return p.hasSlot
}

// enterProcess waits until the claim's next handler may begin beside those of other queues, and has a place. It holds none meanwhile.
func (c *Consumer) enterProcess(p *claim) bool {
	if p.redelivered() && p.completed == 0 { // A later message that crashes becomes the first of its claim.
		c.crashes.awaitAcks(p.ctx)
	}
	for c.place(p, time.Now()) {
		changed, left := c.crashes.tryEnter(c, p.risk())
		if changed == nil {
			return true
		}
		if c.unplace(p); !c.awaitChange(p, changed, left) {
			break
		}
	}
	return false
}

// awaitChange waits for the channel or for that long, and returns false if the claim ends first.
func (c *Consumer) awaitChange(p *claim, changed <-chan struct{}, d time.Duration) bool {
	select {
	case <-changed:
	case <-time.After(d):
	case <-c.stopping.Done():
		return false
	case <-p.ctx.Done():
		return false
	}
	return true
}

// awaitTurn takes the suspects' turn if the claim needs it, and reports whether it did.
func (c *Consumer) awaitTurn(p *claim) bool {
	if !c.needsIsolation(p.messages[0]) {
		return false
	}
	c.unplace(p)
	select {
	case c.gate.turn <- struct{}{}:
		if c.needsIsolation(p.messages[0]) { // The suspects before it may have spent the budget.
			return true
		}
		<-c.gate.turn
	case <-c.stopping.Done():
	case <-p.ctx.Done():
	}
	return false
}

// isolateLease has a crash count against the claim's message. If that fails, the message is handled
// anyway, which at worst costs one more crash.
func (c *Consumer) isolateLease(p *claim, shared bool) (mustRunAlone bool) {
	if !c.mayBegin(p) {
		return false
	}
	var response struct {
		State        string
		MustRunAlone bool
	}
	request := Request{Method: http.MethodPost, Path: isolatePath, Body: isolation{partitionLease: p.partitionLease(), Shared: shared}, Idempotent: true}
	p.counts.Store(true) // The response may be lost.
	if err := c.client.Do(p.ctx, request, &response); err == nil {
		c.applyState(p, response.State)
	} else if p.ctx.Err() == nil {
		c.log.WarnContext(p.ctx, "queen: a suspect was not isolated, so a crash will not count against it", p.messages[0].logAttributes("error", err)...)
	}
	return response.MustRunAlone
}

const isolatePath = "/api/v1/leases/isolate"

type isolation struct {
	partitionLease
	Shared   bool `json:"shared,omitempty"`
	Stopping bool `json:"stopping,omitempty"`
}

// reportStop ends the isolation of a claim, because a process that is killed during its stop has not crashed. After a
// failure, the next call repeats it.
func (c *Consumer) reportStop(ctx context.Context, p *claim) {
	if p.counts.Swap(false) {
		c.writing.Go(func() {
			request := Request{Method: http.MethodPost, Path: isolatePath, Body: isolation{partitionLease: p.partitionLease(), Stopping: true}, MaxAttempts: 1}
			p.counts.Store(c.client.Do(ctx, request, nil) != nil)
		})
	}
}
