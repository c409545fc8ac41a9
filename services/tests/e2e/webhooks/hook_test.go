package webhooks_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	quickRetries = `"retryDelay":10,"retryBackoff":1,"retryLimit":1000`
	// noRetry halts a partition at its first failure, and lets no request time out.
	noRetry = `"retryLimit":0,"timeoutMs":900000`

	// takesEffect is longer than a broker needs to notice a change or a message. Tests watch this long
	// for a request that must not come.
	takesEffect = 1500 * time.Millisecond
)

// hookStatus is what a read shows of a webhook's deliveries.
type hookStatus struct {
	State, Broker, LastSuccessAt string
	InFlight, HaltedPartitions   int
	Throttled                    bool
	LastError                    *hookError
	RecentErrors                 []hookError
}

type hookError struct {
	Error, Partition, Response string
	Status, Offset, Attempt    int
}

func (h *hook) status(t *testing.T) (s hookStatus) {
	t.Helper()
	requireOK(t, h.client.Get(t, h.path)).Into(t, &s)
	return s
}

func (h *hook) awaitStatus(t *testing.T, what string, done func(hookStatus) bool) (s hookStatus) {
	t.Helper()
	harness.Eventually(t, timeout, what, func() bool {
		s = h.status(t)
		return done(s)
	})
	return s
}

func (h *hook) awaitState(t *testing.T, state string) hookStatus {
	t.Helper()
	return h.awaitStatus(t, "the webhook is "+state, func(s hookStatus) bool { return s.State == state })
}

func (h *hook) awaitHalt(t *testing.T) hookStatus {
	t.Helper()
	return h.awaitStatus(t, "a partition halts", func(s hookStatus) bool { return s.HaltedPartitions == 1 && s.LastError != nil })
}

func (h *hook) awaitOpen(t *testing.T, n int) {
	t.Helper()
	harness.Eventually(t, timeout, fmt.Sprint(n, " requests are open"), func() bool { return h.Open() == n })
}

// awaitCommitted waits until the group has completed a partition up to an offset.
func (h *hook) awaitCommitted(t *testing.T, db *harness.Database, partition string, offset int) {
	t.Helper()
	harness.Eventually(t, timeout, fmt.Sprintf("%s is completed up to %d", partition, offset), func() bool {
		c := db.Cursor(t, h.queue, partition, group)
		return c != nil && c.Committed == int64(offset)
	})
}

// requireOnly waits for n requests, and requires that no more follow.
func (h *hook) requireOnly(t *testing.T, n int) {
	t.Helper()
	h.Await(t, n)
	time.Sleep(takesEffect)
	require.Len(t, h.attempts(), n)
}

// fill pushes the numbers below each to the partitions p0, p1 and so on.
func (h *hook) fill(t *testing.T, partitions, each int) {
	t.Helper()
	var items []harness.Item
	for i := range partitions * each {
		items = append(items, harness.Item{Queue: h.queue, Partition: fmt.Sprint("p", i/each), Payload: i % each})
	}
	h.client.ForLoad().PushQueued(t, items...)
}

func (h *hook) groupPath() string {
	return "/api/v1/consumer-groups/" + group + "/queues/" + url.PathEscape(h.queue)
}

// operate posts to a route of the group, such as pause.
func (h *hook) operate(t *testing.T, action, body string) {
	t.Helper()
	requireOK(t, h.client.Post(t, h.groupPath()+"/"+action, body))
}

// attempts describes each request as offset/attempt.
func (h *hook) attempts() (out []string) {
	for _, d := range h.Deliveries() {
		out = append(out, fmt.Sprintf("%d/%d", d.Offset, d.Attempt))
	}
	return out
}

// requireAttempts waits for the requests that want describes.
func (h *hook) requireAttempts(t *testing.T, want ...string) {
	t.Helper()
	h.Await(t, len(want))
	require.Equal(t, want, h.attempts())
}

// signature signs a request without the library that the broker uses.
func signature(t *testing.T, secret string, d harness.Delivery) string {
	t.Helper()
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
	require.NoError(t, err)
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(d.Header.Get("Webhook-Id") + "." + d.Header.Get("Webhook-Timestamp") + "." + d.Body))
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

func (h *hook) requireSigned(t *testing.T, d harness.Delivery) {
	t.Helper()
	require.Equal(t, signature(t, h.secret, d), d.Header.Get("Webhook-Signature"))
}

func requireOK(t *testing.T, res harness.Response) harness.Response {
	t.Helper()
	require.Equal(t, http.StatusOK, res.Status, res)
	return res
}

func always(reply harness.Reply) func(harness.Delivery) harness.Reply {
	return func(harness.Delivery) harness.Reply { return reply }
}

// inTurn gives the replies to the first requests, and a 200 to the others.
func inTurn(replies ...harness.Reply) func(harness.Delivery) harness.Reply {
	return func(d harness.Delivery) harness.Reply {
		if d.Index < len(replies) {
			return replies[d.Index]
		}
		return harness.Reply{}
	}
}

// failOffset gives a 500 to every request for one offset of p0.
func failOffset(offset int) func(harness.Delivery) harness.Reply {
	return func(d harness.Delivery) harness.Reply {
		if d.Partition == "p0" && d.Offset == offset {
			return harness.Reply{Status: 500}
		}
		return harness.Reply{}
	}
}

func retryAfter(status int, value string) harness.Reply {
	return harness.Reply{Status: status, Header: http.Header{"Retry-After": {value}}}
}
