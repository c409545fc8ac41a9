package e2e_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// transact runs a transaction and requires that it was processed.
func transact(t *testing.T, b *harness.Broker, body object) object {
	t.Helper()
	a := send(t, b, asJS(), http.MethodPost, txPath, mustJSON(t, body))
	require.Equal(t, http.StatusOK, a.Status, a)
	o := a.Object(t)
	require.NotEmpty(t, o["transactionId"], a)
	return o
}

// requireCommitted requires a committed transaction and returns its results.
func requireCommitted(t *testing.T, o object) []object {
	t.Helper()
	require.Equal(t, true, o["success"], o)
	require.NotContains(t, o, "reason")
	list, ok := o["results"].([]any)
	require.True(t, ok, o)
	results := make([]object, len(list))
	for i, r := range list {
		results[i] = r.(object)
		require.InDelta(t, i, results[i]["index"], 0, o)
	}
	return results
}

// in sets the namespace of a key operation.
func in(ns string, op object) object { return plus(op, "ns", ns) }

func ops(list ...any) []any { return slices.Concat([]any{}, list) }

func TestTransactionResultsIncludeKeysAndTimersInOneArray(t *testing.T) {
	t.Parallel()
	ns := namespace()
	for name, first := range map[string]bool{"acks before pushes": true, "acks after pushes": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q, p := leased(t, 1, "")
			key := name
			operations := ops(push(harness.Item{Queue: q + "-to", TransactionID: "t", Payload: 1}, harness.Item{Queue: q + "-to", Payload: 2}))
			if done := ack(p.Messages[0].Ack("completed")); first {
				operations = slices.Insert(operations, 0, done)
			} else {
				operations = append(operations, done)
			}
			o := transact(t, b, object{
				"operations": operations, "requiredLeases": []string{p.LeaseID},
				"timers": ops(schedule(q+"-timers", key, later, 1), cancel(q+"-timers", "never", "txn", "x")),
				"kv":     ops(in(ns, put(key, 1.0)), in(ns, fetch(key)), in(ns, putIfAbsent(key+" 2", 2.0, "ttlSeconds", 60))),
			})
			results := requireCommitted(t, o)
			require.Len(t, results, 8)
			var types []any
			for _, r := range results[:3] {
				types = append(types, r["type"])
			}
			require.ElementsMatch(t, []any{"push", "push", "ack"}, types)
			require.Equal(t, []any{"kv", "kv", "kv", "timer", "timer"}, column(results[3:], "type"))
			require.Equal(t, []any{0.0, 1.0, 2.0, 0.0, 1.0}, column(results[3:], "opIndex"))
			require.Equal(t, []any{"put", "get", "putIfAbsent"}, column(results[3:6], "op"))
			version := requireApplied(t, results[3], key, 1.0)
			require.Equal(t, object{"found": true, "key": key, "value": 1.0, "version": version}, part(results[4], "found", "key", "value", "version"))
			requireApplied(t, results[5], key+" 2", 2.0)
			require.Equal(t, object{"ok": true, "status": "scheduled", "queue": q + "-timers", "timerKey": key, "txn": "txn-" + key},
				part(results[6], "ok", "status", "queue", "timerKey", "txn"))
			requireUUIDv7(t, results[6]["messageId"].(string))
			requireInstant(t, results[6]["deliverAt"])
			require.Equal(t, object{"ok": false, "status": "absent", "txn": "x"}, part(results[7], "ok", "status", "txn"))
			b.RequireNone(t, harness.PopPath(q, ""))
		})
	}
}

func TestTransactionWithEmptyKeysAndTimersIsUnchanged(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for _, extra := range []string{``, `,"kv":null,"timers":null`, `,"kv":[],"timers":[]`, `,"kv":[]`} {
		a := b.Post(t, txPath, fmt.Sprintf(`{"operations":[{"type":"push","items":[{"queue":%q,"payload":1}]}]%s}`, q, extra))
		require.Equal(t, http.StatusOK, a.Status, a)
		results := requireCommitted(t, a.Object(t))
		require.Len(t, results, 1)
		requireKeys(t, results[0], "index", "type", "success", "transactionId", "messageId", "queueName")
	}
}

