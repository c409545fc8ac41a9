package routes

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/engine/messages"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// popping wraps a pop handler. During pop maintenance it responds with 204, except to a request for
// conflation, whose client would take that for a broker without conflation.
func (a *api) popping(h httpapi.Handler) httpapi.Handler {
	return func(c *httpapi.Exchange) error {
		if !a.Modes.PopMaintenance() {
			return h(c)
		}
		if q, err := c.PopQuery(); err == nil && q.Conflation == wire.ConflationOn {
			return c.Respond(http.StatusOK, []byte(wire.PopPausedConflation))
		}
		return c.RespondEmpty(http.StatusNoContent)
	}
}

// popQueue handles GET /api/v1/pop/queue/:queue.
func (a *api) popQueue(c *httpapi.Exchange) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	return a.pop(c, deliver.Request{Route: deliver.Wildcard, Queue: queue})
}

// popPartition handles GET /api/v1/pop/queue/:queue/partition/*. An empty partition selects any
// partition.
func (a *api) popPartition(c *httpapi.Exchange) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	partition, err := name(c, "*", wire.KindPartition)
	if err != nil {
		return err
	}
	if partition == "" {
		return a.pop(c, deliver.Request{Route: deliver.Wildcard, Queue: queue})
	}
	return a.pop(c, deliver.Request{Route: deliver.Specific, Queue: queue, Partition: partition})
}

// noLabels is the response to a discovery pop without a namespace or a task.
const noLabels = `{"success":false,"error":"namespace or task is required","messages":[]}`

// popDiscover handles GET /api/v1/pop.
func (a *api) popDiscover(c *httpapi.Exchange) error {
	return a.pop(c, deliver.Request{Route: deliver.Discover})
}

func (a *api) pop(c *httpapi.Exchange, req deliver.Request) error {
	var err error
	if req.Query, err = c.PopQuery(); err != nil {
		return err
	}
	req.Encoder = new(popJSON)
	body, err := popBody(a.runPop(c, req))
	defer body.Release()
	a.Server.CloseIfLeaving(c.Response()) // checked again, because the pop may have waited
	switch {
	case errors.Is(err, messages.ErrNoLabels):
		return c.Respond(httpapi.StatusOf(err), []byte(noLabels))
	case err != nil:
		return err
	case body.Bytes == nil:
		return c.RespondEmpty(http.StatusNoContent)
	}
	return c.Respond(http.StatusOK, body.Bytes)
}

// handlerWeight is how many further parked pops a pop counts as while it waits in its handler. With
// TLS the memory formula already allows for that.
const handlerWeight = 3

// runPop runs a pop, and parks its connection if it waits longer than httpapi.ParkAfter.
func (a *api) runPop(c *httpapi.Exchange, req deliver.Request) (*deliver.Result, error) {
	began, ctx := time.Now(), c.Ctx()
	if !c.CanPark() {
		if c.Request().TLS == nil {
			req.ExtraWeight = handlerWeight
		}
		return a.Messages.Pop(ctx, c.Call, req)
	}
	result, parked, err := a.Messages.BeginPop(ctx, c.Call, req)
	if parked == nil {
		return result, err
	}
	attrs := func() []slog.Attr {
		req := parked.Request()
		return []slog.Attr{
			slog.String(logging.KeyQueue, req.Queue), slog.String(logging.KeyPartition, req.Partition), slog.String(logging.KeyGroup, req.Query.Group),
		}
	}
	if !parked.WaitFor(ctx, httpapi.ParkAfter) && c.Park(parkedPop{parked}, attrs, began) {
		return nil, httpapi.ErrParked
	}
	return parked.Wait(ctx)
}

// parkedPop is the httpapi.WaitingPop of a durable queue.
type parkedPop struct{ *deliver.Parked }

// OnResult implements httpapi.WaitingPop.
func (p parkedPop) OnResult(f func(body deliver.Buffer, err error)) {
	p.Parked.OnResult(func(r *deliver.Result, err error) { f(popBody(r, err)) })
}
