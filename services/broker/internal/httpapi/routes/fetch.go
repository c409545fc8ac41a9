package routes

import (
	"net/http"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// fetch handles POST /api/v1/fetch. The memory of the request body is released before it waits.
func (a *api) fetch(c *httpapi.Exchange) error {
	req, err := parse(c, wire.ReadFetch)
	if err != nil {
		return err
	}
	c.ReleaseBody()
	result, err := a.Messages.Fetch(c.Ctx(), c.Call, req, fetchJSON{})
	a.Server.CloseIfLeaving(c.Response()) // checked again, because the fetch may have waited
	if err != nil {
		return err
	}
	defer result.Release()
	return c.Respond(http.StatusOK, result.Buffer.Bytes)
}

// fetchJSON renders the response to a fetch.
type fetchJSON struct{}

// Append implements deliver.FetchEncoder.
func (fetchJSON) Append(dst []byte, first bool, m *wire.FetchRecord) []byte {
	return wire.AppendFetchRecord(dst, first, m)
}

// Finish implements deliver.FetchEncoder.
func (fetchJSON) Finish(dst []byte, r *deliver.FetchResult) []byte {
	entries := make([]wire.FetchResult, len(r.Entries))
	for i := range entries {
		entries[i] = r.Entries[i].FetchResult
	}
	return wire.AppendFetchResponse(dst, entries, r.Paused)
}
