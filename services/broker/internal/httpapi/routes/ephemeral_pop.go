package routes

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// ephemeralPop handles GET /api/v1/ephemeral/pop.
func (a *api) ephemeralPop(c *httpapi.Exchange) error {
	values, err := c.Query()
	if err != nil {
		return err
	}
	req, warnings, err := wire.ReadEphemeralPop(values, a.PopDefaults.Timeout)
	if err != nil {
		return err
	}
	c.Warn(warnings)
	req.Wait = c.Call.Wait(req.Wait)
	body, err := ephemeralBody(a.Ephemeral.TryPop(ephemeralCaller(c), req))
	if body.Bytes == nil && err == nil {
		body, err = a.awaitEphemeralPop(c, req)
	}
	defer body.Release()
	a.Server.CloseIfLeaving(c.Response()) // checked again, because the pop may have waited
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, body.Bytes)
}

// ephemeralBody returns the body for the outcome of a pop. Brokers forward messages in the JSON that
// clients get, so those are passed on unchanged.
func ephemeralBody(p *ephemeral.Popped, err error) (deliver.Buffer, error) {
	if p == nil {
		return deliver.Buffer{}, err
	}
	if !p.Forwarded {
		p.Buffer.Bytes = wire.AppendEphemeralPop(p.Buffer.Bytes, p.Queue, p.Epoch, p.Messages)
	}
	return p.Buffer, err
}

// awaitEphemeralPop runs a pop, and parks its connection if it waits longer than httpapi.ParkAfter.
func (a *api) awaitEphemeralPop(c *httpapi.Exchange, req wire.EphemeralPop) (deliver.Buffer, error) {
	began, ctx, by := time.Now(), c.Ctx(), ephemeralCaller(c)
	if req.Wait <= httpapi.ParkAfter || !c.CanPark() {
		return ephemeralBody(a.Ephemeral.Pop(ctx, by, req))
	}
	// The names are parts of the request line, which can be much longer.
	req.Queue, req.Partition, req.Group = strings.Clone(req.Queue), strings.Clone(req.Partition), strings.Clone(req.Group)
	running, cancel := context.WithCancel(context.Background())
	p := &runningPop{cancel: cancel, done: make(chan struct{})}
	go func() { p.finish(ephemeralBody(a.Ephemeral.Pop(running, by, req))) }() // the handler or the parked connection waits for it
	timer := time.NewTimer(httpapi.ParkAfter)
	defer timer.Stop()
	for {
		select {
		case <-p.done:
			return p.body, p.err
		case <-ctx.Done():
			p.Cancel()
			<-p.done
		case <-timer.C:
			attrs := func() []slog.Attr { return []slog.Attr{slog.String(logging.KeyQueue, req.Queue)} }
			if c.Park(p, attrs, began) {
				return deliver.Buffer{}, httpapi.ErrParked
			}
		}
	}
}

// runningPop is a httpapi.WaitingPop that has a goroutine of its own.
type runningPop struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when body and err are set
	body   deliver.Buffer
	err    error

	mu      sync.Mutex // protects respond and the closing of done
	respond func(body deliver.Buffer, err error)
}

func (p *runningPop) finish(body deliver.Buffer, err error) {
	p.cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.body, p.err = body, err
	close(p.done)
	if p.respond != nil {
		p.respond(body, err)
	}
}

// OnResult implements httpapi.WaitingPop.
func (p *runningPop) OnResult(f func(body deliver.Buffer, err error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.done:
		f(p.body, p.err)
	default:
		p.respond = f
	}
}

// Cancel implements httpapi.WaitingPop.
func (p *runningPop) Cancel() { p.cancel() }
