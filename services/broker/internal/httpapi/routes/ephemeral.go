package routes

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

var (
	ephemeralListNames  = wire.NewNames("limit", "after", "scope")
	ephemeralDepthNames = wire.NewNames("group").Mistake(wire.KindGroup, "group")
)

func (a *api) addEphemeralRoutes() {
	const root = httpapi.EphemeralPath
	a.route(http.MethodPost, root+"/push", entry.PushEphemeral, withEphemeralCode(a.ephemeralPush))
	a.Add(http.MethodGet, root+"/pop", entry.Pop, withEphemeralCode(a.ephemeralPop)).Size = limits.Precharged
	a.route(http.MethodPost, root+"/ack", entry.AckEphemeral, withEphemeralCode(a.ephemeralAck))
	a.route(http.MethodPost, root+"/configure", entry.Configure, withEphemeralCode(a.ephemeralConfigure))
	a.Add(http.MethodPost, root+"/reset", entry.ClearEphemeral, withEphemeralCode(rejectingQuery(a.ephemeralReset)))
	a.Add(http.MethodDelete, root+"/queue/:queue", entry.ClearEphemeral, withEphemeralCode(rejectingQuery(rejectingBody(a.ephemeralDelete))))
	a.AddRead(root+"/queues", entry.Read, withEphemeralCode(withQuery(ephemeralListNames, a.ephemeralList))).Size = limits.Medium
	a.AddRead(root+"/queues/:queue/depth", entry.Read, withEphemeralCode(withQuery(ephemeralDepthNames, a.ephemeralDepth))).Size = limits.Medium
	a.read("/api/v1/system/ephemeral", entry.Operate, a.ephemeralStatus)
	a.route(http.MethodPost, "/api/v1/system/ephemeral", entry.Operate, a.ephemeralSwitch)
}

// withEphemeralCode gives malformed requests the code on which the clients of these routes branch.
func withEphemeralCode(h httpapi.Handler) httpapi.Handler {
	return func(c *httpapi.Exchange) error {
		err := h(c)
		if malformed, ok := errors.AsType[*wire.Error](err); ok {
			return &wire.EphemeralError{Code: wire.CodeEphemeralBadRequest, Text: malformed.Text}
		}
		return err
	}
}

// ephemeralCaller returns the sender of a request.
func ephemeralCaller(c *httpapi.Exchange) ephemeral.Caller {
	return ephemeral.Caller{Tenant: c.Call.Tenant, Subject: c.Call.Subject}
}

// ephemeralQueue decodes and checks the queue in the path.
func ephemeralQueue(c *httpapi.Exchange) (string, error) {
	queue, err := unescape(c.Param("queue"), wire.KindQueue)
	if err != nil {
		return "", err
	}
	return queue, wire.CheckEphemeralQueue(queue)
}

// ephemeralPush handles POST /api/v1/ephemeral/push.
func (a *api) ephemeralPush(c *httpapi.Exchange) error {
	push, err := parseItems(c, 0, wire.ReadEphemeralPush)
	if err != nil {
		return err
	}
	c.Call.Request.Shrink(len(push.Payloads))
	if err := a.Ephemeral.Push(c.Ctx(), ephemeralCaller(c), push); err != nil {
		return err
	}
	return c.Respond(http.StatusCreated, []byte(`{"pushed":`+strconv.Itoa(len(push.Payloads))+`}`))
}

// ephemeralAck handles POST /api/v1/ephemeral/ack.
func (a *api) ephemeralAck(c *httpapi.Exchange) error {
	body, err := c.ItemsBody(0)
	if err != nil {
		return err
	}
	acks, warnings, err := wire.ReadEphemeralAcks(body)
	if err != nil {
		return err
	}
	c.Warn(warnings)
	c.Call.Request.Shrink(len(acks.Acks))
	outcomes, err := a.Ephemeral.Ack(c.Ctx(), ephemeralCaller(c), acks)
	if err != nil {
		return err
	}
	return c.RespondIn(http.StatusOK, len(body), func(dst []byte) []byte { return wire.AppendEphemeralAcks(dst, acks.Acks, outcomes) })
}

