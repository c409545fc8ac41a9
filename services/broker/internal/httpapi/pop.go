package httpapi

import (
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
)

// popping is a route for pops: with nothing, whatever is asked for, under
// maintenance.
func (a *API) popping(h echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if a.deps.Modes.PopMaintenance() {
			return nothing(c)
		}
		return h(c)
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

// popPartition handles GET /api/v1/pop/queue/:queue/partition/*. An empty
// partition is as good as none.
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

// noLabels is what a discovery pop without labels is told.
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
	req.Tenant = a.tenant(c)
	describePop(c.Request().Context(), &req)
	body, err := a.answerPop(c, req)
	defer a.deps.Replies.Sent(body)
	a.dismiss(c.Response()) // again: it may have waited
	switch {
	case err != nil:
		return err
	case body == nil:
		return nothing(c)
	}
	return respond(c, http.StatusOK, body)
}

// Consumers send the same query again and again: keptQueries of them are remembered as they
// were understood, each of keptQueryBytes at most.
const (
	keptQueries    = 1024
	keptQueryBytes = 256
)

// answerPop pops, and parks the connection of a pop that waits for long.
func (a *API) answerPop(c echo.Context, req pop.Request) ([]byte, error) {
	began, ctx := time.Now(), c.Request().Context()
	popper, ok := a.deps.Pop.(Parker)
	if !ok || !a.lot.takes(c.Request()) {
		return a.deps.Pop.Pop(ctx, req)
	}
	body, parked, err := popper.Begin(ctx, req)
	if parked == nil || parked.WaitFor(ctx, parkAfter) {
		if parked != nil {
			return parked.Wait(ctx)
		}
		return body, err
	}
	if a.lot.park(c, parked, began) {
		return nil, errParked
	}
	return parked.Wait(ctx)
}
