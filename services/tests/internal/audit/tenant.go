package audit

import (
	"net/http"
	"testing"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Tenant is the tenant of a load.
type Tenant struct {
	ID string
	// Stays makes every failed request an error of the test.
	Stays bool
}

// StartTenant is Start for one tenant that reaches its cell through a proxy. It adds an encrypted
// queue, a schedule and a stream query. The services need a key and harness.TenancyByClaim.
func StartTenant(t *testing.T, cell *harness.Installation, proxy *harness.Client, tenant Tenant) *Load {
	t.Helper()
	l := newLoad(t, cell, tenant)
	name, value := proxy.WithToken(tenant.ID).Identity("/")
	l.connect(proxy.URL, http.Header{name: {value}})
	l.configure(queuePushes, client.QueueOptions{EncryptionEnabled: new(true)})
	l.start(l.startSchedule, l.startStream)
	return l
}

// MoveTo points the tenant's application, and the checks of Finish, at another cell.
func (l *Load) MoveTo(cell *harness.Installation) {
	l.inst.Store(cell)
	l.connectApplication(cell.DB)
}