func TestTransactionOfOnlyKeysAndTimers(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	ns := namespace()
	for _, body := range []object{
		{"operations": []any{}, "kv": ops(in(ns, put("alone", 1.0)))},
		{"operations": []any{}, "timers": ops(schedule(q, "alone", later, 1))},
		{"operations": []any{}, "kv": ops(in(ns, incr("both", 1))), "timers": ops(schedule(q, "both", later, 1))},
	} {
		o := transact(t, b, body)
		results := requireCommitted(t, o)
		requireKeys(t, o, "transactionId", "success", "results")
		requireUUIDv7(t, o["transactionId"].(string))
		for i, r := range results {
			require.Contains(t, []any{"kv", "timer"}, r["type"])
			require.InDelta(t, map[any]int{"kv": 0, "timer": 0}[r["type"]], r["opIndex"], 0)
			require.InDelta(t, i, r["index"], 0)
		}
	}
	require.EqualValues(t, 2, harness.Value[int64](t, b.DB, `SELECT count(*) FROM queen.kv WHERE namespace = $1`, ns))
	require.EqualValues(t, 2, harness.Value[int64](t, b.DB, `SELECT count(*) FROM queen.log_timers WHERE queue = $1`, q))

	// A failed precondition has the same response whatever else the transaction holds.
	for _, beside := range []object{{}, {"timers": ops(schedule(q, "never", later, 1))}} {
		o := transact(t, b, plus(object{"operations": []any{}, "kv": ops(in(ns, fetch("alone")), in(ns, putIfAbsent("alone", 2.0, "required", true)))}, flatten(beside)...))
		require.Equal(t, object{"success": false, "reason": "kv_precondition", "failedIndex": 1.0, "kvReason": "exists", "value": 1.0, "results": []any{}},
			part(o, "success", "reason", "failedIndex", "kvReason", "value", "results"), o)
	}
	require.EqualValues(t, 2, harness.Value[int64](t, b.DB, `SELECT count(*) FROM queen.log_timers WHERE queue = $1`, q))
}

func flatten(o object) []any {
	var out []any
	for k, v := range o {
		out = append(out, k, v)
	}
	return out
}

// This is how the clients push exactly once per key.
func TestRequiredPutIfAbsentGatesAPush(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	ns := namespace()
	gate := func(value int) object {
		return object{"operations": ops(push(harness.Item{Queue: q, Payload: value})), "kv": ops(in(ns, putIfAbsent("gate", float64(value), "required", true)))}
	}
	version := requireCommitted(t, transact(t, b, gate(1)))[1]["version"]
	o := transact(t, b, gate(2))
	require.Equal(t, false, o["ok"])
	require.Equal(t, object{
		"success": false, "reason": "kv_precondition", "failedIndex": 1.0, "kvReason": "exists", "version": version, "value": 1.0, "results": []any{},
	}, part(o, "success", "reason", "failedIndex", "kvReason", "version", "value", "results"), o)
	require.Equal(t, []string{"1"}, b.Pop(t, q, "batch=10").Payloads())
	require.EqualValues(t, 0, lastOffsets(t, b, q))
}

func TestAFailedConditionRollsBackAcksPushesAndTimers(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 1, "")
	ns := namespace()
	requireCommitted(t, transact(t, b, object{"kv": ops(in(ns, put("k", 1.0)))}))
	for _, condition := range []object{putIfAbsent("k", 2.0), put("k", 2.0, "expect", 0), del("k", "expect", 0), incr("c", 2, "max", 1)} {
		for _, body := range []object{
			{"operations": ops(push(harness.Item{Queue: q, Partition: "p", Payload: 1}))},
			{"operations": ops(ack(p.Messages[0].Ack("completed")))},
			{"timers": ops(object{"op": "schedule", "queue": q, "timerKey": "t", "delayMs": 0, "payloadJson": 1})},
		} {
			body["kv"] = ops(in(ns, condition))
			require.Equal(t, "kv_precondition", transact(t, b, body)["reason"], body)
		}
		require.Equal(t, false, requireCommitted(t, transact(t, b, object{"kv": ops(in(ns, condition))}))[0]["applied"], "it is alone")
	}
	require.False(t, b.AckOK(t, "", p.Acks("completed")...)[0].Noop)
	require.EqualValues(t, 0, lastOffsets(t, b, q))
}