// ephemeralConfigure handles POST /api/v1/ephemeral/configure.
func (a *api) ephemeralConfigure(c *httpapi.Exchange) error {
	body, err := c.Body()
	if err != nil {
		return err
	}
	queue, options, warnings, err := wire.ReadEphemeralConfigure(body)
	if err != nil {
		return err
	}
	c.Call.Note(slog.String(logging.KeyQueue, queue))
	stored, more, err := a.Ephemeral.Configure(c.Ctx(), ephemeralCaller(c), queue, options)
	if err != nil {
		return err
	}
	c.Warn(warnings.With(more...))
	return c.Respond(http.StatusCreated, stored)
}

// ephemeralReset handles POST /api/v1/ephemeral/reset.
func (a *api) ephemeralReset(c *httpapi.Exchange) error {
	queue, err := parseStrict(c, wire.ReadEphemeralReset)
	if err != nil {
		return err
	}
	c.Call.Note(slog.String(logging.KeyQueue, queue))
	dropped, err := a.Ephemeral.Reset(c.Ctx(), ephemeralCaller(c), queue)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, struct {
		Queue   string `json:"queue"`
		Dropped int    `json:"dropped"`
	}{queue, dropped})
}

// ephemeralDelete handles DELETE /api/v1/ephemeral/queue/:queue.
func (a *api) ephemeralDelete(c *httpapi.Exchange) error {
	queue, err := ephemeralQueue(c)
	if err != nil {
		return err
	}
	deletion, err := a.Ephemeral.Delete(c.Ctx(), ephemeralCaller(c), queue)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, deletion)
}

// ephemeralList handles GET /api/v1/ephemeral/queues.
func (a *api) ephemeralList(c *httpapi.Exchange, p *wire.Fields) error {
	after, limit := p.EphemeralName("after"), p.Limit("limit", wire.MaxEphemeralItems, 1, wire.MaxEphemeralItems)
	onlyHere := p.Word("scope", "all", "broker") == "broker"
	if err := p.Err(); err != nil {
		return err
	}
	list, err := a.Ephemeral.List(c.Ctx(), ephemeralCaller(c), after, limit, onlyHere)
	if err != nil {
		return err
	}
	return respondNames(c, list)
}

// ephemeralDepth handles GET /api/v1/ephemeral/queues/:queue/depth.
func (a *api) ephemeralDepth(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := ephemeralQueue(c)
	group := p.EphemeralName("group")
	if p.Fail(err); p.Err() != nil {
		return p.Err()
	}
	depth, err := a.Ephemeral.Depth(c.Ctx(), ephemeralCaller(c), queue, group)
	if err != nil {
		return err
	}
	return respondNames(c, depth)
}

// respondNames responds with a value that can hold thousands of names. HTML escapes could make them
// six times as long.
func respondNames(c *httpapi.Exchange, value any) error {
	var body bytes.Buffer
	out := json.NewEncoder(&body)
	out.SetEscapeHTML(false)
	if err := out.Encode(value); err != nil {
		return err
	}
	return c.Respond(http.StatusOK, bytes.TrimSpace(body.Bytes()))
}

// ephemeralStatus handles GET /api/v1/system/ephemeral.
func (a *api) ephemeralStatus(c *httpapi.Exchange) error {
	return c.RespondValue(http.StatusOK, a.Ephemeral.Status())
}

// ephemeralSwitch handles POST /api/v1/system/ephemeral.
func (a *api) ephemeralSwitch(c *httpapi.Exchange) error {
	on, err := parse(c, wire.ReadEnabled)
	if err != nil {
		return err
	}
	mirrored := a.Ephemeral.Switch(c.Ctx(), on)
	resp := struct {
		ephemeral.Status
		Mirrored bool   `json:"mirrored"`
		Error    string `json:"error,omitempty"`
		Detail   string `json:"detail,omitempty"`
	}{Status: a.Ephemeral.Status(), Mirrored: mirrored}
	if mirrored {
		return c.RespondValue(http.StatusOK, resp)
	}
	resp.Error, resp.Detail = "switch_not_stored", "the change could not be stored in the database: it holds on this broker only"
	return c.RespondValue(c.FailedStatus(admin.ErrNotStored), resp)
}
