package e2e_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// ephemeralBehaviour holds for any number of brokers behind a load balancer.
var ephemeralBehaviour = map[string]func(t *testing.T, q ephemeralQueue){
	"each partition is delivered in order": func(t *testing.T, q ephemeralQueue) {
		q.push("a", "1", "2")
		q.push("b:c", "3")
		q.push("a", `{"x": "<\ud800>", "n": 1e999}`)
		q.push("", "null")
		q.pop("&partition=a", "1")
		got := q.pop("&batch=9", `2 3 {"x": "<\ud800>", "n": 1e999} null`)
		require.Regexp(t, `^e:[0-9a-f]{16}:b:c:\d+$`, got[1].ID)
		require.Equal(t, "Default", got[3].Partition)
		q.pop("&partition=a", "")
		q.ack("", "completed", got, "acked")
		q.ack("", "completed", got, "unknown")
		require.EqualValues(t, 1, q.depth("")["pending"])
	},
	"an expired lease wakes a waiting pop": func(_ *testing.T, q ephemeralQueue) {
		q.configure(`{"leaseSeconds":1}`)
		q.push("", "1")
		q.pop("", "1")
		q.pop(ephemeralWait, "1*1")
	},
	"a failure is repeated at once, in order, up to the limit": func(t *testing.T, q ephemeralQueue) {
		q.configure(`{"retryLimit":3}`)
		q.push("", "1", "2", "3")
		got := q.pop("&batch=2", "1 2")
		q.ack("", "failed", ephemeralBatch{got[1], got[0]}, "redelivered")
		q.ack("", "retry", q.pop("&batch=2", "1*1 2*1"), "redelivered")
		res := q.ack("", "failed", q.pop("", "1*2"), "redelivered")
		require.Contains(t, string(res.Body), `"dropped":true`)
		q.pop("&batch=9", "2*2 3")
		require.JSONEq(t, `{"bounds":0,"ttl":0,"retry":1}`, string(q.listed()["drops"]))
	},
	"autoAck delivers at most once": func(t *testing.T, q ephemeralQueue) {
		q.configure(`{}`)
		q.push("", "1")
		q.ack("", "failed", q.pop("&autoAck=true", "1"), "unknown")
		q.pop("", "")
		require.EqualValues(t, 0, q.depth("")["bytes"])
	},
	"commitOnDelivery is autoAck": func(_ *testing.T, q ephemeralQueue) {
		q.push("", "1")
		q.ack("", "failed", q.pop("&commitOnDelivery=true", "1"), "unknown")
		q.pop("", "")
	},
	"each group gets everything, also one that comes late": func(t *testing.T, q ephemeralQueue) {
		q.configure(`{}`)
		q.push("", "1", "2")
		first := q.pop("&group=a&batch=9", "1 2")
		q.ack("b", "completed", first, "unknown")
		q.ack("a", "completed", first, "acked")
		require.EqualValues(t, 0, q.depth("")["pending"])
		q.pop("&group=b", "1")
		require.JSONEq(t, `{"queue":"`+q.name+`","group":"b","tier":"declared","pending":1,"partitionsPending":1,"bytes":2,
			"partitions":[{"partition":"Default","pending":1,"bytes":2}],
			"groups":[{"group":"a","pending":0,"skipped":0},{"group":"b","pending":1,"skipped":0}]}`, string(q.tryDepth("?group=b").Body))
	},
	"pops without a group compete": func(t *testing.T, q ephemeralQueue) {
		q.push("", numbers(0, 12)...)
		var pops sync.WaitGroup
		got := make([]harness.Response, 12)
		for i := range got {
			pops.Go(func() { got[i], _ = q.c.Call(t.Context(), http.MethodGet, q.popPath(""), nil) })
		}
		pops.Wait()
		var payloads []string
		for _, res := range got {
			payloads = append(payloads, q.batch(res).String())
		}
		require.ElementsMatch(t, numbers(0, 12), payloads)
	},
	"old messages are dropped": func(t *testing.T, q ephemeralQueue) {
		q.configure(`{"ttlSeconds":1}`)
		q.push("", "1", "2")
		harness.Eventually(t, ephemeralTimeout, "the messages expire", func() bool { return q.depth("")["pending"] == 0.0 })
		q.pop("", "")
		require.JSONEq(t, `{"bounds":0,"ttl":2,"retry":0}`, string(q.listed()["drops"]))
	},
	"reject stores all or nothing, and an ack makes room": func(_ *testing.T, q ephemeralQueue) {
		q.configure(`{"maxLength":3,"maxBytes":6}`)
		q.push("a", "1", "2")
		q.fails(q.tryPush("b", "3", "4"), http.StatusTooManyRequests, "queue_full")
		q.fails(q.tryPush("b", "12345"), http.StatusTooManyRequests, "queue_full")
		q.push("b", "1234")
		q.ack("", "completed", q.pop("&batch=9", "1 2 1234"), "acked")
		q.push("a", "5", "6", "7")
	},
	"dropOldest makes a slow group skip": func(t *testing.T, q ephemeralQueue) {
		q.configure(`{"maxLength":2,"policy":"drop_oldest"}`)
		q.push("", "1", "2")
		leased := q.pop("&group=slow", "1")
		q.push("", "3", "4", "5")
		q.ack("slow", "completed", leased, "unknown")
		q.pop("&group=slow&batch=9", "4 5")
		require.JSONEq(t, `[{"group":"slow","pending":0,"skipped":2}]`, mustJSON(t, q.depth("")["groups"]))
		require.JSONEq(t, `{"bounds":3,"ttl":0,"retry":0}`, string(q.listed()["drops"]))
	},
	"a window ends at its count": func(t *testing.T, q ephemeralQueue) {
		q.configure(`{"windowBuffer":{"ms":60000,"count":3}}`)
		result := q.park("g", "&batch=9")
		for _, payload := range numbers(1, 4) {
			q.push("", payload)
		}
		require.Equal(t, "1 2 3", result().String())
	},
	"a window ends at its time or at the pop's timeout": func(t *testing.T, q ephemeralQueue) {
		for _, c := range [][2]int{{200, 300_000}, {300_000, 200}} {
			q.configure(fmt.Sprintf(`{"windowBuffer":{"ms":%d,"count":3}}`, c[0]))
			q.push("", "1")
			began := time.Now()
			q.pop(fmt.Sprintf("&batch=9&wait=true&timeout=%d", c[1]), "1")
			require.GreaterOrEqual(t, time.Since(began), 200*time.Millisecond)
		}
	},
	"a push wakes the waiting pop of each group": func(t *testing.T, q ephemeralQueue) {
		a, b := q.park("a", ""), q.park("b", "&partition=p")
		q.pop("&group=c&wait=true&timeout=100", "") // meanwhile their connections are parked
		q.push("p", "1")
		require.Equal(t, "1 1", a().String()+" "+b().String())
	},
	"an idle implicit queue is removed and a declared one stays": func(t *testing.T, q ephemeralQueue) {
		declared := ephemeralQueue{t, q.c, q.name + "-declared"}
		declared.configure(`{}`)
		q.pop("", "")
		harness.Eventually(t, ephemeralTimeout, "the queue is removed", func() bool { return q.listed() == nil })
		q.fails(q.tryDepth(""), http.StatusNotFound, "ephemeral_queue_not_found")
		require.Equal(t, "declared", declared.depth("")["tier"])
	},
	"reset keeps the declaration and delete removes it": func(t *testing.T, q ephemeralQueue) {
		q.name += "/é b"
		is := func(members string, res harness.Response) {
			require.JSONEq(t, `{"queue":"`+q.name+`",`+members+`}`, string(res.Body))
		}
		is(`"dropped":0`, q.post("reset", ""))
		is(`"deleted":false,"declared":false`, q.delete())
		q.push("", "1")
		is(`"deleted":true,"declared":false`, q.delete())
		q.configure(`{"maxLength":2}`)
		q.push("", "1", "2")
		leased := q.pop("", "1")
		is(`"dropped":2`, q.post("reset", ""))
		q.push("", "3", "4")
		q.pop("", "3")
		q.ack("", "completed", leased, "unknown")
		q.fails(q.tryPush("", "5"), http.StatusTooManyRequests, "queue_full")
		is(`"deleted":true,"declared":true`, q.delete())
		for range 3 {
			require.Nil(t, q.listed())
		}
	},
	"a waiting pop does not create a deleted queue": func(t *testing.T, q ephemeralQueue) {
		// A pop joins its group just before it waits. After a deletion in between, it may or may not create
		// the queue again, so each attempt has a new queue.
		harness.Eventually(t, ephemeralTimeout, "a deletion beside the waiting pop", func() bool {
			q.name = queueName(t)
			q.configure(`{"maxLength":2}`)
			waiting := q.park("g", "")
			waited := strings.Contains(string(q.delete().Body), `"pollingGroups":["g"]`)
			if waited {
				for range 5 {
					q.fails(q.tryDepth(""), http.StatusNotFound, "ephemeral_queue_not_found")
				}
			}
			q.push("", "1")
			require.Equal(t, "1", waiting().String())
			return waited
		})
	},
	"options are stored as sent, lowered in force and replaced whole": func(t *testing.T, q ephemeralQueue) {
		res := q.configure(`{"max_length":"10001","leaseSeconds":86400,"policy":"dropOldest"}`)
		require.JSONEq(t, `{"maxLength":10001,"leaseSeconds":86400,"policy":"dropOldest"}`, mustJSON(t, res.Object(t)["options"]))
		require.Equal(t, "maxLength is lowered to its ceiling of 10000", res.Header.Get("Queen-Warning"))
		require.Contains(t, string(q.listed()["options"]), `"maxLength":10000,"policy":"dropOldest"`)
		require.Contains(t, q.configure(`{"retryLimit":0}`).Header.Get("Queen-Warning"), "retryLimit is raised to 1")
		q.configure(`{"ttlSeconds":9}`)
		require.JSONEq(t, `{"maxBytes":16777216,"maxLength":10000,"policy":"reject","ttlSeconds":9,"leaseSeconds":30,"retryLimit":5,
			"windowBuffer":{"ms":0,"count":0}}`, string(q.listed()["options"]))
	},
	"a limit that is removed by omission gets a warning": func(t *testing.T, q ephemeralQueue) {
		require.Empty(t, q.configure(`{"maxBytes":500,"maxLength":5,"ttlSeconds":9}`).Header.Get("Queen-Warning"))
		require.Regexp(t, "^maxLength was 5 and is now 10000, .*; ttlSeconds was 9 and is now 0, ", q.configure(`{"maxBytes":0}`).Header.Get("Queen-Warning"))
		require.Empty(t, q.configure(`{}`).Header.Get("Queen-Warning"))
	},
	"the list has pages": func(t *testing.T, q ephemeralQueue) {
		for _, n := range numbers(0, 5) {
			ephemeralQueue{t, q.c, q.name + n}.push("", "1")
		}
		page := q.c.Get(t, ephemeralAPI+"queues?limit=4&after="+url.QueryEscape(q.name)).Object(t)
		require.Len(t, page["queues"], 4)
		require.Equal(t, q.name+"3", page["next"])
		require.GreaterOrEqual(t, page["count"], 5.0)
	},
	"bad input is rejected": func(t *testing.T, q ephemeralQueue) {
		named := func(n int) ephemeralQueue { return ephemeralQueue{t, q.c, q.name + strings.Repeat("x", n-len(q.name))} }
		named(512).push(strings.Repeat("p", 512), "1")
		named(100).push("", numbers(0, 10_000)...)
		for text, res := range map[string]harness.Response{
			"longer than 512 bytes":        named(513).tryPush("", "1"),
			"is longer than 512":           named(2000).tryDepth(""),
			"control character":            q.tryPush("a\nb", "1"),
			"more than 10000":              q.tryPush("", numbers(0, 10_001)...),
			"missing field `payload`":      q.post("push", `"messages":[{"payload":1},{}]`),
			"missing field `messages`":     q.post("push", ""),
			"missing field `id`":           q.post("ack", `"acks":[{}]`),
			"missing parameter `queue`":    q.c.Get(t, ephemeralAPI+"pop"),
			"did you mean":                 q.c.Get(t, q.popPath("&consumerGroup=g")),
			"timeout must be":              q.c.Get(t, q.popPath("&timeout=-1")),
			"the known ones are maxBytes":  q.post("configure", `"options":{"colour":1}`),
			`inside \"options\"`:           q.post("configure", `"maxLength":5`),
			"options.maxLength":            q.post("configure", `"options":{"maxLength":1.5}`),
			"options.windowBuffer.ms":      q.post("configure", `"options":{"windowBuffer":{"ms":-1}}`),
			"one of reject, dropOldest":    q.post("configure", `"options":{"policy":"wait"}`),
			`unknown member \"partition\"`: q.post("reset", `"partition":"p"`),
		} {
			q.fails(res, http.StatusBadRequest, "ephemeral_bad_request")
			require.Contains(t, string(res.Body), text)
		}
		q.fails(q.tryDepth(""), http.StatusNotFound, "ephemeral_queue_not_found")
	},
}

