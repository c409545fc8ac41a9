package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// noKey also keeps QUEEN_TEST_ENCRYPTION from setting one.
const noKey = "QUEEN_ENCRYPTION_KEY="

func encryptsNow(t *testing.T, c *harness.Client, queue string) bool {
	t.Helper()
	return c.Get(t, "/api/v1/resources/queues/"+queue).Object(t)["options"].(map[string]any)["encryptionEnabled"].(bool)
}

func TestNothingIsStoredForAnEncryptingQueueWithoutAKey(t *testing.T) {
	t.Parallel()
	in := harness.StartSetup(t, harness.Setup{Brokers: 1, NoMesh: true, Spool: true, Proxy: true, Env: []string{noKey}})
	b, db := in.Broker, in.DB
	rejected := func(status int, r harness.Response) {
		t.Helper()
		require.Equal(t, status, r.Status, r)
		require.Contains(t, string(r.Body), "QUEEN_ENCRYPTION_KEY")
	}
	push := func(queue, more string) harness.Response {
		return b.Post(t, "/api/v1/push", `{"items":[{"queue":"`+queue+`","payload":"`+secret+`"`+more+`}]}`)
	}

	t.Log("switching it on")
	rejected(http.StatusBadRequest, b.Post(t, "/api/v1/configure", `{"queue":"q","options":`+encrypting+`}`))
	require.False(t, db.HasQueue(t, "q"))
	rejected(http.StatusBadRequest, b.Put(t, "/api/v1/queue-defaults", `{"options":`+encrypting+`}`))
	ended := harness.RunBroker(t, db, []string{"QUEEN_QUEUE_DEFAULTS=" + encrypting})
	require.Equal(t, 1, ended.Code)
	require.Contains(t, ended.Stderr, "set QUEEN_ENCRYPTION_KEY")

	t.Log("writing, after another broker has switched it on")
	keyed := harness.StartOn(t, db, keyEnv(firstKey)...)
	stream := newStream(t, b, 1)
	q := stream.sink
	b.Configure(t, "plain", `{}`)
	require.Equal(t, http.StatusOK, postTimers(t, b, timerOf(q, "early", 0, "1", "")).Status)
	keyed.Configure(t, q, encrypting)
	keyed.Put(t, "/api/v1/queue-defaults", `{"options":`+encrypting+`}`)
	require.Equal(t, true, b.Configure(t, q, encrypting)["options"].(map[string]any)["encryptionEnabled"], "it is on already")
	for _, queue := range []string{q, "new"} {
		rejected(http.StatusServiceUnavailable, push(queue, ""))
		rejected(http.StatusServiceUnavailable, push(queue, `,"delayMs":1`))
		rejected(http.StatusServiceUnavailable, postTimers(t, b, timerOf(queue, "k", 0, secret, "")))
		rejected(http.StatusServiceUnavailable, b.Put(t, schedulesPath+queue+"/k", `{"everyMs":60000,"payload":"`+secret+`"}`))
		require.Contains(t, b.Transact(t, harness.Transaction{Operations: []any{harness.PushOp(secretItem(queue, "tx"))}}).Error, "QUEEN_ENCRYPTION_KEY")
	}
	rejected(http.StatusServiceUnavailable, b.Post(t, "/streams/v1/cycle", stream.body(t, members{"push_items": stream.emit(secret)})))
	mixed := b.Push(t, secretItem(q, "a"), harness.Item{Queue: "plain", Payload: 1})
	require.Equal(t, []string{"failed", "queued"}, []string{mixed[0].Status, mixed[1].Status})
	require.Zero(t, harness.Sweep(t, db, []string{noKey}, "run-once").Code)
	require.Equal(t, 1, harness.Value[int](t, db, `SELECT count(*) FROM queen.log_timers`))

	t.Log("spooling")
	b.Post(t, "/api/v1/system/maintenance", `{"enabled":true}`)
	rejected(http.StatusServiceUnavailable, push(q, ""))
	require.Equal(t, "buffered", b.Push(t, harness.Item{Queue: "plain", Payload: 1})[0].Status)
	harness.Eventually(t, time.Minute, "the metric", func() bool { return b.Metric(t, "queen_encryption_missing_keys") == 1 })
	in.Proxy.Cut()
	rejected(http.StatusServiceUnavailable, push("unknown", ""))
	require.Empty(t, placesOfSecret(t, db))
}

