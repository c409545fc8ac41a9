package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestStreamCycleCommitsStateSinksAndAckTogether(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 5)
	p := s.pop(t, "3")
	work := members{"state_ops": []members{upsertOp("n", 3)}, "push_items": s.emit("a", "b"), "release_lease": true}

	for _, lease := range []string{"another", ""} {
		work["ack"] = members{"leaseId": lease, "count": 3}
		out := s.cycle(t, work)
		require.Equal(t, []string{leaseText, "ack_rejected", "[]"}, []string{out.Error, out.Code, string(out.Pushes)})
	}
	require.Empty(t, s.state(t, nil))
	require.False(t, s.b.DB.HasQueue(t, s.sink))

	s.write(t, upsertOp("flushed", 1), deleteOp("flushed")) // an idle flush does not need or end the lease
	work["ack"] = ackOf(p.Messages, 3)
	out := s.commit(t, work)
	require.JSONEq(t, `{"success":true,"count":3,"lease_released":true,"dlq":false}`, string(out.Ack))
	require.Regexp(t, `^\[\{"queue":"`+s.sink+`","partition":"p","status":"queued","baseOffset":0,"createdAt":"[-\dT:]+\.\d{6}Z"}]$`, string(out.Pushes))
	require.Equal(t, leaseText, s.cycle(t, work).Error, "a repeated cycle")
	require.Equal(t, []string{"n"}, s.keys(t, nil))
	require.Equal(t, []string{`"a"`, `"b"`}, s.emitted(t))

	p = s.pop(t, "10")
	require.Equal(t, numbers(3, 5), p.Payloads())
	out = s.commit(t, members{"ack": members{"leaseId": p.LeaseID, "status": "failed", "count": 2}, "release_lease": false})
	require.JSONEq(t, `{"success":true,"count":0,"lease_released":true,"dlq":false}`, string(out.Ack))
	require.Zero(t, s.b.DB.Cursor(t, s.source, "p", streamGroup).RetryCount)
	require.Equal(t, numbers(3, 5), s.pop(t, "10").Payloads())
}

func TestStreamPartialAckKeepsTheLeaseAndStaysInTheBatch(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 8)
	p := s.pop(t, "5")
	gate := members{"push_items": s.emit(0, 1), "ack": ackOf(p.Messages, 2), "release_lease": false}
	require.JSONEq(t, `{"success":true,"count":2,"lease_released":false,"dlq":false}`, string(s.commit(t, gate).Ack))
	require.Contains(t, s.cycle(t, gate).Error, "already committed", "a client repeats a request whose response was lost")
	require.Equal(t, numbers(0, 2), s.emitted(t))
	s.commit(t, members{"ack": ackOf(p.Messages[2:], 1), "release_lease": false})
	s.commit(t, members{"ack": members{"leaseId": p.LeaseID, "count": -1}, "release_lease": false})
	s.b.RequireNone(t, harness.PopPath(s.source, "consumerGroup="+streamGroup))

	s.b.DB.ExpireLeases(t, s.source)
	require.Equal(t, leaseText, s.cycle(t, members{"ack": ackOf(p.Messages[3:], 1), "release_lease": false}).Error)
	p = s.b.PopPartition(t, s.source, "p", "consumerGroup="+streamGroup+"&batch=2")
	require.Equal(t, numbers(3, 5), p.Payloads())
	out := s.commit(t, members{"ack": members{"leaseId": p.LeaseID, "transactionId": "unknown", "count": 1000}, "release_lease": false})
	require.JSONEq(t, `{"success":true,"count":2,"lease_released":false,"dlq":false}`, string(out.Ack))
	cursor := s.b.DB.Cursor(t, s.source, "p", streamGroup)
	require.Equal(t, []int64{4, 5}, []int64{cursor.Committed, cursor.TotalConsumed})
	s.commit(t, members{"ack": members{"leaseId": p.LeaseID}})
	require.Equal(t, numbers(5, 8), s.pop(t, "10").Payloads())
}

