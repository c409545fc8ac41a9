package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// healthTimeout limits the check of the database for the state of the spool.
const healthTimeout = 5 * time.Second

func (a *Routes) addModeRoutes() {
	a.Read("/api/v1/system/maintenance", entry.Operate, a.getMaintenance)
	a.Handle(http.MethodPost, "/api/v1/system/maintenance", entry.Operate, a.setMaintenance)
	a.Read("/api/v1/system/maintenance/pop", entry.Operate, a.getPopMaintenance)
	a.Handle(http.MethodPost, "/api/v1/system/maintenance/pop", entry.Operate, a.setPopMaintenance)
	a.Read("/api/v1/system/kv-timers", entry.Operate, a.getSwitches)
	a.Handle(http.MethodPost, "/api/v1/system/kv-timers", entry.Operate, a.setSwitches)
	a.Read("/api/v1/status/buffers", entry.ReadBroker, a.buffers)
}

// Existing tools match these messages.
const (
	pushHeld    = "Maintenance mode ENABLED. All PUSHes routing to file buffer."
	pushResumed = "Maintenance mode DISABLED. Background processor will drain buffer to DB."
	popHeld     = "Pop maintenance mode ENABLED. All POP operations will return empty arrays."
	popResumed  = "Pop maintenance mode DISABLED. Normal operation."
	popIsOn     = "Pop maintenance mode is ON. All POP operations return empty arrays."
	popIsOff    = "Pop maintenance mode is OFF. Normal operation."
)

// failedFiles describes the spool files that wait to be drained, despite its name.
type failedFiles struct {
	Count         int     `json:"count"`
	TotalBytes    int64   `json:"totalBytes"`
	TotalMB       float64 `json:"totalMB"`
	FailoverCount int     `json:"failoverCount"`
}

type bufferStats struct {
	PendingCount int64       `json:"pendingCount"`
	FailedCount  int64       `json:"failedCount"`
	DBHealthy    bool        `json:"dbHealthy"`
	FailedFiles  failedFiles `json:"failedFiles"`
}

type maintenanceBody struct {
	Push     bool        `json:"maintenanceMode"`
	Pop      bool        `json:"popMaintenanceMode"`
	Buffered int64       `json:"bufferedMessages"`
	Healthy  bool        `json:"bufferHealthy"`
	Stats    bufferStats `json:"bufferStats"`
}

// getMaintenance handles GET /api/v1/system/maintenance. Without the database it reports the modes that
// this broker has read last.
func (a *Routes) getMaintenance(c *httpapi.Exchange) error {
	healthy := a.Modes.Read(c.Ctx()) == nil && !a.Spool.Away()
	s := a.Spool.Stats()
	return c.RespondValue(http.StatusOK, maintenanceBody{
		Push: a.Modes.PushMaintenance(), Pop: a.Modes.PopMaintenance(), Buffered: s.Pending, Healthy: healthy,
		Stats: bufferStats{PendingCount: s.Pending, FailedCount: s.Unwritten, DBHealthy: healthy, FailedFiles: failedFiles{
			Count: s.Files, FailoverCount: s.Files, TotalBytes: s.Bytes, TotalMB: float64(s.Bytes) / (1 << 20),
		}},
	})
}

// setMaintenance handles POST /api/v1/system/maintenance.
func (a *Routes) setMaintenance(c *httpapi.Exchange) error {
	return a.setMode(c, a.Admin.SetPushMaintenance, func(on bool) any {
		return struct {
			Push     bool   `json:"maintenanceMode"`
			Buffered int64  `json:"bufferedMessages"`
			Healthy  bool   `json:"bufferHealthy"`
			Message  string `json:"message"`
		}{Push: on, Buffered: a.Spool.Stats().Pending, Healthy: true, Message: either(on, pushHeld, pushResumed)}
	})
}

type popMaintenanceBody struct {
	On      bool   `json:"popMaintenanceMode"`
	Message string `json:"message"`
}

