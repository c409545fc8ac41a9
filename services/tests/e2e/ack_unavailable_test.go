package e2e_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAckReturns503WhenTheDatabaseFails(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	b.PushTogether(t, q, "p", 2)
	p := b.Pop(t, q, "batch=2")
	sabotage(t, b.DB, "log_consumers", "XX000", 1<<30) // not retried, unlike a full disk
	for path, request := range map[string]any{
		"/api/v1/ack":       p.Messages[0].Ack("failed"),
		"/api/v1/ack/batch": map[string]any{"acknowledgments": p.Acks("completed")},
	} {
		body, err := json.Marshal(request)
		require.NoError(t, err)
		a := b.Post(t, path, string(body))
		require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
		require.NotEmpty(t, a.Header.Get("Retry-After"))
		require.Equal(t, map[string]any{
			"index": 0.0, "transactionId": p.Messages[0].TransactionID, "success": false, "error": "sabotaged", "code": "unavailable",
			"leaseReleased": false, "dlq": false, "noop": false, "detail": "the database reports an internal error",
		}, a.Objects(t)[0])
	}
	b.DB.Exec(t, `DROP TRIGGER sabotage ON queen.log_consumers`)
	require.True(t, b.AckOK(t, "", p.Acks("completed")...)[0].LeaseReleased)
}
