package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/ephemeral"
)

// Paths of the routes of ephemeral queues.
const (
	ephemeralPath     = "/api/v1/ephemeral"
	ephemeralPushPath = ephemeralPath + "/push"
	ephemeralPopPath  = ephemeralPath + "/pop"
	ephemeralAckPath  = ephemeralPath + "/ack"
)

var (
	ephemeralListNames  = wire.NewNames("limit", "after", "scope")
	ephemeralDepthNames = wire.NewNames("group").Mistake(wire.KindGroup, "group")
)

func (a *API) addEphemeralRoutes() {
	a.route(http.MethodPost, ephemeralPushPath, WriteOnly, withEphemeralCode(a.ephemeralPush))
	a.add(http.MethodGet, ephemeralPopPath, ReadWrite, withEphemeralCode(a.ephemeralPop))
	a.route(http.MethodPost, ephemeralAckPath, ReadWrite, withEphemeralCode(a.ephemeralAck))
	a.route(http.MethodPost, ephemeralPath+"/configure", ReadWrite, withEphemeralCode(a.ephemeralConfigure))
	a.add(http.MethodPost, ephemeralPath+"/reset", ReadWrite, withEphemeralCode(a.rejectingQuery(a.ephemeralReset)))
	a.add(http.MethodDelete, ephemeralPath+"/queue/:queue", ReadWrite, withEphemeralCode(a.rejectingQuery(a.rejectingBody(a.ephemeralDelete))))
	a.addRead(ephemeralPath+"/queues", ReadOnly, withEphemeralCode(a.withQuery(ephemeralListNames, a.ephemeralList)))
	a.addRead(ephemeralPath+"/queues/:queue/depth", ReadOnly, withEphemeralCode(a.withQuery(ephemeralDepthNames, a.ephemeralDepth)))
	a.read("/api/v1/system/ephemeral", Admin, a.ephemeralStatus)
	a.route(http.MethodPost, "/api/v1/system/ephemeral", Admin, a.ephemeralSwitch)
}

// withEphemeralCode gives malformed requests the code on which the clients of these routes branch.
func withEphemeralCode(h echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		err := h(c)
		if malformed, ok := errors.AsType[*wire.Error](err); ok {
			return &wire.EphemeralError{Code: wire.CodeEphemeralBadRequest, Text: malformed.Text}
		}
		return err
	}
}

// ephemeralStatuses is the part of classify for ephemeral queues.
var ephemeralStatuses = map[string]int{
	wire.CodeEphemeralBadRequest:      http.StatusBadRequest,
	wire.CodeEphemeralQuota:           http.StatusForbidden,
	wire.CodeFeatureGated:             http.StatusForbidden,
	wire.CodeEphemeralNotFound:        http.StatusNotFound,
	wire.CodeEphemeralFull:            http.StatusTooManyRequests,
	wire.CodeRateLimited:              http.StatusTooManyRequests,
	wire.CodeEphemeralConfigureFailed: http.StatusInternalServerError,
	wire.CodeEphemeralDeleteFailed:    http.StatusInternalServerError,
	wire.CodeEphemeralUnavailable:     http.StatusServiceUnavailable,
	wire.CodeEphemeralOwnerMoved:      http.StatusServiceUnavailable,
	wire.CodeEphemeralForwardFailed:   http.StatusServiceUnavailable,
	wire.CodeEphemeralDisabled:        http.StatusServiceUnavailable,
}

// ephemeralCaller returns the sender of a request.
func (a *API) ephemeralCaller(c echo.Context) ephemeral.Caller {
	return ephemeral.Caller{Tenant: a.tenant(c), Subject: a.producer(c)}
}

// ephemeralQueue decodes and checks the queue in the path.
func ephemeralQueue(c echo.Context) (string, error) {
	queue, err := unescape(c.Param("queue"), wire.KindQueue)
	if err != nil {
		return "", err
	}
	return queue, wire.CheckEphemeralQueue(queue)
}

// ephemeralPush handles POST /api/v1/ephemeral/push.
func (a *API) ephemeralPush(c echo.Context) error {
	return a.withItems(c, classPush, func(b *body) error {
		push, warnings, err := wire.ReadEphemeralPush(b.bytes())
		if err != nil {
			return err
		}
		a.warn(c, warnings)
		b.haveItems(len(push.Payloads))
		if err := a.deps.Ephemeral.Push(c.Request().Context(), a.ephemeralCaller(c), push); err != nil {
			return err
		}
		return respond(c, http.StatusCreated, []byte(`{"pushed":`+strconv.Itoa(len(push.Payloads))+`}`))
	})
}

// ephemeralAck handles POST /api/v1/ephemeral/ack.
func (a *API) ephemeralAck(c echo.Context) error {
	return a.withItems(c, classOther, func(b *body) error {
		acks, warnings, err := wire.ReadEphemeralAcks(b.bytes())
		if err != nil {
			return err
		}
		a.warn(c, warnings)
		b.haveItems(len(acks.Acks))
		outcomes, err := a.deps.Ephemeral.Ack(c.Request().Context(), a.ephemeralCaller(c), acks)
		if err != nil {
			return err
		}
		return a.respondIn(c, http.StatusOK, len(b.bytes()), func(dst []byte) []byte { return wire.AppendEphemeralAcks(dst, acks.Acks, outcomes) })
	})
}

