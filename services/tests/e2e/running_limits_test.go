package e2e_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// hold pops until nothing is left, and acknowledges nothing.
func (o operator) hold(path string) (held []harness.Message) {
	o.t.Helper()
	for {
		got, err := o.b.TryPop(o.t.Context(), path)
		require.NoError(o.t, err)
		if len(got.Messages) == 0 {
			return held
		}
		require.Equal(o.t, true, got.Object(o.t)["rateLimited"])
		held = append(held, got.Messages...)
	}
}

func byShare(messages []harness.Message) map[string]int {
	counts := map[string]int{}
	for _, m := range messages {
		share, _, _ := strings.Cut(m.Partition, "/")
		counts[share]++
	}
	return counts
}

func TestEveryKindOfPopKeepsToTheLimitsOnRunningMessages(t *testing.T) {
	t.Parallel()
	for kind, path := range map[string]func(o operator) string{
		"queue":     func(o operator) string { return harness.PopPath(o.queue, o.query("batch=50&partitions=20")) },
		"singly":    func(o operator) string { return harness.PopPath(o.queue, o.query("batch=1")) },
		"autopilot": func(o operator) string { return harness.PopPath(o.queue, o.query("autopilot=true")) },
		"labels":    func(o operator) string { return "/api/v1/pop?" + o.query("batch=50&partitions=20&task="+o.queue) },
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			o.b.Configure(t, o.queue, fmt.Sprintf(`{"fairnessSeparator":"/","task":%q}`, o.queue))
			o.limit(`{"shareMaxRunning":2}`)
			o.pushUnordered("a/jobs", 0, 20)
			for i := range 5 {
				o.b.PushTogether(t, o.queue, fmt.Sprint("b/", i), 3)
			}
			o.pushUnordered("c/jobs", 0, 1)
			o.b.PushTogether(t, o.queue, "c/orders", 5)
			o.b.PushTogether(t, o.queue, "c/more", 5)
			held := o.hold(path(o))
			require.Equal(t, map[string]int{"a": 2, "b": 2, "c": 2}, byShare(held))
			for _, m := range held {
				o.ackAs("completed", m)
				next := o.next()
				require.Equal(t, byShare([]harness.Message{m}), byShare([]harness.Message{next}))
				o.requireNothing()
			}

			o.limit(`{"maxRunning":8}`)
			require.Len(t, o.hold(path(o)), 2, "the six leases from before count")
			group := getObject(t, o.b, "/api/v1/resources/consumer-groups?queue="+o.queue)["groups"].([]any)[0]
			require.Subset(t, group, object{"running": 8.0})
		})
	}
}

func TestAPlaceIsFreedByAFailureAnExpiryAndAnAckInSQL(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{`{"maxRunning":1}`, `{"shareMaxRunning":1}`} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{"retryDelay":3600000}`)
			o.limit(limit)
			o.pushUnordered("", 0, 5)
			o.ackAs("failed", o.next())
			m := o.next()
			o.requireNothing()
			o.b.DB.Exec(t, `SELECT queen.ack(partition_id => $1, consumer_group => $2, lease_id => $3, "offset" => $4)`, m.PartitionID, o.group, m.LeaseID, m.Offset)
			require.Len(t, o.b.Pop(t, o.queue, o.query("leaseSeconds=1&wait=true&timeout=20000")).Messages, 1)
			o.next()
			o.requireNothing()
		})
	}
}

func TestAShareHasARateOverAllItsPartitions(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]map[string]int{`{"fairnessSeparator":"/"}`: {"a": 3, "b": 3}, `{}`: {"a": 6, "b": 3}} {
		o := newOperator(t, options)
		o.pushUnordered("a/1", 0, 10)
		o.b.PushTogether(t, o.queue, "a/1", 10)
		o.b.PushTogether(t, o.queue, "a/2", 10)
		o.pushUnordered("b/1", 0, 10)
		o.limit(`{"shareRatePerSecond":` + daily + `,"shareBurst":3}`)
		got := map[string]int{}
		for partition, n := range o.take(harness.PopPath(o.queue, o.query("batch=2&partitions=2"))) {
			got[partition[:1]] += n
		}
		require.Equal(t, want, got, options)
		o.b.Delete(t, o.path("", "limits"))
		o.next()
	}
}

func TestSharesAtTheirLimitCauseNoClaims(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	harness.Migrate(t, db)
	proxy := harness.NewProxy(t, db)
	b := harness.StartOn(t, db, proxy.Env()...)
	o := operator{t, b, "q", "g"}
	b.Configure(t, "q", `{"fairnessSeparator":"/"}`)
	o.limit(`{"shareRatePerSecond":` + daily + `,"shareBurst":1}`)
	var items []harness.Item
	for i := range 2000 {
		items = append(items, unorderedItems("q", fmt.Sprint(i%20, "/", i), 0, 2)...)
	}
	b.PushQueued(t, items...)
	o.ackAs("completed", o.popUpTo(20)...)
	b.Pop(t, "q", o.query("wait=true&timeout=1000")).RequireEmpty(t)
	before := proxy.Count("log_pop_list")
	b.Pop(t, "q", o.query("wait=true&timeout=2000")).RequireEmpty(t)
	require.Less(t, proxy.Count("log_pop_list")-before, 25, "a rescan may add one for each share, but none for each partition")
	o.pushUnordered("new/1", 0, 1)
	require.Equal(t, "new/1", o.next().Partition)
}

func TestMaxRunningHoldsOverBrokersAndAWebhook(t *testing.T) {
	t.Parallel()
	const limit, messages = 4, 300
	b := harness.Start(t, harness.AllowReceivers)
	o := operator{t, b, "q", "g"}
	o.limit(fmt.Sprintf(`{"maxRunning":%d}`, limit))
	var mu sync.Mutex
	var running, peak int
	seen := map[string]int{}
	ctx, done := context.WithTimeout(t.Context(), time.Minute)
	defer done()
	filled, fill := context.WithCancel(ctx)
	defer fill()
	handle := func(payload string) {
		mu.Lock()
		running++
		if peak = max(peak, running); peak >= limit {
			fill()
		}
		mu.Unlock()
		<-filled.Done() // all places must be usable at once
		time.Sleep(5 * time.Millisecond)
		mu.Lock()
		defer mu.Unlock()
		running--
		if seen[payload]++; len(seen) == messages {
			done()
		}
	}
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		handle(string(body))
	}))
	defer receiver.Close()
	b.PutWebhook(t, "q", "g", receiver.URL, "")
	var workers sync.WaitGroup
	for _, broker := range []*harness.Broker{b, b.Sibling(t), b.Sibling(t)} {
		for range 3 {
			workers.Go(func() {
				for ctx.Err() == nil {
					got, _ := broker.TryPop(ctx, harness.PopPath("q", o.query("batch=1&wait=true&timeout=5000")))
					for _, m := range got.Messages {
						handle(string(m.Data))
						_, err := broker.TryAck(t.Context(), "g", m.Ack("completed"))
						assert.NoError(t, err)
					}
				}
			})
		}
	}
	o.pushUnordered("", 0, messages)
	workers.Wait()
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, seen, messages)
	require.Equal(t, limit, peak)
}
