// Package sweeper_test runs built sweepers beside built brokers. It checks that every timer becomes
// exactly one message, despite failures of processes, connections and the server.
//
// Faults are injected at known points: a proxy between a service and PostgreSQL holds back a
// statement or its response until the test has caused the failure.
package sweeper_test

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Main(m))
}

const (
	// timeout bounds every wait for a condition.
	timeout = 30 * time.Second
	// later is a delay in milliseconds that no test outlasts.
	later = 3_600_000
	// shortLease lets a test wait for an abandoned lease to expire.
	shortLease = "QUEEN_SWEEPER_LEASE_MS=1000"

	timersPath   = "/api/v1/timers"
	txPath       = "/api/v1/transaction"
	switchesPath = "/api/v1/system/kv-timers"
)

// These procedure names identify statements at the proxy.
const (
	claimCall = "log_timers_claim_v2"
	fireCall  = "log_timers_fire_v1"
	probeCall = "log_timers_due_v1"
	applyCall = "log_timers_apply_v1"
)

// object is a JSON object.
type object = map[string]any

// fixture is a broker with a private database, a queue, and the timers expected to arrive in that
// queue.
type fixture struct {
	*harness.Broker
	queue    string
	promises []promise
}

// promise is a timer that a broker has accepted.
type promise struct {
	id, partition string
	deliver       time.Time
}

func newFixture(b *harness.Broker) *fixture {
	return &fixture{Broker: b, queue: "q-" + cryptorand.Text()[:8]}
}

// own returns a fixture with a new broker and database.
func own(t *testing.T, env ...string) *fixture {
	t.Helper()
	return newFixture(harness.StartOne(t, env...))
}

// holdFire starts a sweeper behind a proxy, promises a backlog, and returns when the proxy holds the
// statement that fires it.
func (c *fixture) holdFire(t *testing.T, env ...string) (*harness.Sweeper, *harness.Proxy, *harness.Held) {
	t.Helper()
	proxy := harness.NewProxy(t, c.DB)
	s := harness.StartSweeper(t, c.DB, append(proxy.Env(), env...)...)
	held := proxy.HoldStatement(fireCall)
	c.promise(t, c.backlog(t, 60, 6)...)
	await(t, held.Caught, "the fire")
	return s, proxy, held
}

// schedule builds one schedule operation.
func schedule(queue, key, partition string, delayMs int) object {
	return object{
		"op": "schedule", "queue": queue, "timerKey": key, "partition": partition, "delayMs": delayMs, "txn": "txn-" + key,
		"payload": base64.StdEncoding.EncodeToString([]byte(`"` + key + `"`)),
	}
}

// operate sends operations on timers.
func (c *fixture) operate(ctx context.Context, ops ...object) (harness.Response, error) {
	body, err := json.Marshal(object{"operations": ops})
	if err != nil {
		return harness.Response{}, err
	}
	return c.Call(ctx, http.MethodPost, timersPath, body, "Content-Type", "application/json")
}

// promise schedules timers and records them as expected deliveries.
func (c *fixture) promise(t *testing.T, ops ...object) []object {
	t.Helper()
	var all []object
	for chunk := range slices.Chunk(ops, 250) {
		a, err := c.operate(t.Context(), chunk...)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, a.Status, a)
		var response struct {
			Results []object `json:"results"`
		}
		a.Into(t, &response)
		require.Len(t, response.Results, len(chunk))
		for i, r := range response.Results {
			require.Equal(t, "scheduled", r["status"], r)
			c.note(t, r, chunk[i]["partition"].(string))
		}
		all = append(all, response.Results...)
	}
	return all
}

func (c *fixture) note(t *testing.T, result object, partition string) {
	t.Helper()
	at, err := time.Parse(time.RFC3339Nano, result["deliverAt"].(string))
	require.NoError(t, err)
	c.promises = append(c.promises, promise{id: result["messageId"].(string), partition: partition, deliver: at})
}

// backlog builds n overdue timers in random order, spread over partitions.
func (c *fixture) backlog(t *testing.T, n, partitions int) []object {
	t.Helper()
	return c.late(evenKeys(t, c.DB, n), partitions)
}

// late builds overdue timers for the keys, due 10 ms apart and in random order.
func (c *fixture) late(keys []string, partitions int) []object {
	n := len(keys)
	ops := make([]object, n)
	for i, key := range keys {
		ops[i] = schedule(c.queue, key, fmt.Sprintf("part-%02d", i%partitions), -10*(n-i))
	}
	rand.Shuffle(n, func(i, j int) { ops[i], ops[j] = ops[j], ops[i] })
	return ops
}

// evenKeys returns n timer keys spread evenly over the shards. No shard exceeds its share of a
// claim, so one claim takes them all, up to its row limit.
func evenKeys(t *testing.T, db *harness.Database, n int) []string {
	t.Helper()
	return harness.Value[[]string](t, db, `SELECT array_agg(k.key ORDER BY random()) FROM (
		SELECT s.key FROM (
			SELECT 'k' || g AS key, row_number() OVER (PARTITION BY hashtextextended('k' || g, 0) & 63 ORDER BY g) AS place
			FROM generate_series(1, $1 * 8 + 1000) AS g) AS s
		ORDER BY s.place, s.key LIMIT $1) AS k`, n)
}