// A rejected write that is not required is reported, and the transaction still commits.
func TestTransactionCommitsDespiteRejectedOptionalWrites(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	ns := namespace()
	requireCommitted(t, transact(t, b, object{"operations": []any{}, "kv": ops(in(ns, put("k", 1.0)))}))
	results := requireCommitted(t, transact(t, b, object{
		"operations": ops(push(harness.Item{Queue: q, Payload: 1})),
		"kv": ops(in(ns, putIfAbsent("k", 2.0, "required", false)), in(ns, del("none")),
			in(ns, put("other", 1.0, "expect", 5, "required", false)), in(ns, incr("c", 2, "max", 1, "required", false))),
	}))
	require.Equal(t, []any{"exists", "absent", "absent", "limit"}, column(results[1:], "reason"))
	require.Equal(t, []any{false, false, false, false}, column(results[1:], "applied"))
	require.Len(t, b.Pop(t, q, "").Messages, 1)
}

func TestTransactionRejectsInvalidKeysAndTimers(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	ns := namespace()
	base := func(more ...any) object {
		return plus(object{"operations": ops(push(harness.Item{Queue: q, Payload: 1}))}, more...)
	}
	kvOps := func(n int, op func(int) object) []any {
		var out []any
		for i := range n {
			out = append(out, in(ns, op(i)))
		}
		return out
	}
	keyed := func(i int) object { return put(fmt.Sprint(i), 1.0) }
	many := func(n int) object { return object{"op": "getMany", "keys": slices.Repeat([]string{"k"}, n)} }
	for name, c := range map[string]struct {
		body         object
		status       int
		reason, text string
	}{
		"a kv operation among the operations":    {object{"operations": ops(object{"type": "kv", "op": "get", "ns": ns, "key": "k"})}, 400, "bad_request", "TOP LEVEL"},
		"a timer operation among the operations": {object{"operations": ops(object{"type": "timer"})}, 400, "bad_request", ""},
		"a kv rider that is an object":           {base("kv", object{}), 400, "bad_request", "TOP LEVEL"},
		"a timer rider that is a text":           {base("timers", "x"), 400, "bad_request", "TOP LEVEL"},
		"a prefix page":                          {base("kv", ops(in(ns, object{"op": "getPrefix", "prefix": "k"}))), 400, "bad_request", "getPrefix"},
		"65 operations":                          {base("kv", kvOps(65, keyed)), -1, "", ""},
		"257 keys":                               {base("kv", ops(in(ns, many(257)))), -1, "", ""},
		"257 timers":                             {base("timers", slices.Repeat(ops(cancel(q, "k")), 257)), -1, "", ""},
		"an unknown kv operation":                {base("kv", ops(in(ns, object{"op": "shout", "key": "k"}))), -1, "", ""},
		"a kv operation without an expiry":       {base("kv", ops(in(ns, put("k", 1.0, "forever", false)))), -1, "", ""},
		"one key written twice":                  {base("kv", ops(in(ns, put("k", 1.0)), in(ns, del("k")))), -1, "", ""},
		"a large value":                          {base("kv", ops(in(ns, put("k", repeat(65535))))), -1, "payload_too_large", ""},
		"a timer with another project's members": {base("timers", ops(object{"op": "schedule", "queue": q, "key": "k", "delaySeconds": 1, "payload": "e30="})), -1, "", ""},
		"a timer beyond the horizon":             {base("timers", ops(schedule(q, "k", 7776000001, 1))), -1, "timer_horizon_exceeded", ""},
		"a timer with a large payload": {base("timers", ops(schedule(q, "k", later, 1, "payload",
			base64.StdEncoding.EncodeToString(make([]byte, 1<<20+1))))), -1, "payload_too_large", ""},
		"a timer with a server's member": {base("timers", ops(schedule(q, "k", later, 1, "_messageId", "x"))), -1, "", ""},
		"one timer twice":                {base("timers", ops(schedule(q, "k", later, 1), cancel(q, "k"))), -1, "", ""},
	} {
		a := b.Post(t, txPath, mustJSON(t, c.body))
		if c.status > 0 {
			require.Equal(t, c.status, a.Status, "%s: %s", name, a)
		}
		// These errors are final, so they must not be a 5xx, which clients retry.
		require.Contains(t, []int{200, 400, 403, 413}, a.Status, "%s: %s", name, a)
		o := a.Object(t)
		require.Equal(t, false, o["success"], "%s: %s", name, a)
		require.NotEmpty(t, o["reason"], "%s: %s", name, a)
		require.NotEmpty(t, o["error"], "%s: %s", name, a)
		require.Equal(t, []any{}, o["results"], "%s: %s", name, a)
		require.NotContains(t, []any{"db_error", "misaligned"}, o["reason"], "%s: %s", name, a)
		require.Contains(t, o["error"], c.text, name)
		if c.reason != "" {
			require.Equal(t, c.reason, o["reason"], "%s: %s", name, a)
		}
	}
	requireNoTrace(t, b, q, ns)

	results := requireCommitted(t, transact(t, b, object{"operations": []any{}, "kv": kvOps(64, keyed)}))
	require.Len(t, results, 64)
	requireCommitted(t, transact(t, b, object{"operations": []any{}, "kv": ops(in(ns, many(256)))}))
	requireCommitted(t, transact(t, b, object{"operations": []any{}, "kv": ops(in(ns, many(255)), in(ns, fetch("k")))}))
}