// ephemeralConfigure handles POST /api/v1/ephemeral/configure.
func (a *API) ephemeralConfigure(c echo.Context) error {
	return a.withBody(c, func(body []byte) error {
		queue, options, warnings, err := wire.ReadEphemeralConfigure(body)
		if err != nil {
			return err
		}
		c.Set(queueKey, queue)
		stored, more, err := a.deps.Ephemeral.Configure(c.Request().Context(), a.ephemeralCaller(c), queue, options)
		if err != nil {
			return err
		}
		a.warn(c, warnings.With(more...))
		return respond(c, http.StatusCreated, stored)
	})
}

// ephemeralReset handles POST /api/v1/ephemeral/reset.
func (a *API) ephemeralReset(c echo.Context) error {
	return a.withBody(c, func(body []byte) error {
		queue, err := wire.ReadEphemeralReset(body)
		if err != nil {
			return err
		}
		c.Set(queueKey, queue)
		dropped, err := a.deps.Ephemeral.Reset(c.Request().Context(), a.ephemeralCaller(c), queue)
		if err != nil {
			return err
		}
		return respondValue(c, http.StatusOK, struct {
			Queue   string `json:"queue"`
			Dropped int    `json:"dropped"`
		}{queue, dropped})
	})
}

// ephemeralDelete handles DELETE /api/v1/ephemeral/queue/:queue.
func (a *API) ephemeralDelete(c echo.Context) error {
	queue, err := ephemeralQueue(c)
	if err != nil {
		return err
	}
	deleted, declared, err := a.deps.Ephemeral.Delete(c.Request().Context(), a.ephemeralCaller(c), queue)
	if err != nil {
		return err
	}
	return respondValue(c, http.StatusOK, struct {
		Queue    string `json:"queue"`
		Deleted  bool   `json:"deleted"`
		Declared bool   `json:"declared"`
	}{queue, deleted, declared})
}

// ephemeralList handles GET /api/v1/ephemeral/queues.
func (a *API) ephemeralList(c echo.Context, p *wire.Fields) error {
	after, limit := p.EphemeralName("after"), p.Limit("limit", wire.MaxEphemeralItems, 1, wire.MaxEphemeralItems)
	onlyHere := p.Word("scope", "all", "broker") == "broker"
	if err := p.Err(); err != nil {
		return err
	}
	list, err := a.deps.Ephemeral.List(c.Request().Context(), a.ephemeralCaller(c), after, limit, onlyHere)
	if err != nil {
		return err
	}
	return respondNames(c, list)
}

// ephemeralDepth handles GET /api/v1/ephemeral/queues/:queue/depth.
func (a *API) ephemeralDepth(c echo.Context, p *wire.Fields) error {
	queue, err := ephemeralQueue(c)
	group := p.EphemeralName("group")
	if p.Fail(err); p.Err() != nil {
		return p.Err()
	}
	depth, err := a.deps.Ephemeral.Depth(c.Request().Context(), a.ephemeralCaller(c), queue, group)
	if err != nil {
		return err
	}
	return respondNames(c, depth)
}

// respondNames responds with a value that can hold thousands of names. HTML escapes could make them
// six times as long.
func respondNames(c echo.Context, value any) error {
	var body bytes.Buffer
	out := json.NewEncoder(&body)
	out.SetEscapeHTML(false)
	if err := out.Encode(value); err != nil {
		return err
	}
	return respond(c, http.StatusOK, bytes.TrimSpace(body.Bytes()))
}

// ephemeralStatus handles GET /api/v1/system/ephemeral.
func (a *API) ephemeralStatus(c echo.Context) error {
	return respondValue(c, http.StatusOK, a.deps.Ephemeral.Status())
}

// ephemeralSwitch handles POST /api/v1/system/ephemeral.
func (a *API) ephemeralSwitch(c echo.Context) error {
	return a.withBody(c, func(body []byte) error {
		on, warnings, err := wire.ReadEnabled(body)
		if err != nil {
			return err
		}
		a.warn(c, warnings)
		mirrored := a.deps.Ephemeral.Switch(c.Request().Context(), on)
		resp := struct {
			ephemeral.Status
			Mirrored bool   `json:"mirrored"`
			Error    string `json:"error,omitempty"`
			Detail   string `json:"detail,omitempty"`
		}{Status: a.deps.Ephemeral.Status(), Mirrored: mirrored}
		if mirrored {
			return respondValue(c, http.StatusOK, resp)
		}
		resp.Error, resp.Detail = "switch_not_stored", "the change could not be stored in the database: it holds on this broker only"
		return respondValue(c, failedStatus(c, errNotStored), resp)
	})
}
