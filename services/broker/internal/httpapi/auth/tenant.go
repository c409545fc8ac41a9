package auth

import (
	"net/http"
	"strings"

	"github.com/google/uuid"
)

// HeaderTenant is the header that names the tenant of a request, in net/http's spelling.
const HeaderTenant = "X-Queen-Tenant"

// ParseTenant reads a UUID in its canonical form, in either letter case. The nil UUID is no
// tenant, because it is what a forgotten argument looks like.
func ParseTenant(text string) (uuid.UUID, bool) {
	id, err := uuid.Parse(text)
	return id, err == nil && len(text) == len("00000000-0000-0000-0000-000000000000") && id != uuid.Nil
}

// WithTenant applies the tenant header of a request to its caller. If the tenant comes from a
// claim, the header may only repeat it. Without tenancy the header is not read.
func (a *Authenticator) WithTenant(caller *Caller, header http.Header) (*Caller, error) {
	values := header[HeaderTenant]
	if !a.cfg.Tenancy() || len(values) == 0 || len(values) == 1 && strings.TrimSpace(values[0]) == "" {
		return caller, nil
	}
	tenant, ok := ParseTenant(strings.TrimSpace(values[0]))
	switch {
	case !ok, len(values) > 1: // a proxy may have appended its header to one from the client
		return nil, &Error{Kind: Malformed, Text: "invalid x-queen-tenant header (must be a UUID)"}
	case tenant == caller.Tenant:
		return caller, nil
	case a.cfg.TenantClaim != "":
		return nil, Forbid("the header x-queen-tenant names another tenant than the token")
	}
	scoped := *caller
	scoped.Tenant = tenant
	return &scoped, nil
}
