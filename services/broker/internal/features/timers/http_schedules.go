package timers

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wire"
)

func (a *Routes) addScheduleRoutes() {
	const one = "/api/v1/schedules/:queue/*" // a key may hold slashes, escaped or not
	a.ReadWith("/api/v1/schedules", entry.Read, wire.NewNames("after", "limit"), a.listScheduleQueues).Finding(httpapi.Listed)
	a.ReadWith("/api/v1/schedules/:queue", entry.Read, wire.NewNames("prefix", "after", "limit"), a.listSchedules)
	a.Handle(http.MethodPut, one, entry.WriteSchedule, httpapi.RejectingCondition(a.putSchedule))
	a.Read(one, entry.Read, a.getSchedule).Size = limits.Medium
	a.Add(http.MethodDelete, one, entry.DeleteItem, httpapi.RejectingQuery(httpapi.RejectingBody(httpapi.RejectingCondition(a.deleteSchedule))))
}

// putSchedule handles PUT /api/v1/schedules/:queue/*.
func (a *Routes) putSchedule(c *httpapi.Exchange) error {
	queue, key, err := scheduleNames(c)
	if err != nil {
		return err
	}
	in, err := httpapi.Parse(c, ReadSchedule)
	if err != nil {
		return err
	}
	doc, err := a.Schedules.Put(c.Ctx(), c.Call.Tenant, c.Call.Subject, queue, key, in)
	if err != nil {
		return dbcall.Failed("schedule write", err)
	}
	return c.Respond(http.StatusOK, doc)
}

// getSchedule handles GET /api/v1/schedules/:queue/*.
func (a *Routes) getSchedule(c *httpapi.Exchange) error {
	queue, key, err := scheduleNames(c)
	if err != nil {
		return err
	}
	httpapi.WarnOfCondition(c)
	doc, err := a.Schedules.Get(c.Ctx(), c.Call.Tenant, queue, key)
	switch {
	case err != nil:
		return dbcall.Failed("schedule read", err)
	case doc == nil:
		return c.Respond(httpapi.StatusOf(entry.ErrNotFound), []byte(`{"error":"Schedule not found"}`))
	}
	return c.Respond(http.StatusOK, doc)
}

// deleteSchedule handles DELETE /api/v1/schedules/:queue/*.
func (a *Routes) deleteSchedule(c *httpapi.Exchange) error {
	queue, key, err := scheduleNames(c)
	if err != nil {
		return err
	}
	deleted, err := a.Schedules.Delete(c.Ctx(), c.Call.Tenant, queue, key)
	if err != nil {
		return dbcall.Failed("schedule deletion", err)
	}
	return c.RespondValue(http.StatusOK, struct {
		Queue   string `json:"queue"`
		Key     string `json:"key"`
		Deleted bool   `json:"deleted"`
	}{queue, key, deleted})
}

// listSchedules handles GET /api/v1/schedules/:queue.
func (a *Routes) listSchedules(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := scheduleQueue(c)
	p.Fail(err)
	prefix, after, limit := p.Text("prefix"), httpapi.PageToken(p, 0), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if problem := entry.TextProblem(prefix); problem != "" {
		p.Reject("prefix", "%s", problem)
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("schedule list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.ListSchedules(ctx, c.Call.Tenant, queue, prefix, after, limit)
	})
}

// listScheduleQueues handles GET /api/v1/schedules.
func (a *Routes) listScheduleQueues(c *httpapi.Exchange, p *wire.Fields) error {
	after, limit := httpapi.PageToken(p, 0), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Procedure("schedule queue list", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.ScheduleQueues(ctx, c.Call.Scope(), after, limit)
	})
}

// scheduleNames returns the queue and the key in the path, each decoded once.
func scheduleNames(c *httpapi.Exchange) (queue, key string, err error) {
	if queue, err = scheduleQueue(c); err != nil {
		return "", "", err
	}
	key, err = url.PathUnescape(c.Param("*"))
	if err != nil || entry.KeyProblem(key) != "" {
		return "", "", wire.Invalid("key: 1 to %d bytes of UTF-8 without NUL are allowed after the queue in the path", entry.MaxKeyBytes)
	}
	return queue, key, nil
}

func scheduleQueue(c *httpapi.Exchange) (string, error) {
	queue, err := url.PathUnescape(c.Param("queue"))
	if err != nil || queue == "" {
		return "", wire.Invalid("queue: missing or badly escaped in the path")
	}
	return queue, wire.CheckName(wire.KindQueue, queue)
}
