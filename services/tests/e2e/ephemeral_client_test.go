package e2e_test

import (
	"encoding/json"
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
	ephemeralAPI    = "/api/v1/ephemeral/"
	ephemeralSwitch = "/api/v1/system/ephemeral"
	// ephemeralTimeout bounds a wait for something that must happen.
	ephemeralTimeout = 30 * time.Second
	ephemeralWait    = "&wait=true&timeout=30000"
)

// ephemeralQueue is a client for one ephemeral queue.
type ephemeralQueue struct {
	t    *testing.T
	c    *harness.Client
	name string
}

type ephemeralMessage struct {
	ID, Partition string
	Attempts      int
	Payload       json.RawMessage
}

type ephemeralBatch []ephemeralMessage

// String lists the payloads, each with its attempts if it is a redelivery: "1 2*1".
func (b ephemeralBatch) String() string {
	var words []string
	for _, m := range b {
		word := string(m.Payload)
		if m.Attempts > 0 {
			word += fmt.Sprint("*", m.Attempts)
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func (q ephemeralQueue) on(b *harness.Broker) ephemeralQueue {
	return ephemeralQueue{q.t, b.Client, q.name}
}

// post sends the queue's name with further members.
func (q ephemeralQueue) post(verb, members string) harness.Response {
	q.t.Helper()
	return q.c.Post(q.t, ephemeralAPI+verb, `{"queue":`+mustJSON(q.t, q.name)+strings.TrimSuffix(","+members, ",")+`}`)
}

func (q ephemeralQueue) ok(res harness.Response, status int) harness.Response {
	q.t.Helper()
	require.Equal(q.t, status, res.Status, res)
	return res
}

func (q ephemeralQueue) fails(res harness.Response, status int, code string) {
	q.t.Helper()
	require.Equal(q.t, code, q.ok(res, status).Object(q.t)["code"], res)
}

func (q ephemeralQueue) configure(options string) harness.Response {
	q.t.Helper()
	return q.ok(q.post("configure", `"options":`+options), http.StatusCreated)
}

func (q ephemeralQueue) tryPush(partition string, payloads ...string) harness.Response {
	q.t.Helper()
	return q.post("push", `"partition":`+mustJSON(q.t, partition)+`,"messages":[{"payload":`+strings.Join(payloads, `},{"payload":`)+`}]`)
}

func (q ephemeralQueue) push(partition string, payloads ...string) {
	q.t.Helper()
	require.JSONEq(q.t, fmt.Sprintf(`{"pushed":%d}`, len(payloads)), string(q.ok(q.tryPush(partition, payloads...), http.StatusCreated).Body))
}

func (q ephemeralQueue) popPath(query string) string {
	return ephemeralAPI + "pop?queue=" + url.QueryEscape(q.name) + query
}

func (q ephemeralQueue) batch(res harness.Response) ephemeralBatch {
	q.t.Helper()
	var body struct {
		Queue    string
		Messages ephemeralBatch
	}
	q.ok(res, http.StatusOK).Into(q.t, &body)
	require.Equal(q.t, q.name, body.Queue)
	return body.Messages
}

// pop requires the payloads that want lists, in the notation of ephemeralBatch.String.
func (q ephemeralQueue) pop(query, want string) ephemeralBatch {
	q.t.Helper()
	got := q.batch(q.c.Get(q.t, q.popPath(query)))
	require.Equal(q.t, want, got.String())
	return got
}

// park starts a waiting pop of a new group, and returns once the owner has registered it.
func (q ephemeralQueue) park(group, query string) (result func() ephemeralBatch) {
	q.t.Helper()
	var res harness.Response
	done := make(chan error, 1)
	go func() {
		var err error
		res, err = q.c.Call(q.t.Context(), http.MethodGet, q.popPath("&group="+group+ephemeralWait+query), nil)
		done <- err
	}()
	harness.Eventually(q.t, ephemeralTimeout, "the pop waits", func() bool {
		return strings.Contains(string(q.tryDepth("").Body), `"group":"`+group+`"`)
	})
	return func() ephemeralBatch {
		q.t.Helper()
		require.NoError(q.t, <-done)
		return q.batch(res)
	}
}

// ack requires the same outcome for all messages.
func (q ephemeralQueue) ack(group, status string, batch ephemeralBatch, outcome string) harness.Response {
	q.t.Helper()
	var acks []map[string]string
	for _, m := range batch {
		acks = append(acks, map[string]string{"id": m.ID, "status": status})
	}
	var body struct {
		Results []struct{ ID, Outcome string }
	}
	res := q.ok(q.post("ack", `"group":"`+group+`","acks":`+mustJSON(q.t, acks)), http.StatusOK)
	res.Into(q.t, &body)
	require.Len(q.t, body.Results, len(batch))
	for i, r := range body.Results {
		require.Equal(q.t, batch[i].ID+" "+outcome, r.ID+" "+r.Outcome)
	}
	return res
}

func (q ephemeralQueue) tryDepth(query string) harness.Response {
	q.t.Helper()
	return q.c.Get(q.t, ephemeralAPI+"queues/"+url.PathEscape(q.name)+"/depth"+query)
}

func (q ephemeralQueue) depth(query string) map[string]any {
	q.t.Helper()
	return q.ok(q.tryDepth(query), http.StatusOK).Object(q.t)
}

func (q ephemeralQueue) delete() harness.Response {
	q.t.Helper()
	return q.c.Delete(q.t, ephemeralAPI+"queue/"+url.PathEscape(q.name))
}

// listed returns the queue's entry in the list as JSON, by member.
func (q ephemeralQueue) listed() (entry map[string]json.RawMessage) {
	q.t.Helper()
	var list struct{ Queues []map[string]json.RawMessage }
	q.ok(q.c.Get(q.t, ephemeralAPI+"queues"), http.StatusOK).Into(q.t, &list)
	for _, e := range list.Queues {
		if string(e["queue"]) == mustJSON(q.t, q.name) {
			require.Nil(q.t, entry, "the queue is listed twice")
			entry = e
		}
	}
	return entry
}

// ownedBy returns a new declared queue that a broker owns, used through c.
func ownedBy(t *testing.T, owner *harness.Broker, c *harness.Client, options string) ephemeralQueue {
	t.Helper()
	epoch := owner.Get(t, ephemeralSwitch).Object(t)["epoch"].(string)
	for {
		q := ephemeralQueue{t, c, queueName(t)}
		q.push("", "0")
		if strings.Contains(q.pop("&autoAck=true", "0")[0].ID, epoch) {
			q.ok(q.post("reset", ""), http.StatusOK)
			q.configure(options)
			return q
		}
		q.delete()
	}
}
