package queenctl_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestTenantIsSuspendedResumedAndErased(t *testing.T) {
	t.Parallel()
	c, id := ownBroker(t), uuid.NewString()
	user := newCtl(t, c.broker, id)
	user.PushTogether(t, "orders", "p", 3)
	user.run(t, "", "tenant", "list").exits(t, 3)
	c.run(t, "", "tenant", "suspend", "acme").exits(t, 1, "UUID")
	c.run(t, "", "tenant", "describe", "").exits(t, 1, "empty")
	c.run(t, "", "tenant", "list", "--state", "gone").exits(t, 1, "suspended")
	c.run(t, "", "tenant", "delete", id, "--yes").exits(t, 1, "suspend")

	require.Equal(t, "suspended", c.ok(t, "tenant", "suspend", strings.ToUpper(id), "-o", "json").object(t)["state"])
	require.Regexp(t, id+` +suspended +operator +1 `, c.ok(t, "tenant", "list", "--state", "suspended", "-o", "table").stdout)
	doctor := user.start(t, nil, "doctor")
	user.run(t, "", "status").exits(t, 2, "the tenant is suspended; trying again", "queenctl tenant list")
	require.Contains(t, doctor.wait(t).exits(t, 2).stdout, "Your tenant is suspended")
	c.ok(t, "tenant", "resume", id)
	user.ok(t, "status", "orders")

	c.ok(t, "tenant", "suspend", id)
	c.run(t, "", "tenant", "delete", id).exits(t, 1, "--yes")
	// The first response is that for a large tenant.
	var calls atomic.Int64
	slow := c.proxy(t, "DELETE /", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
		if calls.Add(1) > 1 {
			broker.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusAccepted)
		_, _ = fmt.Fprintf(w, `{"id":%q,"state":"erasing"}`, id)
	})
	c.ok(t, "tenant", "delete", id, "--yes", "--wait", "--server", slow)
	require.Subset(t, c.ok(t, "tenant", "describe", id).object(t), map[string]any{"state": "erased", "queues": 0.0})
}

func TestOperatorOfANewCell(t *testing.T) {
	t.Parallel()
	c := ownBroker(t)
	harness.StartMaintainer(t, c.broker.DB)
	c.PushTogether(t, "left-behind", "p", 1)
	newCtl(t, c.broker, uuid.NewString()).PushTogether(t, "orders", "p", 3)
	c.broker.DB.Exec(t, `SELECT queen.tenants_suspend_v1(array_agg(gen_random_uuid()) || $1::UUID, 'otherCell') FROM generate_series(1, 120)`, harness.DefaultTenant)
	c.ok(t, "tenant", "suspend", harness.DefaultTenant)

	c.awaitFindings(t, 0, "--max-lag 0s", "Nothing is wrong.", "lives in another cell", "Only the installation")
	require.Subset(t, c.ok(t, "status").object(t), map[string]any{"tenants": 1.0, "queues": 1.0})
	require.Len(t, c.ok(t, "tenant", "list", "-o", "ndjson").lines(), 122)
	require.Len(t, c.ok(t, "tenant", "list", "-o", "ndjson", "--offset", "99", "--limit", "3").lines(), 3)

	c.run(t, "", "tenant", "resume", harness.DefaultTenant).exits(t, 1, "--force")
	c.ok(t, "tenant", "resume", harness.DefaultTenant, "--force")
	c.ok(t, "status", "left-behind")
}

func TestATenantIsNamedByAFlagAVariableOrAContext(t *testing.T) {
	t.Parallel()
	c, one, two := ownBroker(t, harness.TenancyByHeader()...).with("QUEEN_TOKEN="), uuid.NewString(), uuid.NewString()
	for _, tenant := range []string{one, two} {
		c.broker.WithTenantHeader(tenant).PushTogether(t, "of-"+tenant, "p", 1)
	}
	sees := func(c *ctl, tenant string, args ...string) {
		t.Helper()
		require.Contains(t, c.run(t, "", append([]string{"queue", "list"}, args...)...).exits(t, 0).stdout, "of-"+tenant)
	}
	lacksTenant := func(args ...string) {
		t.Helper()
		c.run(t, "", append([]string{"queue", "list"}, args...)...).exits(t, 1, "--tenant", harness.DefaultTenant)
	}
	lacksTenant()
	sees(c, one, "--tenant", strings.ToUpper(one))
	c.ok(t, "tenant", "list", "--tenant", harness.DefaultTenant)
	c.run(t, "", "tenant", "list", "--tenant", one).exits(t, 3)

	c.ok(t, "config", "set-context", "prod", "--server", c.URL, "--tenant", one)
	sees(c, one)
	sees(c.with("QUEEN_TENANT="+two), two)
	sees(c.with("QUEEN_TENANT="+two), one, "--tenant", one)
	lacksTenant("--server", strings.Replace(c.URL, "127.0.0.1", "localhost", 1))
	c.ok(t, "config", "set-context", "prod", "--tenant", "")
	lacksTenant()
	c.ok(t, "login", "--token", "unchecked", "--no-keychain", "--tenant", two)
	sees(c, two)
}

func TestAnEmptyOrMalformedTenantIsRejected(t *testing.T) {
	t.Parallel()
	c := shared(t)
	const allowed = "give a UUID, such as the default tenant's, " + harness.DefaultTenant
	for _, tenant := range []string{"", "acme", uuid.Nil.String(), "urn:uuid:" + harness.DefaultTenant} {
		c.run(t, "", "status", "--tenant", tenant).exits(t, 1, allowed)
		c.run(t, c.token, "login", "--no-keychain", "--tenant", tenant).exits(t, 1, allowed)
		c.with("QUEEN_TENANT="+tenant).run(t, "", "status").exits(t, 1, allowed)
	}
	c.run(t, "", "config", "set-context", "prod", "--tenant", "acme").exits(t, 1, allowed)
}
