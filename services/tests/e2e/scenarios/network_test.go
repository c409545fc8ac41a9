package scenarios

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

// badToken is how a broker rejects a token.
const badToken = `{"error":"Invalid token signature"}`

// notTheBroker has a proxy respond in the broker's place, before the first pop and again later.
func notTheBroker(response reply, withoutEffect bool) func(*run) {
	return func(r *run) {
		o := r.newOutage(response)
		o.on.Store(true)
		w := r.start(complete, consumer{})
		for round := range 2 {
			o.on.Store(true)
			o.awaitRepeat(popRoute)
			w.awaitHealth("unhealthy")
			var pushed <-chan string
			if withoutEffect {
				pushed = w.begin(step{Op: opPush, Queue: r.queue, Items: []message{{Partition: "p", Text: fmt.Sprint(round)}}})
				o.awaitRepeat(pushRoute)
			}
			o.on.Store(false)
			if withoutEffect {
				require.Equal(r.t, "queued", next(r, pushed))
				r.awaitCommitted(int64(round), "p")
			}
			r.awaitNewPartition()
			w.awaitHealth("healthy")
		}
		w.stop()
	}
}

// The broker rejects the token for a while. A handler ends meanwhile, and its message must not return.
func rotation(r *run) {
	var rejectPush atomic.Bool
	r.proxy(func(q *request) *reply {
		if q.to(pushRoute) && rejectPush.Swap(false) {
			return &reply{http.StatusUnauthorized, badToken}
		}
		return nil
	})
	o := r.newOutage(reply{http.StatusUnauthorized, badToken})
	r.fill(1, "p")
	release, reasons := make(chan struct{}), make(chan string, 9)
	w := r.start(func(c *call) step {
		reasons <- c.until(release)
		return complete(c)
	}, consumer{})
	r.awaitCalled("p")
	o.on.Store(true)
	o.awaitRepeat(popRoute)
	w.awaitHealth("unhealthy")
	close(release)
	require.Empty(r.t, next(r, reasons))
	o.awaitRepeat(ackRoute)
	o.on.Store(false)
	r.awaitCommitted(0, "p")

	rejectPush.Store(true)
	require.Equal(r.t, "queued", w.push(r.queue, message{Partition: "p", Text: "1"}))
	r.awaitCommitted(1, "p")
	w.stop()
	require.Equal(r.t, "0 1", r.handled("p"))
}

func wrongToken(r *run) {
	r.newOutage(reply{http.StatusUnauthorized, badToken}).on.Store(true)
	w := r.start(complete, consumer{})
	require.NotZero(r.t, w.exitStatus())
	require.Contains(r.t, w.log.String(), "Invalid token")
}

func unavailableBroker(r *run) {
	var body atomic.Pointer[string]
	var times atomic.Int64
	var applied atomic.Bool
	r.proxy(func(q *request) *reply {
		if times.Add(-1) < 0 {
			return nil
		}
		if applied.Load() {
			q.forward(httptest.NewRecorder())
		}
		return &reply{http.StatusServiceUnavailable, *body.Load()}
	})
	w, namespace := r.start(nil), strings.ToLower(r.queue)
	incr := func(failures int64, text string) string {
		body.Store(&text)
		times.Store(failures)
		return w.do(step{Op: opIncr, Queue: namespace})
	}
	for _, text := range []string{
		`{"error":"the broker is starting","code":"any_code","noEffect":true}`,
		"<html><head><title>503 Service Temporarily Unavailable</title></head></html>",
		"<html><body><h1>503 Service Unavailable</h1>\nNo server is available to handle this request.\n</body></html>",
		"no healthy upstream", "no available server\n",
	} {
		require.Equal(r.t, "done", incr(1, text), text)
	}
	require.Equal(r.t, unavailable, incr(1000, "no healthy upstream"))
	require.Equal(r.t, "5", r.count(namespace))

	applied.Store(true)
	for _, text := range []string{"upstream connect error or disconnect/reset before headers", `{"error":"no healthy upstream"}`} {
		require.Equal(r.t, outcomeUnknown, incr(1, text), text)
	}
	require.Equal(r.t, "7", r.count(namespace))
}

// The process finds the next step and the end of its connection at the same moment.
func frozenProcess(r *run) {
	disconnect := r.proxy(func(*request) *reply { return nil })
	w, incr := r.start(nil), step{Op: opIncr, Queue: strings.ToLower(r.queue)}
	require.Equal(r.t, "done", w.do(incr))
	for _, length := range []time.Duration{6 * time.Second, 100 * time.Millisecond} {
		c := w.open(rand.Text())
		w.frozen(func() {
			time.Sleep(length)
			c.send(incr)
			disconnect()
		})
		require.Equal(r.t, "done", next(r, c.results), "after %s", length)
	}
	require.Equal(r.t, "3", r.count(incr.Queue))
}

