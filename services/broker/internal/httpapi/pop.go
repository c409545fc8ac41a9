package httpapi

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
)

// popping wraps a pop handler. During pop maintenance it responds with 204, except to a request for
// conflation, whose client would take that for a broker without conflation.
func (a *API) popping(h echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if !a.deps.Modes.PopMaintenance() {
			return h(c)
		}
		if q, err := a.popParameters(c); err == nil && q.Conflation == wire.ConflationOn {
			return respond(c, http.StatusOK, []byte(wire.PopPausedConflation))
		}
		return noContent(c)
	}
}

// popQueue handles GET /api/v1/pop/queue/:queue.
func (a *API) popQueue(c echo.Context) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	return a.pop(c, pop.Request{Route: pop.Wildcard, Queue: queue})
}

// popPartition handles GET /api/v1/pop/queue/:queue/partition/*. An empty partition selects any
// partition.
func (a *API) popPartition(c echo.Context) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	partition, err := name(c, "*", wire.KindPartition)
	if err != nil {
		return err
	}
	if partition == "" {
		return a.pop(c, pop.Request{Route: pop.Wildcard, Queue: queue})
	}
	return a.pop(c, pop.Request{Route: pop.Specific, Queue: queue, Partition: partition})
}

// noLabels is the response to a discovery pop without a namespace or a task.
const noLabels = `{"success":false,"error":"namespace or task is required","messages":[]}`

// popDiscover handles GET /api/v1/pop.
func (a *API) popDiscover(c echo.Context) error {
	return a.pop(c, pop.Request{Route: pop.Discover})
}

func (a *API) pop(c echo.Context, req pop.Request) error {
	var err error
	if req.Query, err = a.popParameters(c); err != nil {
		return err
	}
	if req.Route == pop.Discover && req.Query.Namespace == "" && req.Query.Task == "" {
		return respond(c, statusOf(errInvalid), []byte(noLabels))
	}
	caller := a.caller(c)
	req.Tenant, req.Query.Timeout = caller.Tenant, caller.Wait(req.Query.Timeout)
	describePop(c.Request().Context(), &req)
	req.Encoder = new(popJSON)
	body, err := popBody(a.runPop(c, req))
	defer body.Release()
	a.closeIfLeaving(c.Response()) // checked again, because the pop may have waited
	switch {
	case err != nil:
		return err
	case body.Bytes == nil:
		return noContent(c)
	}
	return respond(c, http.StatusOK, body.Bytes)
}

// Consumers repeat the same query, so up to keptQueries parsed queries are cached. Requests longer
// than keptQueryBytes are not cached.
const (
	keptQueries    = 1024
	keptQueryBytes = 256
)

// runPop runs a pop, and parks its connection if it waits longer than parkAfter.
func (a *API) runPop(c echo.Context, req pop.Request) (*pop.Result, error) {
	began, ctx := time.Now(), c.Request().Context()
	popper, ok := a.deps.Pop.(Parker)
	if !ok || !a.parking.canPark(c.Request()) {
		if ok && c.Request().TLS == nil {
			req.ExtraPlaces = handlerPlaces
		}
		return a.deps.Pop.Pop(ctx, req)
	}
	result, parked, err := popper.Begin(ctx, req)
	if parked == nil {
		return result, err
	}
	attrs := func() []slog.Attr { return popAttrs(new(parked.Request())) }
	if !parked.WaitFor(ctx, parkAfter) && a.parking.park(c, parkedPop{parked}, attrs, began) {
		return nil, errParked
	}
	return parked.Wait(ctx)
}

// parkedPop is the waitingPop of a durable queue.
type parkedPop struct{ *pop.Parked }

// OnResult implements waitingPop.
func (p parkedPop) OnResult(f func(body pop.Buffer, err error)) {
	p.Parked.OnResult(func(r *pop.Result, err error) { f(popBody(r, err)) })
}
