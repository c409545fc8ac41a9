package routes

import (
	"errors"
	"net/http"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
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

func (a *api) switchesBody(s store.KVSwitches) switchesBody {
	q := a.Switches.Summary()
	return switchesBody{
		KV: s.KV, TimersSchedule: s.TimersSchedule, TimersFire: s.TimersFire,
		QuotaTenants: q.Tenants, QuotaAgeMs: q.Age.Milliseconds(), QuotaHot: q.Hot,
	}
}

// getSwitches handles GET /api/v1/system/kv-timers.
func (a *api) getSwitches(c *httpapi.Exchange) error {
	warnOfCondition(c)
	return c.RespondValue(http.StatusOK, a.switchesBody(a.Switches.RefreshSwitches(c.Ctx())))
}

// setSwitches handles POST /api/v1/system/kv-timers.
func (a *api) setSwitches(c *httpapi.Exchange) error {
	if problem := unsupportedCondition(c); problem != "" {
		return entry.Invalid("%s", problem)
	}
	change, err := parse(c, wire.ReadSwitchChange)
	if err != nil {
		return err
	}
	err = a.Admin.SetSwitches(c.Ctx(), c.Call, store.KVSwitchChange(change))
	if err != nil && !errors.Is(err, admin.ErrNotStored) {
		return err
	}
	resp := a.switchesBody(a.Switches.Switches())
	resp.Mirrored = new(err == nil)
	if err != nil {
		resp.Error = "switches_not_stored"
		resp.Detail = "the change could not be stored in the database: it holds on this broker only, and other brokers and the sweeper do not see it"
		return c.RespondValue(c.FailedStatus(err), resp)
	}
	return c.RespondValue(http.StatusOK, resp)
}
