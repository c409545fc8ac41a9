package tenants

import (
	"net/http"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/internal/wire"
)

// Build adds the routes.
func Build(c *core.Core, api *httpapi.API) {
	(&Routes{API: api, Tenants: &Service{Core: c}}).Register()
}

// Routes serves the operator's routes for tenants.
type Routes struct {
	*httpapi.API
	Tenants *Service
}

// Register adds the routes.
func (a *Routes) Register() {
	const all, one = "/api/v1/system/tenants", "/api/v1/system/tenants/:tenant"
	a.ReadWith(all, entry.ReadTenants, wire.NewNames("limit", "after", "state"), a.tenantPage)
	a.Read(one, entry.ReadTenants, a.getTenant)
	a.Add(http.MethodPost, one+"/suspend", entry.SuspendTenant, httpapi.RejectingQuery(httpapi.RejectingBody(a.suspendTenant)))
	a.Add(http.MethodPost, one+"/resume", entry.ResumeTenant, httpapi.RejectingBody(httpapi.WithQuery(wire.NewNames("force").Strict(), a.resumeTenant)))
	a.Add(http.MethodDelete, one, entry.EraseTenant, httpapi.RejectingQuery(httpapi.RejectingBody(a.eraseTenant)))
}

// pathTenant returns the tenant in the path.
func pathTenant(c *httpapi.Exchange) (uuid.UUID, error) {
	text, err := httpapi.Unescape(c.Param("tenant"), "tenant")
	tenant, ok := auth.ParseTenant(text)
	if err == nil && !ok {
		err = wire.Invalid("bad tenant in the path: a UUID with hyphens is needed, and neither all zeros nor the one reserved for deleted queues")
	}
	return tenant, err
}

// tenantPage handles GET /api/v1/system/tenants.
func (a *Routes) tenantPage(c *httpapi.Exchange, p *wire.Fields) (err error) {
	f := TenantFilter{Limit: p.Limit("limit", httpapi.PageDefault, 1, httpapi.PageLimitMax), State: p.Word("state", States...)}
	if after := p.Text("after"); after != "" {
		if f.After, err = uuid.Parse(after); err != nil {
			p.Reject("after", httpapi.BadToken)
		}
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Result(a.Tenants.Page(c.Ctx(), c.Call, f))
}

// getTenant handles GET /api/v1/system/tenants/:tenant.
func (a *Routes) getTenant(c *httpapi.Exchange) error {
	tenant, err := pathTenant(c)
	if err != nil {
		return err
	}
	return c.Result(a.Tenants.Get(c.Ctx(), c.Call, tenant))
}

// suspendTenant handles POST /api/v1/system/tenants/:tenant/suspend.
func (a *Routes) suspendTenant(c *httpapi.Exchange) error {
	tenant, err := pathTenant(c)
	if err != nil {
		return err
	}
	return c.Result(a.Tenants.Suspend(c.Ctx(), c.Call, tenant))
}

// resumeTenant handles POST /api/v1/system/tenants/:tenant/resume.
func (a *Routes) resumeTenant(c *httpapi.Exchange, p *wire.Fields) error {
	tenant, err := pathTenant(c)
	if err != nil {
		return err
	}
	force := p.Bool("force", false)
	if err := p.Err(); err != nil {
		return err
	}
	return c.Result(a.Tenants.Resume(c.Ctx(), c.Call, tenant, force))
}

// eraseTenant handles DELETE /api/v1/system/tenants/:tenant.
func (a *Routes) eraseTenant(c *httpapi.Exchange) error {
	tenant, err := pathTenant(c)
	if err != nil {
		return err
	}
	doc, finished, err := a.Tenants.Erase(c.Ctx(), c.Call, tenant)
	if err == nil && !finished {
		return c.Respond(http.StatusAccepted, doc)
	}
	return c.Result(doc, err)
}
