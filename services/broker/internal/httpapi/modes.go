package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

// Modes gives access to the maintenance modes, with which an operator pauses pushes or pops.
type Modes interface {
	PushMaintenance() bool
	PopMaintenance() bool
	// Read loads the stored modes and applies them to this broker.
	Read(ctx context.Context) error
	// SetPush and SetPop change the mode on this broker and then in the database. mirrored reports
	// whether the database was updated.
	SetPush(ctx context.Context, on bool) (mirrored bool)
	SetPop(ctx context.Context, on bool) (mirrored bool)
}

func (a *API) addModeRoutes() {
	a.read("/api/v1/system/maintenance", Admin, a.getMaintenance)
	a.route(http.MethodPost, "/api/v1/system/maintenance", Admin, a.setMaintenance)
	a.read("/api/v1/system/maintenance/pop", Admin, a.getPopMaintenance)
	a.route(http.MethodPost, "/api/v1/system/maintenance/pop", Admin, a.setPopMaintenance)
	a.read("/api/v1/system/shared-state", Admin, a.sharedState)
	a.read("/api/v1/status/buffers", ReadOnly, a.buffers)
}

// modeTimeout limits reading and storing a mode, so that the broker reports its local state even
// while the database is unresponsive.
const modeTimeout = 5 * time.Second

// modeContext returns a context that expires after modeTimeout and survives a client disconnect.
func modeContext(c echo.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(c.Request().Context()), modeTimeout)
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
	QoS0Count     int     `json:"qos0Count"`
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

// getMaintenance handles GET /api/v1/system/maintenance. It never fails: without the database it
// reports this broker's local state.
func (a *API) getMaintenance(c echo.Context) error {
	ctx, cancel := modeContext(c)
	defer cancel()
	healthy := a.deps.Modes.Read(ctx) == nil && !a.deps.Spool.Away()
	s := a.deps.Spool.Stats()
	return respondValue(c, http.StatusOK, maintenanceBody{
		Push: a.deps.Modes.PushMaintenance(), Pop: a.deps.Modes.PopMaintenance(), Buffered: s.Pending, Healthy: healthy,
		Stats: bufferStats{PendingCount: s.Pending, FailedCount: s.Unwritten, DBHealthy: healthy, FailedFiles: failedFiles{
			Count: s.Files, FailoverCount: s.Files, TotalBytes: s.Bytes, TotalMB: float64(s.Bytes) / (1 << 20),
		}},
	})
}

// setMaintenance handles POST /api/v1/system/maintenance.
func (a *API) setMaintenance(c echo.Context) error {
	return a.setMode(c, a.deps.Modes.SetPush, func(on, mirrored bool) any {
		return struct {
			Push     bool   `json:"maintenanceMode"`
			Buffered int64  `json:"bufferedMessages"`
			Healthy  bool   `json:"bufferHealthy"`
			Message  string `json:"message"`
		}{Push: on, Buffered: a.deps.Spool.Stats().Pending, Healthy: mirrored, Message: either(on, pushHeld, pushResumed)}
	})
}

type popMaintenanceBody struct {
	On      bool   `json:"popMaintenanceMode"`
	Message string `json:"message"`
}

// getPopMaintenance handles GET /api/v1/system/maintenance/pop.
func (a *API) getPopMaintenance(c echo.Context) error {
	on := a.deps.Modes.PopMaintenance()
	return respondValue(c, http.StatusOK, popMaintenanceBody{on, either(on, popIsOn, popIsOff)})
}

// setPopMaintenance handles POST /api/v1/system/maintenance/pop.
func (a *API) setPopMaintenance(c echo.Context) error {
	return a.setMode(c, a.deps.Modes.SetPop, func(on, _ bool) any {
		return popMaintenanceBody{on, either(on, popHeld, popResumed)}
	})
}

// setMode changes a mode and responds with its new state.
func (a *API) setMode(c echo.Context, set func(ctx context.Context, on bool) (mirrored bool), response func(on, mirrored bool) any) error {
	return a.withBody(c, func(body []byte) error {
		on, w, err := wire.ReadEnabled(body)
		if err != nil {
			return err
		}
		a.warn(c, w)
		ctx, cancel := modeContext(c)
		defer cancel()
		mirrored := set(ctx, on)
		a.deps.FlagsChanged()
		if mirrored {
			return respondValue(c, http.StatusOK, response(on, true))
		}
		doc, err := json.Marshal(response(on, false))
		if err != nil {
			return err
		}
		return respond(c, failedStatus(c, errNotStored), extended(doc, struct {
			Error  string `json:"error"`
			Detail string `json:"detail"`
		}{"mode_not_stored", "the change could not be stored in the database: it holds on this broker only, and other brokers do not see it"}))
	})
}

func either(on bool, yes, no string) string {
	if on {
		return yes
	}
	return no
}

// maintenance returns this broker's current modes.
func (a *API) maintenance() wire.Maintenance {
	return wire.Maintenance{Push: a.deps.Modes.PushMaintenance(), Pop: a.deps.Modes.PopMaintenance()}
}

// sharedState handles GET /api/v1/system/shared-state. The response is constant except for the
// modes, because brokers share nothing but the database.
func (a *API) sharedState(c echo.Context) error {
	return respondValue(c, http.StatusOK, wire.SharedState{Reason: wire.ReasonSingleNode, Maintenance: a.maintenance()})
}

// buffers handles GET /api/v1/status/buffers.
func (a *API) buffers(c echo.Context) error {
	ctx, cancel := context.WithTimeout(c.Request().Context(), healthTimeout)
	defer cancel()
	healthy := !a.deps.Spool.Away() && a.deps.Database.Health(ctx) == nil
	s := a.deps.Spool.Stats()
	return respondValue(c, http.StatusOK, struct {
		Pending   int64 `json:"pending"`
		Failed    int64 `json:"failed"`
		DBHealthy bool  `json:"dbHealthy"`
		Worker    int   `json:"worker"`
	}{Pending: s.Pending, Failed: s.Unwritten, DBHealthy: healthy})
}