func TestOnlyItsOwnRequestEndsEncryption(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	b.Configure(t, "q", encrypting)
	for _, mode := range []string{"replace", "merge"} {
		for options, warns := range map[string]bool{`{"leaseTime":9}`: false, `{"encryptionEnabled":null}`: true, `{"encryptionEnabled":false}`: true} {
			got := b.Post(t, "/api/v1/configure", fmt.Sprintf(`{"queue":"q","mode":%q,"options":%s}`, mode, options)).Object(t)
			require.Equal(t, true, got["options"].(map[string]any)["encryptionEnabled"], options)
			require.Equal(t, warns, got["warnings"] != nil, options)
			require.NotContains(t, got, "switchedOff")
		}
	}
	b.PushQueued(t, secretItem("q", "a"))
	require.Empty(t, placesOfSecret(t, b.DB))

	const path = "/api/v1/resources/queues/q/encryption"
	require.JSONEq(t, `{"queue":"q","encryptionEnabled":false,"changed":true}`, string(b.Delete(t, path).Body))
	require.Equal(t, false, b.Delete(t, path).Object(t)["changed"])
	require.Equal(t, http.StatusNotFound, b.Delete(t, "/api/v1/resources/queues/unknown/encryption").Status)
	b.PushQueued(t, secretItem("q", "b"))
	require.Contains(t, placesOfSecret(t, b.DB), "segments")
	require.Equal(t, []string{secretOf("a"), secretOf("b")}, awaitPayloads(t, b, "q", 2))
}

func TestNewQueuesKeepEncrypting(t *testing.T) {
	t.Parallel()
	withDefaults := func(options string) []string { return append(keyEnv(firstKey), "QUEEN_QUEUE_DEFAULTS="+options) }
	b, n := harness.StartOne(t, withDefaults(`{"encryptionEnabled":true,"retryLimit":7}`)...), 0
	requireNew := func(encrypts bool, retryLimit float64, why string) {
		t.Helper()
		n++
		pushed, created := fmt.Sprint("pushed", n), fmt.Sprint("created", n)
		b.PushQueued(t, harness.Item{Queue: pushed, Payload: 1})
		b.Configure(t, created, `{"encryptionEnabled":false}`) // as the original's create() does
		for _, queue := range []string{pushed, created} {
			require.Subset(t, b.Get(t, "/api/v1/resources/queues/"+queue).Object(t)["options"],
				map[string]any{"encryptionEnabled": encrypts, "retryLimit": retryLimit}, why)
		}
	}
	put := func(options string) {
		require.Equal(t, http.StatusOK, b.Put(t, "/api/v1/queue-defaults", `{"options":`+options+`}`).Status)
	}

	b.Sibling(t, withDefaults("")...)
	requireNew(true, 7, "an unset variable")
	put(`{"leaseTime":5}`)
	requireNew(true, 7, "a tenant's defaults")
	b.Sibling(t, withDefaults(`{"retryLimit":8}`)...)
	requireNew(true, 8, "a variable without the option")
	put(`{"encryptionEnabled":false,"retryLimit":9}`)
	requireNew(false, 9, "a tenant that declines it")
	put(`{}`)
	b.Sibling(t, withDefaults(`{}`)...)
	requireNew(true, 10, "a variable that clears the other options")
	b.Sibling(t, withDefaults(`{"encryptionEnabled":false}`)...)
	requireNew(false, 10, "a variable that ends it")
	put(encrypting)
	put(`{"retryLimit":10}`)
	put(`{"retryLimit":10,"encryptionEnabled":null}`)
	requireNew(true, 10, "a replacement of the tenant's")
}

