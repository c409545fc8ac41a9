package httpapi

import (
	"context"
	"net/http"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/fetch"
)

const fetchPath = "/api/v1/fetch"

// Fetcher reads partitions from an offset.
type Fetcher interface {
	Fetch(ctx context.Context, tenant uuid.UUID, req wire.Fetch, encoder fetch.Encoder) (*fetch.Result, error)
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
	result, err := a.deps.Fetch.Fetch(c.Request().Context(), caller.Tenant, req, fetchJSON{})
	a.closeIfLeaving(c.Response()) // checked again, because the fetch may have waited
	if err != nil {
		return &callError{"fetch", err}
	}
	defer result.Release()
	return respond(c, http.StatusOK, result.Buffer.Bytes)
}

// fetchJSON renders the response to a fetch.
type fetchJSON struct{}

// Append implements fetch.Encoder.
func (fetchJSON) Append(dst []byte, first bool, m *wire.FetchRecord) []byte {
	return wire.AppendFetchRecord(dst, first, m)
}

// Finish implements fetch.Encoder.
func (fetchJSON) Finish(dst []byte, r *fetch.Result) []byte {
	entries := make([]wire.FetchResult, len(r.Entries))
	for i := range entries {
		entries[i] = r.Entries[i].FetchResult
	}
	return wire.AppendFetchResponse(dst, entries, r.Paused)
}
