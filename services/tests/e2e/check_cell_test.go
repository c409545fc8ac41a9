package e2e_test

import (
	"net/http"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestCheckAndFindingsWhileTheDefaultTenantIsSuspended(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, append(harness.TenancyByHeader(), "QUEEN_KV_REQUIRE_GRANT=false")...)
	harness.StartSweeper(t, b.DB)
	check := func(code int, want string, args ...string) {
		t.Helper()
		end := harness.Check(t, "", append(args, b.URL)...)
		require.Equal(t, code, end.Code, end)
		require.Regexp(t, want, end.Stdout+end.Stderr)
		require.NotContains(t, end.Stdout, "cleanup")
	}
	require.Equal(t, http.StatusOK, b.Post(t, "/api/v1/system/tenants/"+harness.DefaultTenant+"/suspend", "").Status)
	check(1, `FAILED +configure .*the tenant is suspended`)
	require.Equal(t, []string{"suspended"}, freshFindings(t, b.Client, "").kinds("tenants"))

	b.DB.Exec(t, `UPDATE queen.suspended_tenants SET cause = 'otherCell'`)
	check(0, `(?s)skipped +push .*lives in another cell.*ok +findings .*no message was sent`)
	check(0, `all 8 steps passed`, "--tenant", uuid.NewString())
	check(2, `invalid UUID`, "--tenant", "acme")

	b.DB.Exec(t, `SELECT queen.tenants_suspend_v1(ARRAY[gen_random_uuid()], cause) FROM unnest('{split,operator}'::TEXT[]) AS cause`)
	require.Contains(t, freshFindings(t, b.Client, "").Passed, "tenants")
	b.DB.Exec(t, `UPDATE queen.suspended_tenants SET suspended_at = now() - INTERVAL '2 hours'`)
	require.Equal(t, []string{"unfinished-split", "suspending"}, freshFindings(t, b.Client, "").kinds("tenants"))
	check(1, `FAILED +findings .*An unfinished split has kept 1 tenant suspended`)
}

func TestCheckFailsIfTheBrokerIgnoresItsTenant(t *testing.T) {
	t.Parallel()
	end := harness.Check(t, "", harness.Shared(t).URL, "--tenant", uuid.NewString())
	require.Equal(t, 1, end.Code, end)
	require.Regexp(t, `FAILED +health `, end.Stdout)
}