func TestEphemeralQueues(t *testing.T) {
	t.Parallel()
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d brokers", brokers), func(t *testing.T) {
			t.Parallel()
			b := harness.StartSetup(t, harness.Setup{Brokers: brokers, Env: []string{
				"QUEEN_EPHEMERAL_IMPLICIT_IDLE_S=2", "QUEEN_EPHEMERAL_BURST=100000", "QUEEN_EPHEMERAL_REQUIRE_GRANT=false",
			}})
			// The cases mostly wait, so they all run at once, regardless of -parallel.
			var cases sync.WaitGroup
			for name, check := range ephemeralBehaviour {
				cases.Go(func() { t.Run(name, func(t *testing.T) { check(t, ephemeralQueue{t, b.Client, queueName(t)}) }) })
			}
			cases.Wait()
			t.Run("the switch reaches every broker", func(t *testing.T) { checkEphemeralSwitch(t, b.Broker) })
			t.Run("a restart loses only the broker's own messages", func(t *testing.T) { checkEphemeralRestart(t, b.Broker) })
			if brokers > 1 {
				t.Run("a waiting pop does not create a deleted queue on its next owner", func(t *testing.T) { checkEphemeralDeletedMove(t, b.Broker) })
			}
		})
	}
}

func checkEphemeralSwitch(t *testing.T, b *harness.Broker) {
	q := ephemeralQueue{t, b.Client, queueName(t)}
	waiting := q.park("g", "")
	require.Equal(t, false, q.ok(b.Post(t, ephemeralSwitch, `{"enabled":false}`), http.StatusOK).Object(t)["ephemeralEnabled"])
	for _, one := range b.Each {
		q := q.on(one)
		for _, res := range []harness.Response{
			q.tryPush("", "1"), one.Get(t, q.popPath("")), q.post("ack", `"acks":[]`), q.post("configure", ""), q.post("reset", ""),
			q.delete(), q.tryDepth(""), one.Get(t, ephemeralAPI+"queues"),
		} {
			q.fails(res, http.StatusServiceUnavailable, "ephemeral_disabled")
		}
	}
	q.ok(b.Post(t, ephemeralSwitch, `{"enabled":true}`), http.StatusOK)
	q.push("", "2")
	require.Equal(t, "2", waiting().String())
}