// requireNoTrace requires that a transaction stored nothing in a queue or a namespace.
func requireNoTrace(t *testing.T, b *harness.Broker, q, ns string) {
	t.Helper()
	require.False(t, b.DB.HasQueue(t, q), "a queue")
	require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.kv WHERE namespace = $1`, ns), "keys")
	require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_timers WHERE queue = $1`, q), "timers")
}

// everything selects all database state for the queues and the namespace of one test.
const everything = `SELECT jsonb_build_object(
	'kv', (SELECT jsonb_agg(to_jsonb(k) ORDER BY k.key) FROM queen.kv AS k WHERE k.namespace = $2),
	'timers', (SELECT jsonb_agg(to_jsonb(t) ORDER BY t.queue, t.timer_key) FROM queen.log_timers AS t WHERE t.queue LIKE $1 || '%'),
	'queues', (SELECT jsonb_agg(to_jsonb(q) ORDER BY q.name) FROM queen.queues AS q WHERE q.name LIKE $1 || '%'),
	'partitions', (SELECT jsonb_agg(to_jsonb(p) ORDER BY p.id) FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name LIKE $1 || '%'),
	'segments', (SELECT jsonb_agg(jsonb_build_array(s.partition_id, s.base_offset, s.end_offset) ORDER BY s.partition_id, s.base_offset)
		FROM queen.log_segments AS s JOIN queen.log_partitions AS p ON p.id = s.partition_id JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name LIKE $1 || '%'),
	'ids', (SELECT count(*) FROM queen.log_txns AS x JOIN queen.log_partitions AS p ON p.id = x.partition_id JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name LIKE $1 || '%'),
	'consumers', (SELECT jsonb_agg(to_jsonb(c) ORDER BY c.partition_id, c.consumer_group) FROM queen.log_consumers AS c
		JOIN queen.log_partitions AS p ON p.id = c.partition_id JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name LIKE $1 || '%'),
	'dead', (SELECT count(*) FROM queen.log_dlq AS d JOIN queen.log_partitions AS p ON p.id = d.partition_id JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name LIKE $1 || '%')
)::text`

