package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

// Schedules writes and reads single schedules. Get returns nil for one that does not exist.
type Schedules interface {
	Put(ctx context.Context, tenant uuid.UUID, producerSub, queue, key string, in wire.Schedule) (store.RawJSON, error)
	Get(ctx context.Context, tenant uuid.UUID, queue, key string) (store.RawJSON, error)
	Delete(ctx context.Context, tenant uuid.UUID, queue, key string) (bool, error)
}

// ScheduleLists is the part of the store that lists schedules.
type ScheduleLists interface {
	ListSchedules(ctx context.Context, tenant uuid.UUID, queue, prefix, after string, limit int) (store.RawJSON, error)
	ScheduleQueues(ctx context.Context, tenant uuid.UUID, after string, limit int) (store.RawJSON, error)
}

func (a *API) addScheduleRoutes() {
	const one = "/api/v1/schedules/:queue/*" // a key may hold slashes, escaped or not
	a.readWith("/api/v1/schedules", ReadOnly, wire.NewNames("after", "limit"), a.listScheduleQueues)
	a.readWith("/api/v1/schedules/:queue", ReadOnly, wire.NewNames("prefix", "after", "limit"), a.listSchedules)
	a.route(http.MethodPut, one, WriteOnly, a.putSchedule)
	a.read(one, ReadOnly, a.getSchedule)
	a.add(http.MethodDelete, one, ReadWrite, a.rejectingQuery(a.rejectingBody(a.deleteSchedule)))
}

// putSchedule handles PUT /api/v1/schedules/:queue/*.
func (a *API) putSchedule(c echo.Context) error {
	if problem := unsupportedCondition(c); problem != "" {
		return badRequest(problem)
	}
	queue, key, err := scheduleNames(c)
	if err != nil {
		return err
	}
	return a.withBody(c, func(body []byte) error {
		in, warnings, err := wire.ReadSchedule(body)
		if err != nil {
			return err
		}
		a.warn(c, warnings)
		doc, err := a.deps.Schedules.Put(c.Request().Context(), a.tenant(c), a.producer(c), queue, key, in)
		if err != nil {
			return &callError{"schedule write", err}
		}
		return respond(c, http.StatusOK, doc)
	})
}

// getSchedule handles GET /api/v1/schedules/:queue/*.
func (a *API) getSchedule(c echo.Context) error {
	queue, key, err := scheduleNames(c)
	if err != nil {
		return err
	}
	a.warnOfCondition(c)
	doc, err := a.deps.Schedules.Get(c.Request().Context(), a.tenant(c), queue, key)
	switch {
	case err != nil:
		return &callError{"schedule read", err}
	case doc == nil:
		return respond(c, statusOf(errNotFound), []byte(`{"error":"Schedule not found"}`))
	}
	return respond(c, http.StatusOK, doc)
}

// deleteSchedule handles DELETE /api/v1/schedules/:queue/*.
func (a *API) deleteSchedule(c echo.Context) error {
	if problem := unsupportedCondition(c); problem != "" {
		return badRequest(problem)
	}
	queue, key, err := scheduleNames(c)
	if err != nil {
		return err
	}
	deleted, err := a.deps.Schedules.Delete(c.Request().Context(), a.tenant(c), queue, key)
	if err != nil {
		return &callError{"schedule deletion", err}
	}
	return respondValue(c, http.StatusOK, struct {
		Queue   string `json:"queue"`
		Key     string `json:"key"`
		Deleted bool   `json:"deleted"`
	}{queue, key, deleted})
}

// listSchedules handles GET /api/v1/schedules/:queue.
func (a *API) listSchedules(c echo.Context, p *wire.Fields) error {
	queue, err := scheduleQueue(c)
	p.Fail(err)
	prefix, after, limit := p.Text("prefix"), pageToken(p, 0), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if problem := textProblem(prefix); problem != "" {
		p.Reject("prefix", "%s", problem)
	}
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "schedule list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.ScheduleLists.ListSchedules(ctx, a.tenant(c), queue, prefix, after, limit)
	})
}

// listScheduleQueues handles GET /api/v1/schedules.
func (a *API) listScheduleQueues(c echo.Context, p *wire.Fields) error {
	after, limit := pageToken(p, 0), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "schedule queue list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.ScheduleLists.ScheduleQueues(ctx, a.tenant(c), after, limit)
	})
}

// scheduleNames returns the queue and the key in the path, each decoded once.
func scheduleNames(c echo.Context) (queue, key string, err error) {
	if queue, err = scheduleQueue(c); err != nil {
		return "", "", err
	}
	key, err = url.PathUnescape(c.Param("*"))
	if err != nil || key == "" || len(key) > maxTimerKeyBytes || textProblem(key) != "" {
		return "", "", badRequest(fmt.Sprintf("key: 1 to %d bytes of UTF-8 without NUL are allowed after the queue in the path", maxTimerKeyBytes))
	}
	return queue, key, nil
}

func scheduleQueue(c echo.Context) (string, error) {
	queue, err := url.PathUnescape(c.Param("queue"))
	if err != nil || queue == "" {
		return "", badRequest("queue: missing or badly escaped in the path")
	}
	return queue, wire.CheckName(wire.KindQueue, queue)
}