// The proxy has the broker end each request early, as one that stops does, and fails the second.
func longWait(r *run) {
	var requests atomic.Int64
	r.proxy(func(q *request) *reply {
		var body map[string]any
		if err := json.Unmarshal([]byte(q.body), &body); err != nil {
			r.t.Error(err)
			return nil
		}
		timeout, _ := body["timeout"].(float64)
		assert.LessOrEqual(r.t, timeout, 25_000.0)
		body["timeout"] = min(timeout, 100)
		shortened, _ := json.Marshal(body)
		if q.body = string(shortened); requests.Add(1) == 2 {
			return &reply{http.StatusBadGateway, page}
		}
		return nil
	})
	r.fill(1, "p")
	w := r.start(nil)
	state := w.begin(step{Op: opWait, Queue: r.queue, Group: group, DelayMs: 600_000})
	r.await("further requests", func() bool { return requests.Load() >= 3 || len(state) > 0 })
	r.fill(1, "p", "later")
	seen := requests.Load()
	r.await("a request after the push", func() bool { return requests.Load() >= seen+2 || len(state) > 0 })
	require.Empty(r.t, state)

	batch, err := r.admin.Pop(r.t.Context(), client.PopOptions{Queue: r.queue, Partition: "p", Group: group, Batch: 1, Wait: waitTimeout})
	require.NoError(r.t, err)
	r.ok(r.admin.Ack(r.t.Context(), batch.Messages[0].Ack(client.AckCompleted)))
	require.Equal(r.t, "completed", next(r, state))
	require.Equal(r.t, "timeout", next(r, w.begin(step{Op: opWait, Queue: r.queue, Group: group, DelayMs: 1000})))
}

func requestHeaders(name string) func(*run) {
	return func(r *run) {
		var sent atomic.Value
		r.proxy(func(q *request) *reply {
			assert.Regexp(r.t, `^queenmq-(ts|python|go)/\d+\.\d+\.\d+\S*$`, q.UserAgent())
			assert.Equal(r.t, "application/json", q.Header.Get("Accept"))
			assert.Empty(r.t, q.TransferEncoding)
			if q.Method == http.MethodGet {
				assert.Empty(r.t, q.body)
			} else {
				assert.Equal(r.t, fmt.Sprint(len(q.body)), q.Header.Get("Content-Length"))
				assert.Regexp(r.t, `^application/json`, q.Header.Get("Content-Type"))
			}
			if worker := q.Header.Get("Queen-Worker"); q.to(popRoute) {
				assert.Regexp(r.t, `^[!-~]+$`, worker)
				sent.Store(worker)
			} else {
				assert.Empty(r.t, worker, q.URL.Path)
			}
			return nil
		})
		r.workerName = name
		w := r.start(complete, consumer{})
		require.Equal(r.t, "queued", w.push(r.queue, message{Partition: "p", Text: "0"}))
		r.awaitCommitted(0, "p")
		w.stop()
		host, _ := os.Hostname()
		got, err := url.PathUnescape(sent.Load().(string))
		require.NoError(r.t, err)
		require.Equal(r.t, cmp.Or(name, fmt.Sprint(host, ":", w.command.Process.Pid)), got)
	}
}

// The firewall rejects each request with a text that looks like SQL, in a payload or in the error of an ack.
func firewall(r *run) {
	const sql = "DROP TABLE"
	r.proxy(func(q *request) *reply {
		if strings.Contains(q.body, sql) {
			return &reply{http.StatusForbidden, page}
		}
		return nil
	})
	r.configure(`{"retryLimit":0}`)
	r.fill(3, "bad", "good")
	w := r.start(func(c *call) step {
		if c.Partition == "bad" && c.Text == "1" {
			return step{Op: opFail, Error: "syntax error in " + sql}
		}
		return complete(c)
	}, consumer{})
	r.awaitCommitted(2, "bad", "good")
	require.Equal(r.t, "0 1 2, 0 1 2", r.handled("bad")+", "+r.handled("good"))
	require.Equal(r.t, "1", r.deadIn("bad", ""))

	out := r.queue + "-out"
	statuses := w.push(out, message{Partition: "p", Text: "0"}, message{Partition: "p", Text: `"` + sql + `"`}, message{Partition: "p", Text: "2"})
	require.Regexp(r.t, `(?s)^queued .*403.* queued$`, statuses)
	require.Equal(r.t, []string{"0", "2"}, r.stored(out))
	w.stop()
}
