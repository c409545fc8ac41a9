package routes

import (
	"net/http"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// kvNamespaces handles GET /api/v1/resources/kv/namespaces.
func (a *api) kvNamespaces(c *httpapi.Exchange) error {
	if err := noQuery(c); err != nil {
		return err
	}
	warnOfCondition(c)
	list, err := a.Keys.Namespaces(c.Ctx(), c.Call.Tenant)
	if err != nil {
		return err
	}
	body := append([]byte(`{"namespaces":`), list...)
	return c.Respond(http.StatusOK, append(body, '}'))
}

// kvList handles POST /api/v1/resources/kv/list.
func (a *api) kvList(c *httpapi.Exchange) error {
	if err := noQuery(c); err != nil {
		return err
	}
	body, err := kvBody(c)
	if err != nil {
		return err
	}
	page, warnings, err := wire.ReadKVPage(body)
	if err != nil {
		return badKVBody(err)
	}
	c.Warn(warnings)
	warnOfCondition(c)
	if err := c.Call.Response.Reserve(c.Ctx(), a.Gate.Memory.MaxKVReadBytes); err != nil {
		return err
	}
	return c.Result(a.Keys.List(c.Ctx(), c.Call.Tenant, store.KVPage(page)))
}
