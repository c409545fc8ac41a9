package ephemeral

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build returns the Service and adds its routes.
func Build(c *core.Core, api *httpapi.API) *Service {
	s := newService(c)
	c.OnReset(s.Reload)
	(&Routes{API: api, Ephemeral: s}).Register()
	return s
}

// Routes serves the routes of ephemeral queues.
type Routes struct {
	*httpapi.API
	Ephemeral *Service
}

var (
	ephemeralListNames  = wire.NewNames("limit", "after", "scope")
	ephemeralDepthNames = wire.NewNames("group").Mistake(wire.KindGroup, "group")
)

// Register adds the routes.
func (a *Routes) Register() {
	const root = httpapi.EphemeralPath
	a.Handle(http.MethodPost, root+"/push", entry.PushEphemeral, withEphemeralCode(a.ephemeralPush)).Finding(httpapi.Named)
	a.Add(http.MethodGet, root+"/pop", entry.Pop, withEphemeralCode(a.ephemeralPop)).Finding(httpapi.Named).Size = limits.Precharged
	a.Handle(http.MethodPost, root+"/ack", entry.AckEphemeral, withEphemeralCode(a.ephemeralAck)).Finding(httpapi.Named)
	a.Handle(http.MethodPost, root+"/configure", entry.Configure, withEphemeralCode(a.ephemeralConfigure)).Finding(httpapi.Named)
	a.Add(http.MethodPost, root+"/reset", entry.ClearEphemeral, withEphemeralCode(httpapi.RejectingQuery(a.ephemeralReset))).Finding(httpapi.Named)
	a.Add(http.MethodDelete, root+"/queue/:queue", entry.ClearEphemeral, withEphemeralCode(httpapi.RejectingQuery(httpapi.RejectingBody(a.ephemeralDelete))))
	a.AddRead(root+"/queues", entry.Read, withEphemeralCode(httpapi.WithQuery(ephemeralListNames, a.ephemeralList))).Finding(httpapi.Named).Size = limits.Medium
	a.AddRead(root+"/queues/:queue/depth", entry.Read, withEphemeralCode(httpapi.WithQuery(ephemeralDepthNames, a.ephemeralDepth))).Size = limits.Medium
	a.Read("/api/v1/system/ephemeral", entry.Operate, a.ephemeralStatus)
	a.Handle(http.MethodPost, "/api/v1/system/ephemeral", entry.Operate, a.ephemeralSwitch)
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
func ephemeralCaller(c *httpapi.Exchange) Caller {
	return Caller{Tenant: c.Call.Tenant, Subject: c.Call.Subject}
}

// ephemeralQueue decodes and checks the queue in the path.
func ephemeralQueue(c *httpapi.Exchange) (string, error) {
	queue, err := httpapi.Unescape(c.Param("queue"), wire.KindQueue)
	if err != nil {
		return "", err
	}
	return queue, CheckEphemeralQueue(queue)
}

// ephemeralPush handles POST /api/v1/ephemeral/push.
func (a *Routes) ephemeralPush(c *httpapi.Exchange) error {
	push, err := httpapi.ParseItems(c, 0, ReadPush)
	if err != nil {
		return err
	}
	c.Call.Request.Shrink(len(push.Payloads))
	if err := c.Call.CheckQueues(push.Queue); err != nil {
		return err
	}
	if err := a.Ephemeral.Push(c.Ctx(), ephemeralCaller(c), push); err != nil {
		return err
	}
	return c.Respond(http.StatusCreated, []byte(`{"pushed":`+strconv.Itoa(len(push.Payloads))+`}`))
}

// ephemeralAck handles POST /api/v1/ephemeral/ack.
func (a *Routes) ephemeralAck(c *httpapi.Exchange) error {
	body, err := c.ItemsBody(0)
	if err != nil {
		return err
	}
	acks, warnings, err := ReadAcks(body)
	if err != nil {
		return err
	}
	c.Warn(warnings)
	c.Call.Request.Shrink(len(acks.Acks))
	if err := c.Call.CheckQueues(acks.Queue); err != nil {
		return err
	}
	outcomes, err := a.Ephemeral.Ack(c.Ctx(), ephemeralCaller(c), acks)
	if err != nil {
		return err
	}
	return c.RespondIn(http.StatusOK, len(body), func(dst []byte) []byte { return appendAcks(dst, acks.Acks, outcomes) })
}

// ephemeralConfigure handles POST /api/v1/ephemeral/configure.
func (a *Routes) ephemeralConfigure(c *httpapi.Exchange) error {
	body, err := c.Body()
	if err != nil {
		return err
	}
	queue, options, warnings, err := ReadConfigure(body)
	if err != nil {
		return err
	}
	c.Call.Note(slog.String(logging.KeyQueue, queue))
	if err := c.Call.CheckQueues(queue); err != nil {
		return err
	}
	stored, more, err := a.Ephemeral.Configure(c.Ctx(), ephemeralCaller(c), queue, options)
	if err != nil {
		return err
	}
	c.Warn(warnings.With(more...))
	return c.Respond(http.StatusCreated, stored)
}

// ephemeralReset handles POST /api/v1/ephemeral/reset.
func (a *Routes) ephemeralReset(c *httpapi.Exchange) error {
	queue, err := httpapi.ParseStrict(c, ReadReset)
	if err != nil {
		return err
	}
	c.Call.Note(slog.String(logging.KeyQueue, queue))
	if err := c.Call.CheckQueues(queue); err != nil {
		return err
	}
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
func (a *Routes) ephemeralDelete(c *httpapi.Exchange) error {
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
func (a *Routes) ephemeralList(c *httpapi.Exchange, p *wire.Fields) error {
	after, limit := readName(p, "after"), p.Limit("limit", memqueue.MaxEphemeralItems, 1, memqueue.MaxEphemeralItems)
	onlyHere := p.Word("scope", "all", "broker") == "broker"
	if err := p.Err(); err != nil {
		return err
	}
	list, err := a.Ephemeral.ListAllowed(c.Ctx(), ephemeralCaller(c), c.Call.Queues, after, limit, onlyHere)
	if err != nil {
		return err
	}
	return respondNames(c, list)
}

// ephemeralDepth handles GET /api/v1/ephemeral/queues/:queue/depth.
func (a *Routes) ephemeralDepth(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := ephemeralQueue(c)
	group := readName(p, "group")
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
func (a *Routes) ephemeralStatus(c *httpapi.Exchange) error {
	_ = a.Ephemeral.gate.switches.Read(c.Ctx()) // without the database, the last read holds
	return c.RespondValue(http.StatusOK, a.Ephemeral.Status())
}

// ephemeralSwitch handles POST /api/v1/system/ephemeral.
func (a *Routes) ephemeralSwitch(c *httpapi.Exchange) error {
	on, err := httpapi.Parse(c, wire.ReadEnabled)
	if err != nil {
		return err
	}
	if err := a.Ephemeral.Switch(c.Ctx(), on); err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, struct {
		Status
		Mirrored bool `json:"mirrored"`
	}{a.Ephemeral.Status(), true})
}

// ephemeralPop handles GET /api/v1/ephemeral/pop.
func (a *Routes) ephemeralPop(c *httpapi.Exchange) error {
	values, err := c.Query()
	if err != nil {
		return err
	}
	req, warnings, err := ReadPop(values, a.PopDefaults.Timeout)
	if err != nil {
		return err
	}
	c.Warn(warnings)
	core.Describe(c.Ctx(), core.Traffic{Queue: req.Queue, Partition: req.Partition, Group: req.Group})
	if err := c.Call.CheckQueues(req.Queue); err != nil {
		return err
	}
	req.Wait = c.Call.Wait(req.Wait)
	body, err := ephemeralBody(a.Ephemeral.TryPop(ephemeralCaller(c), req))
	if body.Bytes == nil && err == nil {
		body, err = a.awaitEphemeralPop(c, req)
	}
	defer body.Release()
	a.Server.CloseIfLeaving(c.Response()) // checked again, because the pop may have waited
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, body.Bytes)
}

// ephemeralBody returns the body for the outcome of a pop. Brokers forward messages in the JSON that
// clients get, so those are passed on unchanged.
func ephemeralBody(p *Popped, err error) (deliver.Buffer, error) {
	if p == nil {
		return deliver.Buffer{}, err
	}
	if !p.Forwarded {
		p.Buffer.Bytes = appendPop(p.Buffer.Bytes, p.Queue, p.Epoch, p.Messages)
	}
	return p.Buffer, err
}

// awaitEphemeralPop runs a pop, and parks its connection if it outlasts Await.
func (a *Routes) awaitEphemeralPop(c *httpapi.Exchange, req memqueue.Pop) (deliver.Buffer, error) {
	began, ctx, by := time.Now(), c.Ctx(), ephemeralCaller(c)
	if req.Wait <= httpapi.ParkAfter || !c.CanPark() {
		return ephemeralBody(a.Ephemeral.Pop(ctx, by, req))
	}
	// The names are parts of the request line, which can be much longer.
	req.Queue, req.Partition, req.Group = strings.Clone(req.Queue), strings.Clone(req.Partition), strings.Clone(req.Group)
	running, cancel := context.WithCancel(context.Background())
	p := &runningPop{cancel: cancel, done: make(chan struct{})}
	go func() { p.finish(ephemeralBody(a.Ephemeral.Pop(running, by, req))) }() // the handler or the parked connection waits for it
	wait := func(limit <-chan struct{}) bool {
		defer context.AfterFunc(ctx, p.Cancel)()
		select {
		case <-p.done:
			return true
		case <-limit:
			return false
		}
	}
	attrs := func() []slog.Attr { return []slog.Attr{slog.String(logging.KeyQueue, req.Queue)} }
	if !httpapi.Await(a.Ephemeral.Pops, wait) && c.Park(p, attrs, began) {
		return deliver.Buffer{}, httpapi.ErrParked
	}
	wait(nil)
	return p.body, p.err
}

// runningPop is a httpapi.WaitingPop that has a goroutine of its own.
type runningPop struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when body and err are set
	body   deliver.Buffer
	err    error

	mu      sync.Mutex // protects respond and the closing of done
	respond func(body deliver.Buffer, err error)
}

func (p *runningPop) finish(body deliver.Buffer, err error) {
	p.cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.body, p.err = body, err
	close(p.done)
	if p.respond != nil {
		p.respond(body, err)
	}
}

// OnResult implements httpapi.WaitingPop.
func (p *runningPop) OnResult(f func(body deliver.Buffer, err error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.done:
		f(p.body, p.err)
	default:
		p.respond = f
	}
}

// Cancel implements httpapi.WaitingPop.
func (p *runningPop) Cancel() { p.cancel() }