// One transaction is made to fail at each of its steps in turn. Its other steps are valid, as the
// final commit shows.
func TestFailedTransactionLeavesNoTrace(t *testing.T) {
	t.Parallel()
	// The database is shared, but no other test touches these queues.
	b, q, p := leased(t, 3, "")
	ns := namespace()
	requireCommitted(t, transact(t, b, object{
		"operations": ops(push(harness.Item{Queue: q + "-to", TransactionID: "known", Payload: 0})),
		"kv":         ops(in(ns, put("doc", "old")), in(ns, incr("count", 5)), in(ns, put("doomed", 1.0))),
		"timers":     ops(schedule(q+"-t", "moved", later, 1), schedule(q+"-t", "cancelled", later, 1)),
	}))
	good := func() object {
		return object{
			"operations": ops(
				push(harness.Item{Queue: q + "-to", TransactionID: "fresh", Payload: 1}, harness.Item{Queue: q + "-new", Partition: "x", Payload: 2}),
				ack(p.Messages[0].Ack("completed")), ack(p.Messages[1].Ack("failed")),
			),
			"requiredLeases": []string{p.LeaseID},
			"kv":             ops(in(ns, put("doc", "new")), in(ns, incr("count", 1)), in(ns, del("doomed")), in(ns, putIfAbsent("made", 1.0))),
			"timers":         ops(schedule(q+"-t", "made", later, 1), schedule(q+"-t", "moved", 2*later, 2), cancel(q+"-t", "cancelled")),
		}
	}
	add := func(member string, op any) func(object) {
		return func(o object) { o[member] = append(o[member].([]any), op) }
	}
	unknown, foreign, other := p.Messages[2].Ack("completed"), p.Messages[2].Ack("completed"), p.Messages[2].Ack("completed")
	unknown.TransactionID = "nobody-knows"
	foreign.PartitionID = zeroUUID
	other.LeaseID = zeroUUID
	before := harness.Value[string](t, b.DB, everything, q, ns)
	for name, c := range map[string]struct {
		spoil  func(object)
		reason string // "" is any
	}{
		"kv: a lost required write":       {add("kv", in(ns, putIfAbsent("doc2", 1.0, "expect", 0, "required", true))), ""},
		"kv: a lost required version":     {add("kv", in(ns, del("none", "expect", 7, "required", true))), "kv_precondition"},
		"kv: a lost required limit":       {add("kv", in(ns, incr("none", 7, "max", 6, "required", true))), "kv_precondition"},
		"kv: an operation that is wrong":  {add("kv", in(ns, put("k", 1.0, "ttlSeconds", -1))), ""},
		"kv: a value that is too large":   {add("kv", in(ns, put("k", repeat(70000)))), "payload_too_large"},
		"timers: one that is wrong":       {add("timers", schedule(q+"-t", "k", later, 1, "partition", "")), ""},
		"timers: one beyond the horizon":  {add("timers", schedule(q+"-t", "k", 7776000001, 1)), "timer_horizon_exceeded"},
		"timers: one named twice":         {add("timers", cancel(q+"-t", "made")), ""},
		"push: an id that is known":       {add("operations", push(harness.Item{Queue: q + "-to", TransactionID: "known", Payload: 1})), "duplicate"},
		"ack: an unknown message":         {add("operations", ack(unknown)), "ack_rejected"},
		"ack: an unknown partition":       {add("operations", ack(foreign)), "ack_rejected"},
		"ack: a lease that is not theirs": {add("operations", ack(other)), "ack_rejected"},
	} {
		body := good()
		if name == "kv: a lost required write" {
			// "doc2" does not exist, so its write succeeds. The counter's limit fails the
			// transaction instead.
			body["kv"] = ops(in(ns, put("doc", "new")), in(ns, incr("count", 1, "max", 5, "required", true)))
		}
		c.spoil(body)
		a := b.Post(t, txPath, mustJSON(t, body))
		o := a.Object(t)
		require.Equal(t, false, o["success"], "%s: %s", name, a)
		require.Equal(t, []any{}, o["results"], "%s: %s", name, a)
		if c.reason != "" {
			require.Equal(t, c.reason, o["reason"], "%s: %s", name, a)
		}
		require.JSONEq(t, before, harness.Value[string](t, b.DB, everything, q, ns), name)
	}
	results := requireCommitted(t, transact(t, b, good()))
	require.Len(t, results, 11)
	require.NotEqual(t, before, harness.Value[string](t, b.DB, everything, q, ns))
}