// pending counts the timers of the test's queue.
func (c *fixture) pending(t *testing.T) int {
	t.Helper()
	return harness.Value[int](t, c.DB, `SELECT count(*) FROM queen.log_timers WHERE queue LIKE $1 || '%'`, c.queue)
}

// claimed counts the timers that are under a live lease.
func (c *fixture) claimed(t *testing.T) int {
	t.Helper()
	return harness.Value[int](t, c.DB, `SELECT count(*) FROM queen.log_timers WHERE claim_token IS NOT NULL AND claimed_until > clock_timestamp()`)
}

// endLeases expires the leases of all claims.
func (c *fixture) endLeases(t *testing.T) {
	t.Helper()
	c.DB.Exec(t, `UPDATE queen.log_timers SET claimed_until = now() WHERE claim_token IS NOT NULL`)
}

// stored counts the messages ever written to the test's queue.
func (c *fixture) stored(t *testing.T) int {
	t.Helper()
	return harness.Value[int](t, c.DB, `SELECT COALESCE(sum(p.last_offset + 1), 0)::int FROM queen.log_partitions AS p
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name LIKE $1 || '%'`, c.queue)
}

// fired waits until no timer of the test's queue is left.
func (c *fixture) fired(t *testing.T) {
	t.Helper()
	harness.Eventually(t, timeout, "every timer is fired", func() bool { return c.pending(t) == 0 })
}

// messages reads all partitions of the test's queue from the start. A broker may return errors just
// after a server restart, in which case everything is read again.
func (c *fixture) messages(t *testing.T) map[string][]string {
	t.Helper()
	partitions := harness.Value[[]string](t, c.DB, `SELECT COALESCE(array_agg(p.name), '{}') FROM queen.log_partitions AS p
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`, c.queue)
	var out map[string][]string
	harness.Eventually(t, timeout, "the messages can be read", func() bool {
		group := "reader-" + cryptorand.Text()[:8]
		out = map[string][]string{}
		for _, partition := range partitions {
			ids, err := c.read(t.Context(), partition, group)
			if err != nil {
				return false
			}
			out[partition] = ids
		}
		return true
	})
	return out
}

// read returns the message ids of one partition. group must be new.
func (c *fixture) read(ctx context.Context, partition, group string) (ids []string, err error) {
	for {
		p, err := c.TryPop(ctx, harness.PopPartitionPath(c.queue, partition, "autoAck=true&batch=1000&subscriptionMode=all&consumerGroup="+group))
		if err != nil || len(p.Messages) == 0 {
			return ids, err
		}
		for _, m := range p.Messages {
			ids = append(ids, m.ID)
		}
	}
}

// requireOnce requires that no timer is left and that each became exactly one message,
// in its partition.
func (c *fixture) requireOnce(t *testing.T) {
	t.Helper()
	c.fired(t)
	var want, got []string
	for _, p := range c.promises {
		want = append(want, p.partition+" "+p.id)
	}
	for partition, ids := range c.messages(t) {
		for _, id := range ids {
			got = append(got, partition+" "+id)
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	require.Equal(t, want, got)
	require.Equal(t, len(want), c.stored(t), "no offset without a message")
}

// requireOrder requires that every partition received its messages in order of their due times, and
// those with equal times in the order in which they were promised.
func (c *fixture) requireOrder(t *testing.T) {
	t.Helper()
	place := map[string]int{}
	for i, p := range slices.SortedStableFunc(slices.Values(c.promises), func(a, b promise) int { return a.deliver.Compare(b.deliver) }) {
		place[p.id] = i
	}
	for partition, ids := range c.messages(t) {
		require.True(t, slices.IsSortedFunc(ids, func(a, b string) int { return place[a] - place[b] }), partition)
	}
}

// flip sets the operator switches for keys and timers.
func (c *fixture) flip(t *testing.T, body string) object {
	t.Helper()
	a := c.Post(t, switchesPath, body)
	require.Equal(t, http.StatusOK, a.Status, a)
	o := a.Object(t)
	require.Equal(t, true, o["mirrored"], a)
	return o
}

// metricOf reads one series, or returns 0 if it does not exist yet.
func metricOf(t *testing.T, s *harness.Sweeper, name string) float64 {
	t.Helper()
	a := s.Get(t, "/metrics/prometheus")
	found := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + ` (\S+)$`).FindSubmatch(a.Body)
	if found == nil {
		return 0
	}
	v, err := strconv.ParseFloat(string(found[1]), 64)
	require.NoError(t, err)
	return v
}

// await waits for a channel.
func await(t *testing.T, caught <-chan struct{}, what string) {
	t.Helper()
	select {
	case <-caught:
	case <-time.After(timeout):
		require.Fail(t, "not within "+timeout.String(), what)
	}
}

func timerPath(queue, key string) string {
	return timersPath + "/" + url.PathEscape(queue) + "/" + url.PathEscape(key)
}

func decode(a harness.Response, v any) error {
	if a.Status != http.StatusOK {
		return fmt.Errorf("returned %s", a)
	}
	return json.Unmarshal(a.Body, v)
}

func marshal(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	require.NoError(t, err)
	return string(text)
}
