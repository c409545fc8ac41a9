package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

const (
	streamQueriesPath = "/streams/v1/queries"
	cyclePath         = "/streams/v1/cycle"

	streamQueriesLimit = 100 // the default size of a page
)

// Streams serves stream queries. Like a Pusher, it must not read a request after it returns. Register
// returns a response along with streams.ErrConflict and streams.ErrDenied.
type Streams interface {
	Register(ctx context.Context, tenant uuid.UUID, q wire.StreamQuery) (wire.StreamRegistered, error)
	List(ctx context.Context, tenant uuid.UUID, after string, limit int) (store.RawJSON, error)
	Delete(ctx context.Context, tenant uuid.UUID, name string) (existed bool, err error)
	State(ctx context.Context, tenant uuid.UUID, req wire.StateRead, send func(response []byte) error) error
	Cycle(ctx context.Context, tenant uuid.UUID, producerSub string, req wire.CycleRequest) (wire.CycleResponse, error)
}

func (a *API) addStreamRoutes() {
	a.route(http.MethodPost, streamQueriesPath, ReadWrite, a.registerStreamQuery)
	a.readWith(streamQueriesPath, ReadOnly, wire.NewNames("limit", "after"), a.listStreamQueries)
	a.add(http.MethodDelete, streamQueriesPath+"/:name", Admin, a.rejectingQuery(a.rejectingBody(a.deleteStreamQuery)))
	a.route(http.MethodPost, "/streams/v1/state/get", ReadOnly, a.streamState)
	a.route(http.MethodPost, cyclePath, ReadWrite, a.streamCycle)
}

// registerStreamQuery handles POST /streams/v1/queries.
func (a *API) registerStreamQuery(c echo.Context) error {
	var q wire.StreamQuery
	err := a.withBody(c, func(body []byte) (err error) {
		var w wire.Warnings
		q, w, err = wire.ReadStreamQuery(body)
		a.warn(c, w)
		return err
	})
	if err != nil {
		return rejectStreamRequest(c, err, streamRejection{})
	}
	c.Set(streamKey, q)
	resp, err := a.deps.Streams.Register(c.Request().Context(), a.tenant(c), q)
	if err == nil {
		q.Reset = resp.Reset != nil && *resp.Reset // the same hash keeps the state, whatever the request says
		c.Set(streamKey, q)
	}
	if err != nil && resp.Error == "" {
		return err
	}
	return respondStream(c, statusOf(err), resp)
}

// listStreamQueries handles GET /streams/v1/queries.
func (a *API) listStreamQueries(c echo.Context, p *wire.Fields) error {
	limit, after := p.Limit("limit", streamQueriesLimit, 1, pageLimitMax), pageToken(p, 0)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "stream query list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.Streams.List(ctx, a.tenant(c), after, limit)
	})
}

// deleteStreamQuery handles DELETE /streams/v1/queries/:name.
func (a *API) deleteStreamQuery(c echo.Context) error {
	query, err := name(c, "name", wire.KindStreamQuery)
	if err != nil {
		return err
	}
	existed, err := a.deps.Streams.Delete(c.Request().Context(), a.tenant(c), query)
	if err != nil {
		return err
	}
	return respondStream(c, http.StatusOK, map[string]any{"success": true, "name": query, "deleted": existed})
}

// streamState handles POST /streams/v1/state/get.
func (a *API) streamState(c echo.Context) error {
	return a.withItems(c, classOther, func(b *body) error {
		req, w, err := wire.ReadStateRead(b.bytes())
		if err != nil {
			return rejectStreamRequest(c, err, streamRejection{Rows: []struct{}{}})
		}
		a.warn(c, w)
		return a.deps.Streams.State(c.Request().Context(), a.tenant(c), req, func(response []byte) error {
			return respond(c, http.StatusOK, response)
		})
	})
}

// streamCycle handles POST /streams/v1/cycle.
func (a *API) streamCycle(c echo.Context) error {
	if problem := unsupportedCondition(c); problem != "" {
		return rejectStreamRequest(c, badRequest(problem), streamRejection{})
	}
	return a.withItems(c, classPush, func(b *body) error {
		req, w, err := wire.ReadCycle(b.bytes())
		if err != nil {
			return rejectStreamRequest(c, err, streamRejection{})
		}
		a.warn(c, w)
		b.haveItems(len(req.StateOps) + len(req.Sinks))
		resp, err := a.deps.Streams.Cycle(c.Request().Context(), a.tenant(c), a.producer(c), req)
		if err != nil {
			return rejectStreamRequest(c, err, streamRejection{})
		}
		return respondStream(c, http.StatusOK, resp)
	})
}

// streamRejection is the response to a malformed request. Only that of a state read has rows.
type streamRejection struct {
	Success bool       `json:"success"`
	Error   string     `json:"error"`
	Rows    []struct{} `json:"rows,omitzero"`
}

// rejectStreamRequest writes the response for a malformed request, and returns any other error
// unchanged.
func rejectStreamRequest(c echo.Context, err error, resp streamRejection) error {
	malformed, ok := errors.AsType[*wire.Error](err)
	if !ok {
		return err
	}
	resp.Error = malformed.Text
	return respondStream(c, statusOf(err), resp)
}

func respondStream(c echo.Context, status int, resp any) error {
	body, err := json.Marshal(resp)
	if err != nil {
		return err
	}
	return respond(c, status, body)
}
