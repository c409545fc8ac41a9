package e2e_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestCommitOnDeliveryIsAutoAck(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"namespace":"`+q+`"}`)
	routes := []string{harness.PopPath(q, "batch=1"), harness.PopPartitionPath(q, "p", "batch=1"), "/api/v1/pop?batch=1&namespace=" + q}
	queries := []string{"commitOnDelivery=true", "commit_on_delivery=1", "commitOnDelivery=yes&autoAck=true"}
	b.PushTogether(t, q, "p", len(routes)*len(queries)+1)
	next := 0
	for _, route := range routes {
		for _, query := range queries {
			a := b.Get(t, route+"&wait=true&timeout=20000&"+query)
			require.Equal(t, http.StatusOK, a.Status, a)
			require.Empty(t, a.Header.Get("Queen-Warning"))
			require.Empty(t, a.Object(t)["leaseId"])
			require.EqualValues(t, next, b.DB.Committed(t, q, "p", harness.QueueMode))
			next++
		}
	}
	for _, route := range append(routes, "/api/v1/ephemeral/pop?queue="+q) {
		for query, want := range map[string]string{
			"commitOnDelivery=true&autoAck=false": "autoAck=false contradicts commitOnDelivery=true",
			"commitOnDelivery=false&autoAck=true": "autoAck=true contradicts commitOnDelivery=false",
			"commitOnDelivery=maybe":              `commitOnDelivery="maybe": true or false is allowed`,
		} {
			a := b.Get(t, route+"&"+query)
			require.Equal(t, http.StatusBadRequest, a.Status, a)
			require.Contains(t, a.Object(t)["error"], want)
		}
	}
	require.NotEmpty(t, b.Pop(t, q, "wait=true&timeout=20000&commitOnDelivery=false").LeaseID)
}