func TestEncryptedErrorsAreShownFilteredAndGrouped(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	b.Configure(t, "q", encrypting)
	texts := []string{secret + " 1", secret + " 22", "timeout at 2026-01-02"}
	var acks []harness.Ack
	for i, text := range texts {
		b.PushQueued(t, harness.Item{Queue: "q", Partition: fmt.Sprint(i), TransactionID: fmt.Sprint("t", i), Payload: i})
		acks = append(acks, failing(b.PopPartition(t, "q", fmt.Sprint(i), ""), "dlq", text)...)
	}
	b.AckOK(t, "", acks...) // in one transaction
	require.Empty(t, placesOfSecret(t, b.DB))

	for path, want := range map[string]string{
		"/api/v1/dlq?queue=q":                              texts[1],
		"/api/v1/messages/" + acks[1].PartitionID + "/t1":  texts[1],
		"/api/v1/messages/search?queue=q&transactionId=t1": texts[1],
		"/api/v1/analytics/dlq-signatures?queue=q":         secret,
	} {
		body := string(b.Get(t, path).Body)
		require.Contains(t, body, want, path)
		require.NotContains(t, body, "authTag", path)
	}
	var summary struct {
		Causes []struct {
			Cause, Text, Example string
			Count                int
		}
	}
	b.Get(t, "/api/v1/dlq/summary?queue=q").Into(t, &summary)
	require.Len(t, summary.Causes, 2)
	first := summary.Causes[0]
	require.Equal(t, []any{secret + " <n>", 2, "timeout at <date>"}, []any{first.Text, first.Count, summary.Causes[1].Text})
	require.Contains(t, texts[:2], first.Example)
	require.NotEqual(t, harness.Value[string](t, b.DB, `SELECT queen.dlq_cause_v1($1)`, texts[0]), first.Cause, "it would confirm a guess")
	require.Len(t, b.DLQ(t, "q", "&cause="+first.Cause), 2)
	require.Len(t, b.DLQ(t, "q", "&errorContains="+url.QueryEscape(texts[1])), 1)
	require.Empty(t, b.DLQ(t, "q", "&errorContains=encrypted"))
	keyless := b.Sibling(t, noKey)
	requireMember(t, keyless.Get(t, "/api/v1/dlq?queue=q&errorContains=timeout"), http.StatusServiceUnavailable, "code", "encryption_key_missing")
	requireMember(t, keyless.Post(t, "/api/v1/dlq/redrive", `{"queue":"q","errorContains":"timeout"}`), http.StatusServiceUnavailable, "code", "encryption_key_missing")
	require.EqualValues(t, 1, b.Post(t, "/api/v1/dlq/redrive", `{"queue":"q","errorContains":"timeout"}`).Object(t)["replayed"])
	b.Delete(t, "/api/v1/dlq?queue=q&errorContains=22")
	require.Equal(t, texts[0], b.DLQ(t, "q", "")[0].ErrorMessage)

	t.Log("an envelope that a consumer sends as its error is not opened")
	stolen := harness.Value[string](t, b.DB, `SELECT sealed_error::TEXT FROM queen.log_dlq`)
	b.PushQueued(t, harness.Item{Queue: "thief", Payload: json.RawMessage(`{"sealedError":` + stolen + `}`)})
	b.AckOK(t, "", failing(b.Pop(t, "thief", ""), "dlq", stolen)...)
	require.NotContains(t, string(b.Get(t, "/api/v1/dlq?queue=thief").Body), secret)

	t.Log("each kind of text keeps its own key needed")
	rotated := b.Sibling(t, keyEnv(secondKey, firstKey)...)
	requireNeeded := func(want bool) {
		t.Helper()
		require.Equal(t, want, harness.Value[bool](t, b.DB, `SELECT $1 IN (SELECT key_id FROM queen.encryption_keys_v1())`, idOfKey(secondKey)))
	}
	rotated.Configure(t, "q", `{"onExhausted":"halt","retryLimit":0}`)
	p := rotated.PopPartition(t, "q", "2", "consumerGroup=g")
	requireNeeded(false)
	rotated.AckOK(t, "g", failing(p, "failed", secret)...)
	requireNeeded(true)
	rotated.Post(t, "/api/v1/consumer-groups/g/queues/q/partitions/2/resume", `{}`)
	requireNeeded(false)
	rotated.AckOK(t, "g", failing(rotated.PopPartition(t, "q", "2", "consumerGroup=g"), "dlq", secret)...)
	requireNeeded(true)
	rotated.Delete(t, "/api/v1/dlq?queue=q")
	requireNeeded(false)
	rotated.Post(t, "/api/v1/traces", `{"partitionId":"`+p.PartitionID+`","transactionId":"t2","data":{"a":1}}`)
	requireNeeded(true)
}

func TestSendToAnEncryptingQueueNeedsAGrantThatAllowsIt(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	db, role := b.DB, b.DB.Name+"_application"
	b.Configure(t, "q", encrypting)
	b.Configure(t, "plain", `{}`)
	app, err := pgx.Connect(t.Context(), db.Application(t, harness.Tenant()).URL())
	require.NoError(t, err)
	defer app.Close(t.Context())
	send := func(arguments string) error {
		_, err := app.Exec(t.Context(), `SELECT queen.send(`+arguments+`)`)
		return err
	}
	const rejected = "would store this one in the clear"
	require.ErrorContains(t, send(`'q', '1'`), rejected)
	require.ErrorContains(t, send(`'q', '1', deliver_at => now() + INTERVAL '1 day'`), rejected)
	require.NoError(t, send(`'unknown', '1'`))
	b.Put(t, "/api/v1/queue-defaults", `{"options":`+encrypting+`}`)
	require.ErrorContains(t, send(`'unknown', '1'`), rejected)
	require.NoError(t, send(`'plain', '1'`))

	db.Exec(t, `SELECT queen.grant_application($1, $2, allow_plaintext => true)`, role, harness.Tenant())
	require.NoError(t, send(`'q', '1'`))
	db.Exec(t, `UPDATE queen.application_roles SET origin = ''; SELECT queen.application_bind_v1()`)
	require.NoError(t, send(`'q', '1'`), "a grant that was stored anew")

	t.Log("a superuser inherits every role, but not this")
	db.Exec(t, `SELECT queen.queue_defaults_install_v1($1) FROM set_config('queen.current_key_id', 'any', TRUE)`, encrypting)
	_, err = db.Pool.Exec(t.Context(), `SELECT queen.send('q', '1')`)
	require.ErrorContains(t, err, rejected)

	db.Exec(t, `SELECT queen.grant_application($1, $2)`, role, harness.Tenant())
	require.ErrorContains(t, send(`'q', '1'`), rejected)
}

