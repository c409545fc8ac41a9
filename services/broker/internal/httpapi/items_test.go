package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// repeated is n copies of an element, separated by commas.
func repeated(element string, n int) string { return element + strings.Repeat(","+element, n-1) }

func TestRequestThatCanNeverFitIsRejectedWithItsLimit(t *testing.T) {
	t.Parallel()
	// The limit is twice the budget and 96 MiB: 109,051,904 bytes. An item of manyItems
	// needs 1,024 + 3 x 26 bytes.
	const most = 98_958
	b := setup(t, func(c *parts) { c.MaxBodyBytes, c.MaxInflightBytes = 4<<20, 4<<20 })
	if longtest.Enabled() {
		require.Equal(t, http.StatusCreated, b.send(manyItems(most), false).status)
	}
	got := b.send(manyItems(most+1), false)
	require.Equal(t, http.StatusRequestEntityTooLarge, got.status)
	require.JSONEq(t, `{"error":"request is too large for this broker's memory: 98959 items in 2572945 bytes need 109052851 bytes `+
		`(1024 for each item and 3 times the body), and with QUEEN_MAX_INFLIGHT_BYTES=4194304 the limit for one request is 109051904; `+
		`send fewer items at a time"}`, got.body)

	many := repeated("{}", 110_000)
	for _, c := range []struct{ path, body string }{
		{"/api/v1/push", `{"note":"\"[\\","\u0069tems":[` + many + `]}`},
		{"/api/v1/ack/batch", `{"acknowledgments":[` + many + `]}`},
		{"/api/v1/transaction", `{"operations":[` + repeated("{}", 60_000) + `]}`},
		{"/api/v1/transaction", `{"operations":[{"type":"push","Items":[` + many + `]}]}`},
	} {
		res, text := b.call("POST", c.path, c.body)
		require.Equal(t, http.StatusRequestEntityTooLarge, res.StatusCode, "%.40s: %s", c.body, text)
	}
	b.requireBudgetsFree()
}

func TestBracesInPayloadsAreNotCountedAsItems(t *testing.T) {
	t.Parallel()
	b := setup(t)
	many := repeated("{}", 110_000)
	for _, payload := range []string{`[` + many + `]`, `{"items":[` + many + `]}`, `"\"}]}` + many + `"`, `["\\",` + many + `]`} {
		body := `{"items":[{"queue":"q","payload":` + payload + `}]}`
		require.Equal(t, http.StatusCreated, b.send(body, false).status, "%.20s", payload)
	}
}

func TestDefaultBudgetServesAnyNumberOfItems(t *testing.T) {
	t.Parallel()
	body := `{"items":[` + repeated("{}", 1_000_000) + `]}`
	for budget, want := range map[int64]int{256<<20 - 1: http.StatusRequestEntityTooLarge, 256 << 20: http.StatusBadRequest} {
		b := setup(t, func(c *parts) { c.MaxBodyBytes, c.MaxInflightBytes = 64<<20, budget })
		require.Equal(t, want, b.send(body, false).status, "400 comes from the parser")
	}
}

func TestSmallRequestsOvertakeLargeOnes(t *testing.T) {
	t.Parallel()
	b := setup(t, withBudget(1<<20, 1<<20, time.Minute))
	finish := b.holdPush(manyItems(4_000))
	second := make(chan int)
	go func() { second <- b.send(manyItems(4_000), false).status }()
	require.Eventually(t, func() bool {
		_, families := b.call("GET", "/metrics/prometheus", "")
		return strings.Contains(families, "\nqueen_http_waiting_body 1\n")
	}, 10*time.Second, 10*time.Millisecond)
	require.Equal(t, http.StatusCreated, b.send(manyItems(10), false).status)
	b.want("POST", "/api/v1/ack/batch", `{"acknowledgments":[]}`, http.StatusOK, "[]")
	finish()
	require.Equal(t, http.StatusCreated, <-second)
}
