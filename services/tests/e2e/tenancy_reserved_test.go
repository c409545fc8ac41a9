package e2e_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestNoCallerIsTheTenantOfDeletedQueues(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.TenancyByClaim()...)
	reserved := harness.Value[string](t, b.DB, `SELECT queen.deleted_tenant_v1()::text`)
	for _, tenant := range []string{reserved, strings.ToUpper(reserved)} {
		require.Equal(t, http.StatusForbidden, b.WithToken(tenant).Get(t, "/api/v1/resources/queues").Status)
	}
}
