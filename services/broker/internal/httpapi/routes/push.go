package routes

import (
	"errors"
	"net/http"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/produce"
)

// push handles POST /api/v1/push.
func (a *api) push(c *httpapi.Exchange) error {
	trace := a.traceContext(c)
	items, err := parseItems(c, trace.size(), wire.ReadPush)
	if err != nil {
		return err
	}
	for i := range items {
		trace.addTo(&items[i])
	}
	results, err := a.Messages.Push(c.Ctx(), c.Call, items)
	status := http.StatusCreated
	switch {
	case errors.Is(err, produce.ErrHeld), errors.Is(err, produce.ErrUnavailable):
		status = c.FailedStatus(err)
	case err != nil:
		return err
	default:
		a.pushed.Add(int64(len(items)))
	}
	return c.RespondIn(status, wire.PushResultsSize(results), func(dst []byte) []byte { return wire.AppendPushResults(dst, results) })
}
