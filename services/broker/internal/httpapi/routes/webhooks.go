package routes

import (
	"net/http"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

func (a *api) addWebhookRoutes() {
	const one = "/api/v1/webhooks/:queue/:group"
	a.readWith("/api/v1/webhooks", entry.Read, wire.NewNames("queue", "after", "limit"), a.listWebhooks)
	a.read(one, entry.Read, a.getWebhook)
	a.Add(http.MethodPut, one, entry.WriteWebhook, rejectingQuery(rejectingCondition(a.putWebhook)))
	a.Add(http.MethodDelete, one, entry.Delete, rejectingQuery(rejectingBody(rejectingCondition(a.deleteWebhook))))
	a.Add(http.MethodPost, one+"/test", entry.TestWebhook, rejectingQuery(rejectingBody(a.testWebhook)))
}

// putWebhook handles PUT /api/v1/webhooks/:queue/:group.
func (a *api) putWebhook(c *httpapi.Exchange) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	request, err := parse(c, webhooks.ReadPutRequest)
	if err != nil {
		return err
	}
	put, err := a.Webhooks.Put(c.Ctx(), c.Call, queue, group, request)
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, extended(put.Webhook, put))
}

// getWebhook handles GET /api/v1/webhooks/:queue/:group.
func (a *api) getWebhook(c *httpapi.Exchange) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	warnOfCondition(c)
	return c.Result(a.Webhooks.Get(c.Ctx(), c.Call, queue, group))
}

// listWebhooks handles GET /api/v1/webhooks.
func (a *api) listWebhooks(c *httpapi.Exchange, p *wire.Fields) error {
	queue, page := p.Name("queue", wire.KindQueue), sortedPage(p)
	if err := p.Err(); err != nil {
		return err
	}
	list, err := a.Webhooks.List(c.Ctx(), c.Call, queue, page)
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, extended(list, map[string]bool{"enabled": a.Webhooks.Enabled()}))
}

// deleteWebhook handles DELETE /api/v1/webhooks/:queue/:group.
func (a *api) deleteWebhook(c *httpapi.Exchange) error {
	group, queue, err := groupNames(c)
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
func (a *api) testWebhook(c *httpapi.Exchange) error {
	group, queue, err := groupNames(c)
	if err != nil {
		return err
	}
	result, err := a.Webhooks.Test(c.Ctx(), c.Call, queue, group)
	if err != nil {
		return err
	}
	return c.RespondValue(http.StatusOK, result)
}
