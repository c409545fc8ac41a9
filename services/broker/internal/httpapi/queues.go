package httpapi

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/logging"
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
		off := switchedOff(doc)
		for _, o := range off {
			a.deps.Log.WarnContext(c.Request().Context(), "configure switched off an option that the request omitted",
				slog.String(logging.KeyTenant, tenant.String()), slog.String(logging.KeyQueue, req.Queue),
				slog.String(logging.KeySetting, o.Option), slog.String(logging.KeyReason, o.Message))
		}
		if all := slices.Concat(off, req.Ineffective(doc)); len(all) > 0 {
			doc = extended(doc, struct {
				Warnings []wire.OptionWarning `json:"warnings"`
			}{all})
		}
		return respond(c, http.StatusOK, doc)
	})
}

// switchedOff returns a warning for each option that the configure procedure has switched off because
// the request omitted it.
func switchedOff(result []byte) (off []wire.OptionWarning) {
	var stored struct{ SwitchedOff map[string]json.RawMessage }
	if json.Unmarshal(result, &stored) != nil { // it does not come from the client
		return nil
	}
	for _, option := range slices.Sorted(maps.Keys(stored.SwitchedOff)) {
		off = append(off, wire.OptionWarning{Option: option, Message: fmt.Sprintf(
			`was %s and is now switched off, because the request replaced all options and omitted it; send it again to restore it`,
			stored.SwitchedOff[option])})
	}
	return off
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
