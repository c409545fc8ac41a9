package auth

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/store"
)

// HeaderTenant is the header that names the tenant of a request, in net/http's spelling.
const HeaderTenant = "X-Queen-Tenant"

const defaultTenantHint = "the default tenant is 00000000-0000-0000-0000-000000000001"

// deletedTenant is queen.deleted_tenant_v1, which owns the deleted queues of all tenants.
const deletedTenant = "de1e7ed0-7c3b-4f69-a1d4-52e08b96c7f3"

// ParseTenant reads a UUID in its canonical form, in either letter case. The nil UUID is no
// tenant, because it is what a forgotten argument looks like.
func ParseTenant(text string) (uuid.UUID, bool) {
	id, err := uuid.Parse(text)
	return id, err == nil && len(text) == len("00000000-0000-0000-0000-000000000000") && id != uuid.Nil && !strings.EqualFold(text, deletedTenant)
}

// tenantOf returns the tenant that a token names.
func (c Config) tenantOf(all claims) (uuid.UUID, error) {
	claim := cmp.Or(c.TenantClaim, defaultTenantClaim)
	value, _ := all.find(claim)
	if list, ok := value.([]any); ok && len(list) == 1 && c.TenantFromName {
		value = list[0] // Keycloak sends a user's organization in an array
	}
	text, _ := value.(string)
	switch {
	case !c.Tenancy() && !strings.EqualFold(text, store.DefaultTenant().String()):
		return uuid.Nil, forbid("the token names a tenant, and the broker has no tenants; set JWT_TENANT_CLAIM=tenant there")
	case !c.TenantFromName:
		if tenant, ok := ParseTenant(text); ok {
			return tenant, nil
		}
		return uuid.Nil, forbid(fmt.Sprintf("the token must have the UUID of a tenant in its claim %q", claim))
	case strings.TrimSpace(text) == "":
		return uuid.Nil, forbid(fmt.Sprintf("the token must have the name of one tenant, as a string, in its claim %q", c.TenantClaim))
	case text == c.DefaultTenantName:
		return store.DefaultTenant(), nil
	}
	// Stored data depends on this formula. It also applies to a name in the form of a UUID, or anyone
	// who may name an organization could choose another's tenant.
	return uuid.NewSHA1(store.DefaultTenant(), []byte(text)), nil
}

// WithTenant applies the tenant header of a request to its caller. Unless the header selects the tenant, it may only
// repeat the caller's own.
func (a *Authenticator) WithTenant(caller *entry.Caller, r *http.Request) (*entry.Caller, error) {
	values := r.Header[HeaderTenant]
	selects := a.cfg.TenantHeader && a.cfg.TenantClaim == "" && !caller.TenantInToken
	if len(values) == 0 {
		// A proxy that fails to set the header must not make its clients operators. Loopback is no exception,
		// because nothing tells a proxy on this machine from an operator's tool.
		if selects {
			return nil, &Error{
				Kind: Malformed, Text: "missing x-queen-tenant header", Code: "tenant_header_missing",
				Detail: "with QUEEN_TENANCY_HEADER, every request needs it; " + defaultTenantHint,
			}
		}
		return caller, nil
	}
	tenant, ok := ParseTenant(strings.TrimSpace(values[0]))
	switch {
	case !ok, len(values) > 1: // a proxy may have appended its header to one from the client
		return nil, &Error{Kind: Malformed, Text: "invalid x-queen-tenant header (must be a UUID)", Detail: defaultTenantHint}
	case tenant == caller.Tenant:
		return caller, nil
	case !a.cfg.Tenancy():
		return nil, &Error{
			Kind: Malformed, Text: "x-queen-tenant names a tenant, and the broker has no tenants",
			Detail: "set JWT_TENANT_CLAIM or QUEEN_TENANCY_HEADER there, or send no other than the default one; " + defaultTenantHint,
		}
	case !selects:
		return nil, forbid("the header x-queen-tenant names another tenant than the token")
	}
	scoped := *caller
	scoped.Tenant = tenant
	return &scoped, nil
}
