package httpapi

import (
	"context"
	"net/http"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

const fetchPath = "/api/v1/fetch"

// Fetcher reads partitions from an offset. Its response is returned with Deps.Replies.Sent.
type Fetcher interface {
	Fetch(ctx context.Context, tenant uuid.UUID, req wire.Fetch) ([]byte, error)
}

// fetch handles POST /api/v1/fetch. The memory of the request body is released before it waits.
func (a *API) fetch(c echo.Context) error {
	var req wire.Fetch
	var warnings wire.Warnings
	if err := a.withBody(c, func(body []byte) (err error) {
		req, warnings, err = wire.ReadFetch(body)
		return err
	}); err != nil {
		return err
	}
	a.warn(c, warnings)
	caller := a.caller(c)
	req.MaxWait = caller.Wait(req.MaxWait)
	body, err := a.deps.Fetch.Fetch(c.Request().Context(), caller.Tenant, req)
	defer a.deps.Replies.Sent(body)
	a.closeIfLeaving(c.Response()) // checked again, because the fetch may have waited
	if err != nil {
		return &callError{"fetch", err}
	}
	return respond(c, http.StatusOK, body)
}
