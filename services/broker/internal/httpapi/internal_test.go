package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNotifyIsForwarded(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.want("POST", "/internal/api/notify", `{"queue":"a/b"}`, http.StatusOK, `{"status":"ok"}`)
	b.want("POST", "/internal/api/notify", `{"queue":"q","partition":"p"}`, http.StatusOK, `{"status":"ok"}`)
	require.Equal(t, []string{"notify a/b/", "notify q/p"}, b.changed)
	for _, body := range []string{"", "{}", `{"queue":""}`, `{"partition":"p"}`, `{"queue":7}`} {
		res, response := b.call("POST", "/internal/api/notify", body)
		require.Equal(t, http.StatusBadRequest, res.StatusCode, body)
		require.Contains(t, response, `{"error":"`, body)
	}
	require.Len(t, b.changed, 2)
}

func TestMeshStats(t *testing.T) {
	t.Parallel()
	setup(t).want("GET", "/internal/api/shared-state/stats", "", http.StatusOK, `{"some":"stats"}`)
}
