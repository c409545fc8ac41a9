package httpapi

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/wire"
)

// popping wraps a pop handler. During pop maintenance it responds with 204, except to a request for
// conflation, whose client would take that for a broker without conflation.
func (a *API) popping(h Handler) Handler {
	return func(c *Exchange) error {
		if !a.PopMaintenance() {
			return h(c)
		}
		if q, err := c.PopQuery(); err == nil && q.Conflation == wire.ConflationOn {
			return c.Respond(http.StatusOK, []byte(wire.PopPausedConflation))
		}
		return c.RespondEmpty(http.StatusNoContent)
	}
}

// popQueue handles GET /api/v1/pop/queue/:queue.
func (a *API) popQueue(c *Exchange) error {
	queue, err := PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	return a.pop(c, deliver.Request{Route: deliver.Wildcard, Queue: queue})
}

// popPartition handles GET /api/v1/pop/queue/:queue/partition/*. An empty partition selects any
// partition.
func (a *API) popPartition(c *Exchange) error {
	queue, err := PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	partition, err := PathName(c, "*", wire.KindPartition)
	if err != nil {
		return err
	}
	if partition == "" {
		return a.pop(c, deliver.Request{Route: deliver.Wildcard, Queue: queue})
	}
	return a.pop(c, deliver.Request{Route: deliver.Specific, Queue: queue, Partition: partition})
}

// noLabels is the response to a discovery pop without a namespace or a task.
const noLabels = `{"success":false,"error":"namespace or task is required","messages":[]}`

// popDiscover handles GET /api/v1/pop.
func (a *API) popDiscover(c *Exchange) error {
	return a.pop(c, deliver.Request{Route: deliver.Discover})
}

func (a *API) pop(c *Exchange, req deliver.Request) error {
	var err error
	if req.Query, err = c.PopQuery(); err != nil {
		return err
	}
	if req.Query.WorkerName, err = wire.ReadWorkerName(c.Request().Header.Get(wire.HeaderWorker)); err != nil {
		return err
	}
	req.Encoder = new(popJSON)
	body, err := popBody(a.runPop(c, req))
	defer body.Release()
	a.Server.CloseIfLeaving(c.Response()) // checked again, because the pop may have waited
	switch {
	case errors.Is(err, core.ErrNoLabels):
		return c.Respond(StatusOf(err), []byte(noLabels))
	case err != nil:
		return err
	case body.Bytes == nil:
		return c.RespondEmpty(http.StatusNoContent)
	}
	return c.Respond(http.StatusOK, body.Bytes)
}

// handlerWeight is how many further parked pops a pop counts as while it waits in its handler. With
// TLS the memory formula already allows for that.
const handlerWeight = 3

// runPop runs a pop, and parks its connection if it outlasts Await.
func (a *API) runPop(c *Exchange, req deliver.Request) (*deliver.Result, error) {
	began, ctx := time.Now(), c.Ctx()
	if !c.CanPark() {
		if c.Request().TLS == nil {
			req.ExtraWeight = handlerWeight
		}
		return a.Messages.Pop(ctx, c.Call, req)
	}
	result, parked, err := a.Messages.BeginPop(ctx, c.Call, req)
	if parked == nil {
		return result, err
	}
	attrs := func() []slog.Attr {
		req := parked.Request()
		return []slog.Attr{
			slog.String(logging.KeyQueue, req.Queue), slog.String(logging.KeyPartition, req.Partition), slog.String(logging.KeyGroup, req.Query.Group),
		}
	}
	if !Await(parked.Service, func(limit <-chan struct{}) bool { return parked.WaitUntil(ctx, limit) }) && c.Park(durablePop{parked}, attrs, began) {
		return nil, ErrParked
	}
	return parked.Wait(ctx)
}

// durablePop is the WaitingPop of a durable queue.
type durablePop struct{ *deliver.Parked }

// OnResult implements WaitingPop.
func (p durablePop) OnResult(f func(body deliver.Buffer, err error)) {
	p.Parked.OnResult(func(r *deliver.Result, err error) { f(popBody(r, err)) })
}

// popJSON renders the messages of one pop. Consecutive messages mostly end with the same members,
// so it copies those from the previous message.
type popJSON struct {
	tail     wire.PopTail // of the previous message
	tailSize int
}

// Append implements deliver.Encoder.
func (e *popJSON) Append(dst []byte, r *deliver.Result, m *deliver.Message) []byte {
	m.ReplayOf, m.Headers = settle.SplitOriginal(m.TransactionID, m.Headers)
	first := len(dst) == 0
	if first {
		dst = wire.AppendPopStart(dst, r.PopHeader)
	} else if m.PopTail == e.tail {
		return wire.AppendPopMessage(dst, false, &m.PopMessage, dst[len(dst)-e.tailSize:])
	}
	head := wire.AppendPopMessage(dst, first, &m.PopMessage, nil)
	dst = wire.AppendPopTail(head, &r.PopHeader, &m.PopTail)
	e.tail, e.tailSize = m.PopTail, len(dst)-len(head)
	return dst
}

// Finish implements deliver.Encoder.
func (*popJSON) Finish(dst []byte, r *deliver.Result) []byte {
	return wire.AppendPopEnd(dst, r.PopHeader)
}

// popBody returns the body for the outcome of a pop; releasing it releases the result. A report on
// conflation needs a body even without messages, because clients take a 204 for a broker without conflation.
func popBody(r *deliver.Result, err error) (deliver.Buffer, error) {
	switch {
	case r == nil:
		return deliver.Buffer{}, err
	case r.Paused:
		return deliver.Buffer{Bytes: []byte(wire.PopPausedConflation)}, err
	case r.PartitionsClaimed == 0:
		return deliver.Buffer{Bytes: wire.AppendPopEnd(wire.AppendPopStart(nil, r.PopHeader), r.PopHeader)}, err
	}
	return r.Buffer, err
}
