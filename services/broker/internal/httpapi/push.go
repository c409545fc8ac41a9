package httpapi

import (
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/push"
)

// push handles POST /api/v1/push.
func (a *API) push(c echo.Context) error {
	unwatch(c.Request().Context())
	return a.withItems(c, classPush, func(b *body) error {
		items, warnings, err := wire.ReadPush(b.bytes())
		if err != nil {
			return err
		}
		a.warn(c, warnings)
		b.haveItems(len(items))
		for i := range items {
			b.trace.addTo(&items[i])
		}
		describePush(c.Request().Context(), items)
		results, err := a.deps.Push.Push(c.Request().Context(), a.tenant(c), a.producer(c), items)
		status := http.StatusCreated
		switch {
		case errors.Is(err, push.ErrHeld), errors.Is(err, push.ErrUnavailable):
			status = failedStatus(c, err)
		case err != nil:
			return err
		default:
			a.metrics.messages.Add(int64(len(items)))
		}
		return a.respondIn(c, status, wire.PushResultsSize(results), func(dst []byte) []byte {
			return wire.AppendPushResults(dst, results)
		})
	})
}
