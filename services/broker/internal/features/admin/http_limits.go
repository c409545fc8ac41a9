package admin

import (
	"net/http"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

func (a *Routes) addLimitRoutes() {
	const path = "/api/v1/consumer-groups/:group/queues/:queue/limits"
	a.Read(path, entry.Read, a.getLimits)
	a.Add(http.MethodPut, path, entry.ControlGroup, onGroup(a.putLimits))
	a.Add(http.MethodDelete, path, entry.ControlGroup, httpapi.RejectingBody(onGroup(a.deleteLimits)))
}

// getLimits handles GET /api/v1/consumer-groups/:group/queues/:queue/limits.
func (a *Routes) getLimits(c *httpapi.Exchange) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	if err != nil {
		return err
	}
	return c.Result(a.Admin.Limits(c.Ctx(), c.Call, Scope{Queue: queue, Group: group}))
}

// putLimits handles PUT of that path.
func (a *Routes) putLimits(c *httpapi.Exchange, at Scope) error {
	limits, err := httpapi.ParseStrict(c, ReadLimits)
	if err != nil {
		return err
	}
	changed, err := a.Admin.SetLimits(c.Ctx(), c.Call, at, limits)
	return respondChanged(c, changed, err)
}

// deleteLimits handles DELETE of that path.
func (a *Routes) deleteLimits(c *httpapi.Exchange, at Scope) error {
	changed, err := a.Admin.SetLimits(c.Ctx(), c.Call, at, Limits{})
	return respondChanged(c, changed, err)
}