func checkEphemeralDeletedMove(t *testing.T, b *harness.Broker) {
	first, last := b.Each[0], b.Each[len(b.Each)-1]
	const forwarded = "queen_ephemeral_forwarded_total"
	for _, stop := range []func(){func() { last.Terminate(t) }, last.Kill} {
		q, other := ownedBy(t, last, first.Client, `{}`), ownedBy(t, last, first.Client, `{}`)
		waiting := q.park("g", "")
		q.on(b.Each[1]).delete()
		stop()
		if res := other.delete(); res.Status != http.StatusOK { // a killed broker owns its queues for some seconds more
			require.Contains(t, string(res.Body), "the declaration was removed")
		}
		before := first.Metric(t, forwarded)
		last.Restart(t)
		harness.Eventually(t, ephemeralTimeout, "the pop follows its queue", func() bool { return first.Metric(t, forwarded) > before })
		for range 20 {
			q.fails(q.on(last).tryDepth(""), http.StatusNotFound, "ephemeral_queue_not_found")
			time.Sleep(20 * time.Millisecond) // longer in all than the pause between a pop's attempts
		}
		q.push("", "1")
		require.Equal(t, "1", waiting().String())
	}
}

func checkEphemeralRestart(t *testing.T, b *harness.Broker) {
	first, last := b.Each[0], b.Each[len(b.Each)-1]
	lost, kept := ownedBy(t, last, first.Client, `{"maxLength":2}`), ownedBy(t, first, last.Client, `{}`)
	lost.push("", "1", "2")
	kept.push("", "1")
	leased := lost.pop("", "1")
	first.PushEach(t, lost.name, "p", 1)

	// A killed broker is still a member when its next run joins.
	last.Kill()
	last.Restart(t)
	lost.ack("", "completed", leased, "stale")
	lost.pop("", "")
	lost.fails(lost.tryPush("", "1", "2", "3"), http.StatusTooManyRequests, "queue_full")
	require.Len(t, last.Pop(t, lost.name, "").Messages, 1, "the durable queue of the same name")
	if first == last {
		return
	}

	// A waiting pop follows its queue when the owner stops, and again when it returns.
	waiting := lost.park("g", "")
	last.Terminate(t)
	lost.push("", "3")
	require.Equal(t, "3", waiting().String())
	waiting = lost.park("h", "&partition=later")
	last.Restart(t)
	lost.on(last).push("later", "4")
	require.Equal(t, "4", waiting().String())
	kept.pop("", "1")
	const wipes = "queen_ephemeral_wipes_total"
	require.Positive(t, first.Metric(t, wipes)+b.Each[1].Metric(t, wipes))
	require.Positive(t, first.Metric(t, "queen_ephemeral_forwarded_total"))
}
