package scenarios

import (
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const shortenRoute = "/api/v1/leases/shorten"

// fillUnordered pushes the numbers 0 to n-1 to each partition without order, in one request.
func (r *run) fillUnordered(n int, partitions ...string) {
	var items []harness.Item
	for _, partition := range partitions {
		for i := range n {
			items = append(items, harness.Item{Queue: r.queue, Partition: partition, Payload: i, Ordered: new(false)})
		}
	}
	r.PushQueued(r.t, items...)
}

// sorted returns the numbers in the calls of a partition as counted prints them.
func (r *run) sorted(partition string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var texts []string
	for _, m := range slices.Concat(r.calls[partition]...) {
		texts = append(texts, m.Text)
	}
	return sortNumbers(texts)
}

func sortNumbers(texts []string) string {
	slices.SortFunc(texts, func(a, b string) int {
		x, _ := strconv.Atoi(a)
		y, _ := strconv.Atoi(b)
		return x - y
	})
	return strings.Join(texts, " ")
}

func (r *run) awaitPending(n int64) {
	r.t.Helper()
	r.await("the group has passed all but "+strconv.FormatInt(n, 10), func() bool { return r.pending(r.queue) == n })
}

// leaseTogether makes a pop ask for ranges of that size, as it does by itself only if the machine runs handlers quickly.
func (q *request) leaseTogether(size int) {
	query := q.URL.Query()
	query.Set("unorderedBatch", strconv.Itoa(size))
	q.URL.RawQuery = query.Encode()
}

// The partition has ordered messages too, and one of those fails as well.
func unorderedFailure(r *run) {
	r.configure(`{"retryDelay":600000,"retryMaxDelay":600000}`)
	r.fillUnordered(200, "p")
	r.PushQueued(r.t, harness.Item{Queue: r.queue, Partition: "p", Payload: 200})
	w := r.start(func(c *call) step {
		assert.EqualValues(r.t, c.Text != "200", c.Unordered)
		if c.Offset%50 == 0 {
			return step{Op: opFail, Error: "later"}
		}
		return complete(c)
	}, consumer{})
	r.await("all calls", func() bool { return r.sorted("p") == counted(201) })
	r.awaitPending(5)
	w.stop()
	require.Equal(r.t, counted(201), r.sorted("p"))
}

// unorderedBlock blocks a message in the middle of a long range. The proxy may disturb the requests that shorten it.
func unorderedBlock(disturb func(*request) *reply, heldUp bool) func(*run) {
	return func(r *run) {
		r.fillUnordered(20, "p")
		var asked atomic.Bool
		r.proxy(func(q *request) *reply {
			if q.to(popRoute) {
				q.leaseTogether(20)
			} else if q.to(shortenRoute) {
				defer asked.Store(true)
				return disturb(q)
			}
			return nil
		})
		release := make(chan struct{})
		w := r.start(func(c *call) step {
			if c.Text == "5" {
				assert.Empty(r.t, c.until(release))
			}
			return complete(c)
		}, consumer{})
		r.await("the other messages", func() bool { return heldUp && asked.Load() || r.sorted("p") == counted(20) })
		close(release)
		r.awaitPending(0)
		w.stop()
		require.Equal(r.t, counted(20), r.sorted("p"))
	}
}

func forwarded(*request) *reply { return nil }

func notFound(*request) *reply { return &reply{404, "404 page not found"} }

func responseLost(q *request) *reply {
	q.forward(httptest.NewRecorder())
	return &reply{}
}

func unorderedAtOnce(r *run) {
	const handlers = 100
	r.fillUnordered(handlers, "p")
	release := make(chan struct{})
	r.start(func(c *call) step {
		assert.Empty(r.t, c.until(release))
		return complete(c)
	}, consumer{Concurrency: handlers})
	r.await("all run at once", func() bool { return r.sorted("p") == counted(handlers) })
	close(release)
	r.awaitPending(0)
}

// The first pop does not know that the messages are unordered, and gets a range for each.
func unorderedBatches(r *run) {
	r.configure(`{"retryLimit":0}`)
	r.fillUnordered(30, "p")
	var largest atomic.Int64
	r.start(func(c *call) step {
		if len(c.batch) > 1 {
			largest.Store(int64(len(c.batch)))
		}
		if slices.ContainsFunc(c.batch, func(m message) bool { return m.Text == "20" }) {
			return step{Op: opFail, Error: "bank"}
		}
		return complete(c)
	}, consumer{Batch: true, Concurrency: 2})
	r.awaitPending(0)
	require.Greater(r.t, largest.Load(), int64(1))
	require.Equal(r.t, "20", r.deadIn("p", "bank"))
}

// The transaction of message 0 locks its range when that is to be shortened. Message 2 is acknowledged after its range
// has been shortened, and the first transaction of message 4 is rolled back.
func unorderedAckTx(r *run) {
	const n = 10
	application, out := r.application()
	r.fillUnordered(n, "p")
	asked, last := make(chan struct{}), make(chan struct{})
	noteAsked := sync.OnceFunc(func() { close(asked) })
	r.proxy(func(q *request) *reply {
		if q.to(popRoute) {
			q.leaseTogether(n)
		} else if q.to(shortenRoute) {
			q.forward(httptest.NewRecorder())
			noteAsked()
		}
		return nil
	})
	w := r.start(func(c *call) step {
		if c.Text == "2" {
			c.until(last)
		}
		assert.Equal(r.t, "begun", c.do(step{Op: opBegin, Queue: out}))
		if c.Text == "0" {
			c.until(asked)
		} else if c.Text == "4" && c.number == 1 {
			return complete(c)
		}
		assert.Equal(r.t, "committed", c.do(step{Op: opCommit}))
		if c.Text == "0" {
			c.until(last)
		} else if c.Offset == n-1 {
			close(last)
		}
		return complete(c)
	}, consumer{BackoffMs: 1})
	r.awaitPending(0)
	w.stop()

	var effects []string
	require.NoError(r.t, application.QueryRow(r.t.Context(), `SELECT array_agg(payload) FROM effects`).Scan(&effects))
	require.Equal(r.t, counted(n), sortNumbers(effects))
	require.Equal(r.t, "0 1 2 3 4 4 5 6 7 8 9", r.sorted("p"))
	var sent []string
	r.await("the sent messages", func() bool {
		batch, err := r.admin.Pop(r.t.Context(), client.PopOptions{Queue: out, AutoAck: true})
		require.NoError(r.t, err)
		for _, m := range batch.Messages {
			require.True(r.t, bool(m.Unordered))
			sent = append(sent, string(m.Data))
		}
		return len(sent) >= n
	})
	require.Equal(r.t, counted(n), sortNumbers(sent))
}

func unorderedWays(r *run) {
	r.queue = strings.ToLower(r.queue) // It is also the namespace of a key.
	var arrived sync.Map
	w := r.start(func(c *call) step {
		assert.True(r.t, bool(c.Unordered), c.Text)
		if arrived.Store(c.Text, nil); c.Text == `"push"` {
			items := []message{{Partition: "p", Text: `"transaction"`}}
			assert.Equal(r.t, "committed", c.do(step{Op: opTransaction, Queue: r.queue, Items: items, Unordered: true}))
		}
		return complete(c)
	}, consumer{})
	do := func(op string, items ...message) string {
		return w.do(step{Op: op, Queue: r.queue, Group: group, Items: items, Unordered: true})
	}
	require.Equal(r.t, "queued", do(opPush, message{Partition: "p", Text: `"push"`}))
	require.Equal(r.t, "queued queued", do(opPush, message{Partition: "p", Text: `"many"`}, message{Partition: "p", Text: `"more"`}))
	require.Equal(r.t, "completed", do(opJob))
	require.Equal(r.t, "done", do(opTimer))
	require.Equal(r.t, "ordered: false", do(opSchedule))
	for _, way := range []string{"push", "many", "more", "transaction", opJob, opTimer, opSchedule} {
		r.await(way, func() bool {
			_, found := arrived.Load(strconv.Quote(way))
			return found
		})
	}
}

// Every place that a handler frees must be used again, and no further one.
func runningLimits(r *run) {
	r.ok(r.admin.SetLimits(r.t.Context(), r.queue, group, client.Limits{MaxRunning: 3, ShareMaxRunning: 2}))
	r.fillUnordered(6, "a", "b")
	var mu sync.Mutex // protects running
	running, release := map[string]int{}, make(chan struct{})
	count := func(share string, change int) int {
		mu.Lock()
		defer mu.Unlock()
		running[share] += change
		assert.LessOrEqual(r.t, running[share], 2)
		assert.LessOrEqual(r.t, running["a"]+running["b"], 3)
		return running["a"] + running["b"]
	}
	var calls atomic.Int64
	for range 2 {
		r.start(func(c *call) step {
			count(c.Partition, 1)
			calls.Add(1)
			c.until(release)
			count(c.Partition, -1)
			return complete(c)
		}, consumer{Concurrency: 2})
	}
	for freed := range int64(4) {
		r.await("all places are taken", func() bool { return calls.Load() == 3+freed })
		release <- struct{}{}
	}
	close(release)
	r.awaitPending(0)
	require.Equal(r.t, []string{counted(6), counted(6)}, []string{r.sorted("a"), r.sorted("b")})
}

// The broker does not see an ack in SQL, so the consumer must check the lease once its handler has returned.
func ackTxUnderALimit(r *run) {
	_, out := r.application()
	r.ok(r.admin.SetLimits(r.t.Context(), r.queue, group, client.Limits{MaxRunning: 1}))
	r.fillUnordered(1, "p")
	var returned, checked atomic.Bool
	r.proxy(func(q *request) *reply {
		if q.to("/api/v1/leases/check") && returned.Load() {
			checked.Store(true)
		}
		return nil
	})
	r.start(func(c *call) step {
		assert.Equal(r.t, "begun", c.do(step{Op: opBegin, Queue: out}))
		assert.Equal(r.t, "committed", c.do(step{Op: opCommit}))
		returned.Store(true)
		return complete(c)
	}, consumer{})
	r.await("a check of the lease", checked.Load)
}
