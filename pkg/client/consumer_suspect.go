package client

import (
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
)

func (c *Consumer) needsIsolation(m *Message) bool {
	return m.Suspect && (m.DeliveryAttempt >= repeatedDelivery || time.Duration(c.isolating.Load()) < isolationBudget)
}

// isolate waits until a suspect can run alone, and tells the broker. The returned function lets other
// handlers run again, and may be called twice. It is nil if the claim was not isolated.
func (c *Consumer) isolate(p *claim) (release func()) {
	if !c.awaitTurn(p) {
		return nil
	}
	began := time.Now()
	select {
	case <-c.gate.close():
	case <-time.After(maxHandlerWait):
	case <-c.stopping.Done():
	case <-p.ctx.Done():
	}
	if p.isolated = true; c.mayBegin(p) {
		c.isolateLease(p)
	}
	return sync.OnceFunc(func() {
		c.isolating.Add(int64(time.Since(began)))
		c.gate.open()
		<-c.gate.turn
	})
}

// awaitTurn takes the suspects' turn if the claim needs it, and reports whether it did.
func (c *Consumer) awaitTurn(p *claim) bool {
	if !c.needsIsolation(p.messages[0]) {
		return false
	}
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
func (c *Consumer) isolateLease(p *claim) {
	var response struct {
		State string `json:"state"`
	}
	request := Request{Method: http.MethodPost, Path: "/api/v1/leases/isolate", Body: p.partitionLease(), Idempotent: true}
	if err := c.client.Do(p.ctx, request, &response); err == nil {
		c.applyState(p, response.State)
	} else if p.ctx.Err() == nil {
		c.log.WarnContext(p.ctx, "queen: a suspect was not isolated, so a crash will not count against it", p.messages[0].logAttributes("error", err)...)
	}
}