func TestStreamSinkSkipsOnlyItsDuplicates(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 1)
	item := func(partition, id string, payload int) members {
		return members{"queue": s.sink, "partition": partition, "transactionId": id, "data": payload}
	}
	s.b.PushQueued(t, harness.Item{Queue: s.sink, Partition: "p", TransactionID: "old", Payload: 0},
		harness.Item{Queue: s.sink, Partition: "r", TransactionID: "old", Payload: 9})
	messageID := uuid.NewString()
	own := members{"queue": s.sink, "partition": "p", "messageId": messageID, "payload": 3}
	out := s.commit(t, members{
		"state_ops":  []members{upsertOp("n", 1)},
		"push_items": []members{item("p", "new", 1), item("r", "old", -1), item("p", "old", -1), item("p", "new", -1), item("p", "", 2), own},
	})
	require.JSONEq(t, `[
		{"queue":"`+s.sink+`","partition":"p","status":"queued","baseOffset":1,"createdAt":"_","dups":[{"i":1,"off":0},{"i":2,"off":1}]},
		{"queue":"`+s.sink+`","partition":"r","status":"duplicate","dups":[{"i":0,"off":0}]}]`, varying.ReplaceAllString(string(out.Pushes), "_"))
	require.Equal(t, []string{"n"}, s.keys(t, nil))
	require.Contains(t, string(s.commit(t, members{"push_items": []members{own}}).Pushes), `"status":"duplicate"`)
	require.Equal(t, "duplicate", s.b.Push(t, harness.Item{Queue: s.sink, Partition: "p", TransactionID: "new", Payload: -1})[0].Status)

	p := s.b.PopPartition(t, s.sink, "p", "batch=10")
	require.Equal(t, numbers(0, 4), p.Payloads())
	require.Equal(t, []string{messageID, messageID}, []string{p.Messages[3].ID, p.Messages[3].TransactionID})
}

func TestStreamExpectedVersionLetsOneFlushEmit(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 1)
	create := members{"type": "upsert", "key": "w", "value": 1, "expected_version": 0}
	s.write(t, create)
	require.Equal(t, "state_conflict", s.cycle(t, members{"state_ops": []members{create}}).Code)
	flush := members{
		"state_ops":  []members{{"type": "delete", "key": "w", "expected_version": s.state(t, nil)[0].Version}},
		"push_items": s.emit(1),
	}
	results := make(chan harness.Response)
	body := []byte(s.body(t, flush))
	for range 4 {
		go func() {
			res, _ := s.b.Call(t.Context(), http.MethodPost, cyclePath, body)
			results <- res
		}()
	}
	var bodies string
	for range 4 {
		bodies += string((<-results).Body)
	}
	require.Equal(t, 3, strings.Count(bodies, `"code":"state_conflict"`), bodies)
	s.write(t, create)
	require.Equal(t, "state_conflict", s.cycle(t, flush).Code, "the row was deleted and created again")
	require.Equal(t, []string{"1"}, s.emitted(t))
}

func TestStreamRequestsRejectBadInput(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 1)
	ids := `{"query_id":"` + s.id + `","partition_id":"` + s.partitionID + `",`
	op := func(rest string) string { return ids + `"state_ops":[{"type":"upsert",` + rest + `}]}` }
	for _, c := range []struct{ path, body, want string }{
		{queriesPath, `{"source_queue":"q","config_hash":"h"}`, "name is required"},
		{queriesPath, `{"name":"n","source_queue":"","config_hash":"h"}`, "source_queue is required"},
		{queriesPath, `{"name":"n","source_queue":"q"}`, "config_hash is required"},
		{stateGetPath, `{"query_id":"` + s.id + `"}`, "partition_id is required"},
		{stateGetPath, ids + `"keys":[1]}`, "keys[0]: a string"},
		{stateGetPath, ids + `"key":"k"}`, "did you mean"},
		{cyclePath, `{"query_id":"totals"}`, "not a UUID"},
		{cyclePath, ids + `"push_items":[{"payload":1}]}`, "push_items[0]: missing field `queue`"},
		{cyclePath, ids + `"push_items":[{"queue":"a\u0001","payload":1}]}`, "control character"},
		{cyclePath, op(`"value":1`), "missing field `key`"},
		{cyclePath, op(`"key":"a\u0000"`), `holds \u0000`},
		{cyclePath, op(`"key":"\ud800"`), "unpaired surrogate"},
		{cyclePath, op(`"key":"` + strings.Repeat("k", 2049) + `"`), "longer than 2048 bytes"},
		{cyclePath, op(`"key":"k","value":"\u0000"`), "state may hold any JSON except"},
		{cyclePath, op(`"key":"k","value":["\ud800"]`), "state may hold any JSON except"},
		{cyclePath, op(`"key":"k","value":1e200000`), "state may hold any JSON except"},
		{cyclePath, op(`"key":"k","version":1`), "expected_version"},
		{cyclePath, op(`"key":"k","val":1`), "did you mean"},
		{cyclePath, ids + `"items":[]}`, "push_items"},
	} {
		res := s.b.Post(t, c.path, c.body)
		require.Equal(t, http.StatusBadRequest, res.Status, res)
		require.Contains(t, res.Object(t)["error"], c.want)
	}
	out := s.cycle(t, members{"state_ops": []members{upsertOp("k", 1), {"type": "merge", "key": "k"}}})
	require.True(t, strings.HasPrefix(out.Error, "Unknown state_op type"), out.Error)
	require.Equal(t, "query not found", s.cycle(t, members{"query_id": uuid.NewString()}).Error)
	if harness.Tenant() == harness.DefaultTenant {
		require.Equal(t, "partition not found", s.cycle(t, members{"partition_id": uuid.NewString()}).Error)
	}
	require.Empty(t, s.state(t, nil))
}

