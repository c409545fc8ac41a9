package httpapi

import (
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

// switchesBody reports the switches and a summary of the quotas. Mirrored is set only in the
// response to a change.
type switchesBody struct {
	KV             bool  `json:"kvEnabled"`
	TimersSchedule bool  `json:"timersScheduleEnabled"`
	TimersFire     bool  `json:"timersFireEnabled"`
	QuotaTenants   int   `json:"quotaTenants"`
	QuotaAgeMs     int64 `json:"quotaAgeMs"`
	QuotaHot       int   `json:"quotaHot"`
	Mirrored       *bool `json:"mirrored,omitempty"`
	// Error and Detail are set when a change could not be stored.
	Error  string `json:"error,omitempty"`
	Detail string `json:"detail,omitempty"`
}

func (a *API) switchesBody(s store.KVSwitches) switchesBody {
	q := a.deps.Switches.Summary()
	return switchesBody{
		KV: s.KV, TimersSchedule: s.TimersSchedule, TimersFire: s.TimersFire,
		QuotaTenants: q.Tenants, QuotaAgeMs: q.Age.Milliseconds(), QuotaHot: q.Hot,
	}
}

// getSwitches handles GET /api/v1/system/kv-timers.
func (a *API) getSwitches(c echo.Context) error {
	a.warnOfCondition(c)
	return respondValue(c, http.StatusOK, a.switchesBody(a.deps.Switches.RefreshSwitches(c.Request().Context())))
}

// setSwitches handles POST /api/v1/system/kv-timers.
func (a *API) setSwitches(c echo.Context) error {
	if problem := unsupportedCondition(c); problem != "" {
		return badRequest(problem)
	}
	return a.withBody(c, func(body []byte) error {
		change, warnings, err := wire.ReadSwitchChange(body)
		if err != nil {
			return err
		}
		a.warn(c, warnings)
		mirrored := a.deps.Switches.SetSwitches(c.Request().Context(), store.KVSwitchChange(change))
		a.deps.FlagsChanged()
		resp := a.switchesBody(a.deps.Switches.Switches())
		resp.Mirrored = &mirrored
		if !mirrored {
			resp.Error = "switches_not_stored"
			resp.Detail = "the change could not be stored in the database: it holds on this broker only, and other brokers and the sweeper do not see it"
			return respondValue(c, failedStatus(c, errNotStored), resp)
		}
		return respondValue(c, http.StatusOK, resp)
	})
}
