package httpapi

import (
	"net/http"
	"strings"

	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
)

// Access is the class of roles that may use a route when requests are authenticated. The classes
// are not ordered: a write-only role cannot read, and a read-only role cannot write.
type Access int

// The access classes. The zero value admits no role.
const (
	_ Access = iota
	Public
	ReadOnly
	WriteOnly
	ReadWrite
	Admin
)

// String returns the name of the class as openapi.yaml spells it.
func (a Access) String() string {
	return [...]string{"none", "public", "read-only", "write-only", "read-write", "admin"}[a]
}

// roles returns the roles that the class admits. A public route examines no token.
func (a Access) roles() auth.Roles {
	switch a {
	case ReadOnly:
		return auth.Admin | auth.ReadWrite | auth.ReadOnly
	case WriteOnly:
		return auth.Admin | auth.ReadWrite | auth.WriteOnly
	case ReadWrite:
		return auth.Admin | auth.ReadWrite
	case Admin:
		return auth.Admin
	}
	return 0
}

// Route is one method of one path, in the notation of the router.
type Route struct {
	Method, Path string
	Access       Access
}

// installationWide reports whether a route shows or changes the state of all tenants together.
func (r Route) installationWide() bool {
	switch r.Path {
	case "/status", "/metrics", "/metrics/prometheus", "/api/v1/status", "/api/v1/status/buffers", "/api/v1/stats/refresh",
		"/api/v1/analytics/system-metrics", "/api/v1/analytics/worker-metrics", "/api/v1/analytics/postgres-stats":
		return true
	case "/internal/api/notify":
		return false
	}
	return strings.HasPrefix(r.Path, "/api/v1/system/") || strings.HasPrefix(r.Path, "/internal/")
}

// audited reports whether every call of a route is logged with its caller. That holds for all admin
// routes and deletions, and for any other change that is not part of the traffic of applications.
func (r Route) audited() bool {
	switch {
	case r.Access == Admin, r.Method == http.MethodDelete:
		return true
	case r.Access != ReadWrite && r.Access != WriteOnly, r.Method == http.MethodGet:
		return false
	}
	switch r.Path {
	case ackPath, ackBatchPath, "/api/v1/lease/:leaseId/extend", "/api/v1/transaction", "/api/v1/kv", "/api/v1/kv/:ns/*", "/api/v1/traces",
		cyclePath, ephemeralAckPath, pushPath, ephemeralPushPath, "/api/v1/timers":
		return false
	}
	return true
}
