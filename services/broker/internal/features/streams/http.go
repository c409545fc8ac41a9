package streams

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build adds the routes.
func Build(c *core.Core, api *httpapi.API) {
	(&Routes{API: api, Streams: &Service{Core: c, metrics: newMetrics(c.Meter("streams"))}}).Register()
}

// Routes serves the routes of stream queries.
type Routes struct {
	*httpapi.API
	Streams *Service
}

const (
	streamQueriesPath = "/streams/v1/queries"
	cyclePath         = "/streams/v1/cycle"

	streamQueriesLimit = 100 // the default size of a page
)

// Register adds the routes.
func (a *Routes) Register() {
	a.Handle(http.MethodPost, streamQueriesPath, entry.RegisterStream, a.registerStreamQuery).Finding(httpapi.Listed)
	a.ReadWith(streamQueriesPath, entry.Read, wire.NewNames("limit", "after"), a.listStreamQueries).Finding(httpapi.Listed)
	a.Add(http.MethodDelete, streamQueriesPath+"/:name", entry.Delete, httpapi.RejectingQuery(httpapi.RejectingBody(a.deleteStreamQuery))).Finding(httpapi.Listed)
	a.Handle(http.MethodPost, "/streams/v1/state/get", entry.Read, a.streamState).Finding(httpapi.Named).Size = limits.Precharged
	a.Handle(http.MethodPost, cyclePath, entry.Transact, a.streamCycle).Finding(httpapi.Named)
}

// registerStreamQuery handles POST /streams/v1/queries.
func (a *Routes) registerStreamQuery(c *httpapi.Exchange) error {
	q, err := httpapi.ParseStrict(c, func(body []byte) (Query, error) {
		q, warnings, err := ReadQuery(body)
		c.Warn(warnings)
		return q, err
	})
	if err != nil {
		return rejectStreamRequest(c, err, streamRejection{})
	}
	if err := c.Call.CheckQueues(q.SourceQueue, cmp.Or(q.SinkQueue, q.SourceQueue)); err != nil {
		return err
	}
	resp, err := a.Streams.Register(c.Ctx(), c.Call.Scope(), q)
	if err == nil {
		q.Reset = resp.Reset != nil && *resp.Reset // the same hash keeps the state, whatever the request says
	}
	c.Call.Note(slog.String(logging.KeyStreamQuery, q.Name), slog.Bool(logging.KeyReset, q.Reset))
	if err != nil && resp.Error == "" {
		return err
	}
	return c.RespondValue(httpapi.StatusOf(err), resp)
}

// listStreamQueries handles GET /streams/v1/queries.
func (a *Routes) listStreamQueries(c *httpapi.Exchange, p *wire.Fields) error {
	limit, after := p.Limit("limit", streamQueriesLimit, 1, httpapi.PageLimitMax), httpapi.PageToken(p, 0)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("stream query list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Streams.List(ctx, c.Call.Scope(), after, limit)
	})
}

// deleteStreamQuery handles DELETE /streams/v1/queries/:name.
func (a *Routes) deleteStreamQuery(c *httpapi.Exchange) error {
	query, err := httpapi.PathName(c, "name", KindStreamQuery)
	if err != nil {
		return err
	}
	existed, err := a.Streams.Delete(c.Ctx(), c.Call.Scope(), query)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, map[string]any{"success": true, "name": query, "deleted": existed})
}

// streamState handles POST /streams/v1/state/get.
func (a *Routes) streamState(c *httpapi.Exchange) error {
	body, err := c.ItemsBody(0)
	if err != nil {
		return err
	}
	req, w, err := ReadStateRead(body)
	if err != nil {
		return rejectStreamRequest(c, err, streamRejection{Rows: []struct{}{}})
	}
	c.Warn(w)
	if err := c.Call.CheckIDs(c.Ctx(), req.QueryID, req.PartitionID); err != nil {
		return err
	}
	return a.Streams.State(c.Ctx(), c.Call.Tenant, req, func(response []byte) error {
		return c.Respond(http.StatusOK, response)
	})
}

// streamCycle handles POST /streams/v1/cycle.
func (a *Routes) streamCycle(c *httpapi.Exchange) error {
	if problem := httpapi.UnsupportedCondition(c); problem != "" {
		return rejectStreamRequest(c, wire.Invalid("%s", problem), streamRejection{})
	}
	body, err := c.ItemsBody(0)
	if err != nil {
		return err
	}
	req, w, err := ReadCycle(body, a.Gate.DigestKeys)
	if err == nil {
		err = c.Call.CheckConsumer(c.Ctx(), req.Group)
	}
	if err != nil {
		return rejectStreamRequest(c, err, streamRejection{})
	}
	if err := entry.CheckPayloadSizes("push_items", req.Sinks, func(s *SinkItem) []byte { return s.Push.Payload }); err != nil {
		return rejectStreamRequest(c, err, streamRejection{})
	}
	sinks := entry.CheckQueuesOf(c.Call, req.Sinks, func(s *SinkItem) string { return s.Push.Queue })
	if err := cmp.Or(sinks, c.Call.CheckIDs(c.Ctx(), req.QueryID, req.PartitionID)); err != nil {
		return err
	}
	c.Warn(w)
	c.Call.Request.Shrink(len(req.StateOps) + len(req.Sinks))
	resp, err := a.Streams.Cycle(c.Ctx(), c.Call.Tenant, c.Call.Subject, req)
	if err != nil {
		return rejectStreamRequest(c, err, streamRejection{})
	}
	return c.RespondValue(http.StatusOK, resp)
}

// streamRejection is the response to a malformed request. Only that of a state read has rows.
type streamRejection struct {
	Success bool       `json:"success"`
	Error   string     `json:"error"`
	Rows    []struct{} `json:"rows,omitzero"`
}

// rejectStreamRequest writes the response for a malformed request, and returns any other error
// unchanged.
func rejectStreamRequest(c *httpapi.Exchange, err error, resp streamRejection) error {
	malformed, ok := errors.AsType[*wire.Error](err)
	if !ok {
		return err
	}
	resp.Error = malformed.Text
	return c.RespondValue(httpapi.StatusOf(err), resp)
}
