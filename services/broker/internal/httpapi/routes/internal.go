package routes

import (
	"net/http"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

func (a *api) addInternalRoutes() {
	a.route(http.MethodPost, "/internal/api/notify", entry.Notify, a.notify)
	a.read("/internal/api/shared-state/stats", entry.Operate, a.meshStats)
	a.read("/internal/api/inter-instance/stats", entry.Operate, a.meshStats)
}

// notify handles POST /internal/api/notify, by which another process reports that it wrote
// messages.
func (a *api) notify(c *httpapi.Exchange) error {
	n, err := parse(c, wire.ReadNotify)
	if err != nil {
		return err
	}
	a.Notify(c.Call.Tenant, n.Queue, n.Partition)
	return c.RespondValue(http.StatusOK, struct {
		Status string `json:"status"`
	}{"ok"})
}

// meshStats handles GET /internal/api/shared-state/stats and its alias.
func (a *api) meshStats(c *httpapi.Exchange) error {
	return c.RespondValue(http.StatusOK, a.MeshStats())
}