// One installation serves these cases, because each needs brokers with settings of their own.
func TestStreamsWithTenancyEncryptionAndTwoBrokers(t *testing.T) {
	t.Parallel()
	mesh := harness.Mesh(t, 2)
	env := append(harness.TenancyByClaim(), "QUEEN_ENCRYPTION_KEY="+strings.Repeat("ab", 32))
	b := harness.StartOne(t, append(mesh[0], env...)...)
	peer := b.Sibling(t, append(mesh[1], env...)...)
	db, tenant := b.DB, uuid.NewString()
	c := b.WithToken(tenant)
	register := func(name string) harness.Response {
		return c.Post(t, queriesPath, `{"name":"`+name+`","source_queue":"in","config_hash":"one"}`)
	}
	requireDenied := func(name, why string) {
		res := register(name)
		require.Equal(t, http.StatusForbidden, res.Status, res)
		require.Equal(t, true, res.Object(t)["denied"])
		require.Contains(t, res.Object(t)["error"], why)
	}

	requireDenied("first", "no grant")
	db.Exec(t, `INSERT INTO queen_streams.quota (tenant_id, max_queries) VALUES ($1, 1)`, tenant)
	id := registerQuery(t, c, "first", "in")
	requireDenied("second", "cap of 1")
	db.Exec(t, `UPDATE queen_streams.quota SET enabled = FALSE, max_queries = NULL`)
	requireDenied("second", "no grant")
	require.Equal(t, http.StatusOK, register("first").Status, "a known name needs no grant")

	c.PushEach(t, "in", "p", 1)
	source := c.Pop(t, "in", "").PartitionID
	emit := func(c *harness.Client, partition string, payload int) harness.Response {
		return c.Post(t, cyclePath, fmt.Sprintf(`{"query_id":%q,"partition_id":%q,"push_items":[{"queue":"out","payload":%d}]}`, id, partition, payload))
	}
	other := b.WithToken(uuid.NewString())
	other.PushEach(t, "in", "p", 1)
	require.JSONEq(t, `{"error":"not found"}`, string(emit(other, source, -1).Body))
	require.Equal(t, "query not found", emit(other, other.Pop(t, "in", "").PartitionID, -1).Object(t)["error"])

	// The broker caches that the sink does not encrypt, and the option then changes without a hint.
	c.Configure(t, "out", `{}`)
	require.Equal(t, true, emit(c, source, 0).Object(t)["success"])
	require.Equal(t, []string{"0"}, peer.WithToken(tenant).Pop(t, "out", "autoAck=true&wait=true").Payloads())
	db.Exec(t, `UPDATE queen.queues SET encryption_enabled = TRUE WHERE name = 'out'`)
	parked := make(chan harness.Popped, 1)
	go func() {
		p, _ := peer.WithToken(tenant).TryPop(t.Context(), harness.PopPath("out", "wait=true&timeout=20000"))
		parked <- p
	}()
	require.Equal(t, true, emit(c, source, 1).Object(t)["success"])
	p := <-parked
	require.Equal(t, []string{"1"}, p.Payloads())
	require.Equal(t, 1, harness.Value[int](t, db, `SELECT count(*) FROM queen.log_segments WHERE key_id IS NOT NULL`))
	require.Contains(t, string(b.WithToken(harness.DefaultTenant).Get(t, "/metrics/prometheus").Body), `queen_streams_cycles_total{outcome="committed"} 2`)
}

func TestStreamCycleWarnsIfItIsNotSafeToRepeat(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 4)
	p := s.pop(t, "4")
	warning := func(ack members, release bool) string {
		res := s.b.Post(t, cyclePath, s.body(t, members{"consumer_group": streamGroup, "ack": ack, "release_lease": release}))
		require.Equal(t, true, res.Object(t)["success"], res)
		return res.Header.Get("Queen-Warning")
	}
	counted := members{"leaseId": p.LeaseID, "count": 1}
	require.Empty(t, warning(ackOf(p.Messages, 1), false))
	require.Contains(t, warning(counted, false), "to make it safe to repeat")
	require.Contains(t, warning(counted, false), "to make it safe to repeat")
	require.EqualValues(t, 2, s.b.DB.Committed(t, s.source, s.partition, streamGroup))
	require.Empty(t, warning(counted, true))
}

func TestACycleThatEndsItsLeaseCompletesOnlyUpToTheMessageThatItNames(t *testing.T) {
	t.Parallel()
	b, _ := shared(t)
	s := newStream(t, b, 5)
	s.commit(t, members{"ack": ackOf(s.pop(t, "5").Messages, 2)})
	p := s.pop(t, "5")
	require.Equal(t, []string{"2", "3", "4"}, p.Payloads())
	s.commit(t, members{"ack": members{"leaseId": p.Messages[0].LeaseID, "offset": 3}})
	require.Equal(t, []string{"4"}, s.pop(t, "5").Payloads())
}
