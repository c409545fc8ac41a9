package webhooks

import (
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/wakeup"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build returns the Service and adds the routes. From then on, clients cannot pop the groups of webhooks.
func Build(c *core.Core, api *httpapi.API, management *admin.Service) (*Service, error) {
	memory := newMemory(c.Pops.Replies.Budget())
	sender, err := NewSender(c.Config.Webhooks, memory.maxIdleConnections, c.Logger)
	if err != nil {
		return nil, err
	}
	s := &Service{
		deps:   Deps{Core: c, Consumer: *c.Messages, Admin: management, Sender: sender},
		memory: memory, poll: wakeup.NewPoll(), runners: map[uuid.UUID]*runner{},
	}
	s.directory.Store(&directory{})
	s.metrics = newMetrics(c.Meter("webhooks"), s)
	c.Messages.Pops = guard{service: s, recheck: s.checkPop, next: c.Messages.Pops}
	c.Announcer.Switches = append(c.Announcer.Switches, s)
	management.OnDeletion(s.Deleted)
	(&Routes{API: api, Webhooks: &Admin{deps: &s.deps, changed: s.Changed}}).Register()
	return s, nil
}

// Routes serves the routes of webhooks.
type Routes struct {
	*httpapi.API
	Webhooks *Admin
}

// Register adds the routes.
func (a *Routes) Register() {
	const one = "/api/v1/webhooks/:queue/:group"
	a.ReadWith("/api/v1/webhooks", entry.Read, wire.NewNames("queue", "after", "limit"), a.listWebhooks).Finding(httpapi.Listed)
	a.Read(one, entry.Read, a.getWebhook)
	a.Add(http.MethodPut, one, entry.WriteWebhook, httpapi.RejectingQuery(httpapi.RejectingCondition(a.putWebhook)))
	a.Add(http.MethodDelete, one, entry.Delete, httpapi.RejectingQuery(httpapi.RejectingBody(httpapi.RejectingCondition(a.deleteWebhook))))
	a.Add(http.MethodPost, one+"/test", entry.TestWebhook, httpapi.RejectingQuery(httpapi.RejectingBody(a.testWebhook)))
}

// putWebhook handles PUT /api/v1/webhooks/:queue/:group.
func (a *Routes) putWebhook(c *httpapi.Exchange) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	if err != nil {
		return err
	}
	request, err := httpapi.Parse(c, ReadPutRequest)
	if err != nil {
		return err
	}
	put, err := a.Webhooks.Put(c.Ctx(), c.Call, queue, group, request)
	if err != nil {
		return err
	}
	if put.Warning != "" {
		c.Warn(wire.Warnings{put.Warning})
	}
	return c.RespondValue(http.StatusOK, put)
}

// getWebhook handles GET /api/v1/webhooks/:queue/:group.
func (a *Routes) getWebhook(c *httpapi.Exchange) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	if err != nil {
		return err
	}
	httpapi.WarnOfCondition(c)
	return c.Result(a.Webhooks.Get(c.Ctx(), c.Call, queue, group))
}

// listWebhooks handles GET /api/v1/webhooks.
func (a *Routes) listWebhooks(c *httpapi.Exchange, p *wire.Fields) error {
	queue, page := p.Name("queue", wire.KindQueue), httpapi.SortedPage(p)
	if err := p.Err(); err != nil {
		return err
	}
	list, err := a.Webhooks.List(c.Ctx(), c.Call, queue, page)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, struct {
		wire.Members
		Enabled bool `json:"enabled"`
	}{wire.MembersOf(list), a.Webhooks.Enabled()})
}

// deleteWebhook handles DELETE /api/v1/webhooks/:queue/:group.
func (a *Routes) deleteWebhook(c *httpapi.Exchange) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	if err != nil {
		return err
	}
	deleted, err := a.Webhooks.Delete(c.Ctx(), c.Call, queue, group)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, struct {
		Queue   string `json:"queue"`
		Group   string `json:"group"`
		Deleted bool   `json:"deleted"`
	}{queue, group, deleted})
}

// testWebhook handles POST /api/v1/webhooks/:queue/:group/test.
func (a *Routes) testWebhook(c *httpapi.Exchange) error {
	group, queue, err := httpapi.PathGroupAndQueue(c)
	if err != nil {
		return err
	}
	result, err := a.Webhooks.Test(c.Ctx(), c.Call, queue, group)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, result)
}
