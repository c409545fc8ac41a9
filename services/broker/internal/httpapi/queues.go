package httpapi

import (
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

// configure handles POST /api/v1/configure.
func (a *API) configure(c echo.Context) error {
	return a.withBody(c, func(body []byte) error {
		req, w, err := wire.ReadConfigure(body)
		if err != nil {
			return err
		}
		a.warn(c, w)
		c.Set(queueKey, req.Queue)
		tenant := a.tenant(c)
		doc, err := a.deps.Store.Configure(c.Request().Context(), tenant, req.Queue, req.Options, req.Merge)
		if err != nil {
			return &callError{"configure", err}
		}
		if err := resultError(doc, errProcedure); err != nil {
			return respond(c, statusOf(err), doc)
		}
		a.deps.QueueChanged(tenant, req.Queue, false)
		if ineffective := req.Ineffective(doc); len(ineffective) > 0 {
			doc = extended(doc, struct {
				Warnings []wire.OptionWarning `json:"warnings"`
			}{ineffective})
		}
		return respond(c, http.StatusOK, doc)
	})
}

// deleteQueue handles DELETE /api/v1/resources/queues/:queue.
func (a *API) deleteQueue(c echo.Context) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	tenant := a.tenant(c)
	doc, err := a.deps.Store.DeleteQueue(c.Request().Context(), tenant, queue)
	if err != nil {
		return &callError{"queue delete", err}
	}
	a.deps.QueueChanged(tenant, queue, true)
	return respond(c, statusOf(resultError(doc, errProcedure)), doc)
}