func TestADeletedQueueEncryptsWhenItIsCreatedAgain(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	b.Put(t, "/api/v1/queue-defaults", `{"options":{"encryptionEnabled":false,"leaseTime":9}}`)
	b.Configure(t, "q", encrypting)
	for by, create := range map[string]func(){
		"push":      func() {},
		"pop":       func() { b.Pop(t, "q", "consumerGroup=worker") },
		"configure": func() { b.Configure(t, "q", `{"encryptionEnabled":false}`) },
		"timer": func() {
			require.Equal(t, http.StatusOK, postTimers(t, b, timerOf("q", "k", 0, secretOf("timer"), "")).Status)
			require.Empty(t, placesOfSecret(t, b.DB))
			require.Zero(t, harness.Sweep(t, b.DB, keyEnv(firstKey), "run-once").Code)
			require.True(t, b.DB.HasQueue(t, "q"))
		},
	} {
		b.DeleteQueue(t, "q")
		create()
		b.PushQueued(t, secretItem("q", by))
		require.Empty(t, placesOfSecret(t, b.DB), by)
	}

	b.DeleteQueue(t, "q")
	b.DB.Exec(t, `SELECT queen.grant_application(current_user, $1)`, harness.Tenant())
	_, err := b.DB.Pool.Exec(t.Context(), `SELECT queen.send('q', '1')`)
	require.ErrorContains(t, err, "encrypts its payloads")
	require.Equal(t, true, b.Delete(t, "/api/v1/resources/queues/q/encryption").Object(t)["changed"])
	b.PushQueued(t, secretItem("q", "plain"))
	require.Contains(t, placesOfSecret(t, b.DB), "segments")

	t.Log("names that the defaults cover are not kept, or temporary queues would add up")
	b.Put(t, "/api/v1/queue-defaults", `{"options":`+encrypting+`}`)
	b.PushQueued(t, secretItem("temporary", "a"))
	b.DeleteQueue(t, "temporary")
	require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.encrypting_names`))
}

func TestDeletingAQueueDeletesWhatWouldCreateItAgain(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	for _, queue := range []string{"gone", "kept"} {
		b.PushQueued(t, harness.Item{Queue: queue, Payload: 1, DelayMs: 1})
		require.Equal(t, http.StatusOK, postTimers(t, b, timerOf(queue, "k", 0, "1", "")).Status)
		require.Equal(t, http.StatusOK, b.Put(t, schedulesPath+queue+"/k", `{"everyMs":60000,"payload":1}`).Status)
	}
	// More than one transaction deletes, and a sweeper has claimed some.
	b.DB.Exec(t, `INSERT INTO queen.log_timers (tenant_id, queue, timer_key, deliver_at, txn, message_id, payload, claim_token, claimed_until)
		SELECT $1, 'gone', n, now(), n, gen_random_uuid(), '1', gen_random_uuid(), now() + n % 2 * INTERVAL '1 hour' FROM generate_series(1, 5001) AS n`,
		harness.Tenant())
	require.Equal(t, true, b.Delete(t, "/api/v1/resources/queues/gone").Object(t)["deleted"])
	require.Equal(t, []string{"kept", "kept", "kept"}, harness.Value[[]string](t, b.DB, `SELECT ARRAY(
		SELECT queue::TEXT COLLATE "C" FROM queen.log_timers UNION ALL SELECT queue FROM queen.log_schedules UNION ALL SELECT queue FROM queen.log_staged_delayed)`))
	require.Zero(t, harness.Sweep(t, b.DB, nil, "run-once").Code)
	require.False(t, b.DB.HasQueue(t, "gone"))
}
