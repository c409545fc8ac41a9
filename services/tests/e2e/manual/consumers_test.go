package manual

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
	"github.com/queenmq/queen/services/tests/internal/process"
)

// exchange is a request that a consumer must send, as describeRequest prints it, and its response.
type exchange struct {
	request  string
	status   int // 0 closes the connection instead
	response string
}

// A real broker cannot be made to fail at a chosen request, so this test scripts the responses.
func TestTutorialConsumersDropTheBatchAfterAnyFailure(t *testing.T) {
	t.Parallel()
	const accepted, skipped = `[{"success":true}]`, `{"id":99}`
	exchanges := []exchange{
		{"pop", 204, ""},
		{"pop", 200, batchOf(`{"id":1}`, `{}`, skipped)},
		{"ack lease/0 completed", 200, accepted},
		{"ack lease/1 failed with a reason", 200, accepted},
		{"pop", 200, batchOf(`{"id":2}`, skipped)},
		{"ack lease/0 completed", 200, `[{"success":false,"error":"invalid or expired lease"}]`},
		{"pop", 200, batchOf(`{"id":3}`, skipped)},
		{"ack lease/0 completed", 0, ""},
		{"pop", 503, `{"error":"database unavailable"}`},
		{"pop", 200, batchOf(`{"id":4}`)},
		{"ack lease/0 completed", 200, accepted},
	}
	for interpreter, script := range map[string]string{"node": "consumer.mjs", "python3": "consumer.py"} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			needPrograms(t, interpreter)
			url, finished := serveExchanges(t, exchanges)
			output := newTranscript(t)
			env := []string{"PATH=" + os.Getenv("PATH"), "QUEEN_SERVER=" + url}
			consumer, err := process.Start(script, interpreter, env, output.File, filepath.Join(root, scripts, script))
			require.NoError(t, err)
			defer consumer.Kill()

			harness.Eventually(t, stepTimeout, "the consumer has sent all requests", finished)
			// Nothing precedes the first order, because a 204 is not an error.
			require.Regexp(t, `(?s)^\w+ ann: order 1\n.*order 2\n.*expired lease.*order 3\n.*503.*order 4\n$`, output.text(t))
			require.NotContains(t, output.text(t), "order 99")
		})
	}
}

func batchOf(payloads ...string) string {
	var messages []string
	for i, payload := range payloads {
		messages = append(messages, fmt.Sprintf(`{"partition":"ann","leaseId":"lease","transactionId":"%d","data":%s}`, i, payload))
	}
	return `{"messages":[` + strings.Join(messages, ",") + `]}`
}

// serveExchanges starts a server that expects the exchanges in order, and lets the next request wait.
func serveExchanges(t *testing.T, exchanges []exchange) (url string, finished func() bool) {
	t.Helper()
	var received atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, i := describeRequest(r), int(received.Add(1))-1
		if i >= len(exchanges) {
			<-r.Context().Done()
			return
		}
		assert.Equal(t, exchanges[i].request, request, "request %d", i)
		if exchanges[i].status == 0 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(exchanges[i].status)
		_, _ = io.WriteString(w, exchanges[i].response)
	}))
	t.Cleanup(server.Close)
	return server.URL, func() bool { return int(received.Load()) > len(exchanges) }
}

func describeRequest(r *http.Request) string {
	route, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/api/v1/"), "/")
	var ack struct{ LeaseID, TransactionID, Status, Error string }
	if json.NewDecoder(r.Body).Decode(&ack) != nil {
		return route
	}
	if ack.Error != "" {
		ack.Status += " with a reason"
	}
	return fmt.Sprintf("%s %s/%s %s", route, ack.LeaseID, ack.TransactionID, ack.Status)
}