// getPopMaintenance handles GET /api/v1/system/maintenance/pop.
func (a *Routes) getPopMaintenance(c *httpapi.Exchange) error {
	_ = a.Modes.Read(c.Ctx()) // as in getMaintenance
	on := a.Modes.PopMaintenance()
	return c.RespondValue(http.StatusOK, popMaintenanceBody{on, either(on, popIsOn, popIsOff)})
}

// setPopMaintenance handles POST /api/v1/system/maintenance/pop.
func (a *Routes) setPopMaintenance(c *httpapi.Exchange) error {
	return a.setMode(c, a.Admin.SetPopMaintenance, func(on bool) any {
		return popMaintenanceBody{on, either(on, popHeld, popResumed)}
	})
}

// setMode changes a mode and responds with its new state.
func (a *Routes) setMode(c *httpapi.Exchange, set func(context.Context, *entry.Call, bool) error, response func(on bool) any) error {
	on, err := httpapi.Parse(c, wire.ReadEnabled)
	if err != nil {
		return err
	}
	if err := set(c.Ctx(), c.Call, on); err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, response(on))
}

func either(on bool, yes, no string) string {
	if on {
		return yes
	}
	return no
}

// buffers handles GET /api/v1/status/buffers.
func (a *Routes) buffers(c *httpapi.Exchange) error {
	ctx, cancel := context.WithTimeout(c.Ctx(), healthTimeout)
	defer cancel()
	healthy := !a.Spool.Away() && a.Health(ctx) == nil
	s := a.Spool.Stats()
	return c.RespondValue(http.StatusOK, struct {
		Pending   int64 `json:"pending"`
		Suspended int64 `json:"suspended,omitempty"`
		Failed    int64 `json:"failed"`
		DBHealthy bool  `json:"dbHealthy"`
	}{Pending: s.Pending, Suspended: s.Suspended, Failed: s.Unwritten, DBHealthy: healthy})
}

// switchesBody reports the switches and a summary of the quotas. Mirrored is set only in the
// response to a change.
type switchesBody struct {
	KV             bool  `json:"kvEnabled"`
	TimersSchedule bool  `json:"timersScheduleEnabled"`
	TimersFire     bool  `json:"timersFireEnabled"`
	QuotaTenants   int   `json:"quotaTenants"`
	QuotaAgeMs     int64 `json:"quotaAgeMs"`
	QuotaHot       int   `json:"quotaHot"`
	Mirrored       bool  `json:"mirrored,omitempty"`
}

func (a *Routes) switchesBody(s store.KVSwitches) switchesBody {
	q := a.Switches.Summary()
	return switchesBody{
		KV: s.KV, TimersSchedule: s.TimersSchedule, TimersFire: s.TimersFire,
		QuotaTenants: q.Tenants, QuotaAgeMs: q.Age.Milliseconds(), QuotaHot: q.Hot,
	}
}

// getSwitches handles GET /api/v1/system/kv-timers.
func (a *Routes) getSwitches(c *httpapi.Exchange) error {
	httpapi.WarnOfCondition(c)
	return c.RespondValue(http.StatusOK, a.switchesBody(a.Switches.RefreshSwitches(c.Ctx())))
}

// setSwitches handles POST /api/v1/system/kv-timers.
func (a *Routes) setSwitches(c *httpapi.Exchange) error {
	if problem := httpapi.UnsupportedCondition(c); problem != "" {
		return wire.Invalid("%s", problem)
	}
	change, err := httpapi.Parse(c, ReadSwitchChange)
	if err != nil {
		return err
	}
	if err := a.Admin.SetSwitches(c.Ctx(), c.Call, store.KVSwitchChange(change)); err != nil {
		return err
	}
	resp := a.switchesBody(a.Switches.Switches())
	resp.Mirrored = true
	return c.RespondValue(http.StatusOK, resp)
}
