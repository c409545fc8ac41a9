package compat_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// settings makes periodic work frequent, so that a test need not wait for it.
var settings = []string{"QUEEN_LOG_JSON=true", "METRICS_FLUSH_MS=1000"}

// stack is one process of each service, all of one version.
type stack struct {
	broker     *harness.Broker
	maintainer *harness.Maintainer
	sweeper    *harness.Sweeper
}

// start runs a stack until the test ends. mesh holds the mesh settings of the broker and
// of the sweeper.
func (v version) start(t *testing.T, db *harness.Database, mesh [][]string) *stack {
	t.Helper()
	s := &stack{broker: v.StartBroker(t, db, slices.Concat(settings, mesh[0])...)}
	s.startWorkers(t, v, mesh[1])
	return s
}

func (s *stack) startWorkers(t *testing.T, v version, mesh []string) {
	t.Helper()
	s.maintainer = v.StartMaintainer(t, s.broker.DB, slices.Concat(settings, []string{"RETENTION_INTERVAL=250", "STATS_INTERVAL_MS=1000"})...)
	s.sweeper = v.StartSweeper(t, s.broker.DB, slices.Concat(settings, mesh)...)
}

func (s *stack) stopWorkers(t *testing.T) {
	t.Helper()
	s.maintainer.Terminate(t)
	s.sweeper.Terminate(t)
}

// logs returns the output of each service.
func (s *stack) logs() map[string]string {
	return map[string]string{"broker": s.broker.Log(), "maintainer": s.maintainer.Log(), "sweeper": s.sweeper.Log()}
}

// brokersSideBySide returns a released broker that has run through the upgrade, and a new one.
func brokersSideBySide(t *testing.T, released version, env ...string) (old, b *harness.Broker) {
	t.Helper()
	db := harness.NewDatabaseFor(t, false)
	released.Migrate(t, db, true)
	old = released.StartBroker(t, db, env...)
	current.Migrate(t, db, false)
	return old, current.StartBroker(t, db, env...)
}

// post requires a 2xx response and returns its body.
func post(t *testing.T, b *harness.Broker, path, body string) object {
	t.Helper()
	response := b.Post(t, path, body)
	require.Contains(t, []int{http.StatusOK, http.StatusCreated}, response.Status, "POST %s: %s", path, response)
	return response.Object(t)
}

// get requires a 200 and returns its body.
func get(t *testing.T, b *harness.Broker, path string) object {
	t.Helper()
	response := b.Get(t, path)
	require.Equal(t, http.StatusOK, response.Status, "GET %s: %s", path, response)
	return response.Object(t)
}

// apply sends one operation on keys or timers and returns its result.
func apply(t *testing.T, b *harness.Broker, path, operation string) object {
	t.Helper()
	results := asList(post(t, b, path, `{"operations":[`+operation+`]}`)["results"])
	require.Len(t, results, 1)
	return asObject(results[0])
}

// timer is the operation that schedules a timer. Its key is also its transaction id.
func timer(queue, key string, delayMs int, payload string) string {
	return fmt.Sprintf(`{"op":"schedule","queue":%q,"timerKey":%q,"txn":%q,"delayMs":%d,"payload":%q}`,
		queue, key, key, delayMs, base64.StdEncoding.EncodeToString([]byte(payload)))
}

// items makes one item for each JSON text, with the transaction ids prefix-0, prefix-1 and so on.
func items(queue, partition, prefix string, payloads ...string) []harness.Item {
	out := make([]harness.Item, len(payloads))
	for i, payload := range payloads {
		out[i] = harness.Item{Queue: queue, Partition: partition, TransactionID: fmt.Sprintf("%s-%d", prefix, i), Payload: json.RawMessage(payload)}
	}
	return out
}

// pop repeats a pop of a queue until it delivers: a broker learns of another's writes with
// a delay. A new group starts at the first message.
func pop(t *testing.T, b *harness.Broker, queue, query string) harness.Popped {
	t.Helper()
	var popped harness.Popped
	harness.Eventually(t, timeout, "a message of "+queue, func() bool {
		var err error
		popped, err = b.TryPop(t.Context(), harness.PopPath(queue, "subscriptionMode=all&"+query))
		require.NoError(t, err)
		return len(popped.Messages) > 0
	})
	return popped
}

// awaitCaught waits until a proxy holds a statement back.
func awaitCaught(t *testing.T, held *harness.Held) {
	t.Helper()
	select {
	case <-held.Caught:
	case <-time.After(timeout):
		require.Fail(t, "the statement was not sent")
	}
}

// payload returns the JSON text of an item built by items.
func payload(item harness.Item) string { return fmt.Sprintf("%s", item.Payload) }
