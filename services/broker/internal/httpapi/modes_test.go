package httpapi_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/wire"
)

var modePaths = []string{"/api/v1/system/maintenance", "/api/v1/system/maintenance/pop"}

func TestChangesOfModesAreAnnounced(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, path := range modePaths {
		b.members("POST", path, `{"enabled":true}`, http.StatusOK)
		b.members("POST", path, `{"enabled":false}`, http.StatusOK)
	}
	require.Equal(t, []string{"flags", "flags", "flags", "flags"}, b.changed)
}

func TestModeNeedsABoolean(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, path := range modePaths {
		for _, body := range []string{`{}`, `{"enabled":null}`, `{"enabled":1}`, `{"enabled":"on"}`, `{"enabled":[true]}`, `{"enabled":{}}`} {
			b.want("POST", path, body, http.StatusBadRequest, `{"error":"enabled (boolean) is required"}`)
		}
		for _, body := range []string{``, `[]`, `true`, `{"enabled":true`, `{"enabled":true,"enabled":false}`, `{"enabled":true}}`} {
			res, response := b.call("POST", path, body)
			require.Equal(t, http.StatusBadRequest, res.StatusCode, body)
			require.True(t, strings.HasPrefix(response, `{"error":"`), response)
		}
	}
	require.False(t, b.modes.PushMaintenance())
	require.False(t, b.modes.PopMaintenance())
	require.Empty(t, b.changed)
}

func TestPushMaintenanceFailsPushes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.push = func(_ context.Context, items []wire.PushItem) ([]wire.PushResult, error) {
		return []wire.PushResult{{TransactionID: "t", QueueName: items[0].Queue, Status: wire.StatusFailed, Error: "held"}}, produce.ErrMaintenance
	}
	b.want("POST", "/api/v1/push", `{"items":[{"queue":"q","payload":1}]}`, http.StatusInternalServerError,
		`[{"index":0,"message_id":"00000000-0000-0000-0000-000000000000","transaction_id":"t","queueName":"q","status":"failed","error":"held"}]`)
	_, counters := b.call("GET", "/metrics", "")
	require.Contains(t, counters, `"messages":{"total":0}`)
	require.NotContains(t, b.log.String(), "level=ERROR", "nothing is broken")
}

func TestIdentityWithoutAuthentication(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.want("GET", "/auth/me", "", http.StatusOK, `{"authenticated":false,"subject":null,"roles":["admin"],`+
		`"tenant":"00000000-0000-0000-0000-000000000001","expiresAt":null,"readsInstallation":true,"is_operator":true}`)
	b.want("POST", "/auth/logout", "", http.StatusOK, `{"success":true}`)
	res, body := b.call("GET", "/auth/login?next=%2Fqueues", "")
	require.Equal(t, http.StatusOK, res.StatusCode)
	require.Equal(t, "text/html; charset=UTF-8", res.Header.Get("Content-Type"))
	require.Contains(t, body, "proxy")
	require.NotContains(t, body, "queues", "nothing of the request is repeated")
}
