package queenctl_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAQueueOutsideTheTokensListIsForbiddenAndNotUnknown(t *testing.T) {
	t.Parallel()
	admin := ownBroker(t, harness.TenancyByClaim()...)
	admin.PushEach(t, "secret", "p", 1)
	limitedTo := func(queues ...string) orders {
		_, header := admin.WithQueues(harness.DefaultTenant, queues...).Identity("/api/v1/push")
		return orders{admin.with("QUEEN_TOKEN=" + strings.TrimPrefix(header, "Bearer ")), t}
	}
	o := limitedTo("billing.*")
	for _, line := range []string{
		"tail secret", "tail secret -f", "tail secret --cg g", "tail secret --no-group", "pop secret", "messages list --queue secret",
		"messages search --queue secret --contains x", "cg list --queue secret", "webhook list secret", "wait secret --cg g", "limits get secret --cg g",
	} {
		require.NotContains(t, o.sh(line, 3, `it may use ["billing.*"]`).stderr, "not exist", line)
	}
	o.sh("tail billing.new", 1, "does not exist")
	require.Contains(t, o.run(t, "", "doctor").stdout, "only the token's queues: billing.*")
	require.Contains(t, limitedTo().sh("doctor", 3).stdout, "list of queues is empty")
}
