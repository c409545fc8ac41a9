package e2e_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	firstKey  = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
	secondKey = "FFEEDDCCBBAA99887766554433221100FFEEDDCCBBAA99887766554433221100"
	// secret is the text that must not be found in the database or in a log.
	secret     = "MARKER-of-a-secret"
	encrypting = `{"encryptionEnabled":true}`
)

// keyEnv returns the settings of a service that encrypts with current.
func keyEnv(current string, old ...string) []string {
	return []string{
		"QUEEN_ENCRYPTION_KEY=" + current, "QUEEN_ENCRYPTION_OLD_KEYS=" + strings.Join(old, " , "),
		"QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS=1000", "QUEEN_SWEEPER_MAX_ATTEMPTS=1", "LOG_LEVEL=debug",
	}
}

func idOfKey(key string) string {
	raw, _ := hex.DecodeString(key)
	sum := sha256.Sum256(raw)
	return hex.EncodeToString(sum[:8])
}

func neededKeys(t *testing.T, db *harness.Database) []string {
	t.Helper()
	return harness.Value[[]string](t, db, `SELECT ARRAY(SELECT key_id FROM queen.encryption_keys_v1())`)
}

// secretOf returns a payload with the marker. It has an escape that jsonb rejects.
func secretOf(path string) string { return fmt.Sprintf(`{"%s":"%s\u0000"}`, path, secret) }

func secretItem(queue, path string) harness.Item {
	return harness.Item{Queue: queue, TransactionID: path, Payload: json.RawMessage(secretOf(path))}
}

// timerOf returns a schedule operation. more holds further members, each with a leading comma.
func timerOf(queue, key string, delayMs int, payload, more string) string {
	return fmt.Sprintf(`{"payload":%q,"op":"schedule","queue":%q,"timerKey":%q,"txn":%[3]q,"delayMs":%d%s}`,
		base64.StdEncoding.EncodeToString([]byte(payload)), queue, key, delayMs, more)
}

func postTimers(t *testing.T, b *harness.Broker, ops ...string) harness.Response {
	t.Helper()
	return b.Post(t, "/api/v1/timers", `{"operations":[`+strings.Join(ops, ",")+`]}`)
}

// uncompressedZstd returns a zstd frame in which a short text stays readable.
func uncompressedZstd(text string) string {
	block := len(text)<<3 | 1
	return string([]byte{0x28, 0xb5, 0x2f, 0xfd, 0x20, byte(len(text)), byte(block), byte(block >> 8), 0}) + text
}

// placesOfSecret lists the tables that hold the marker as text, in hexadecimal or in base64, and
// "segments" if a decompressed segment holds it.
func placesOfSecret(t *testing.T, db *harness.Database) (places []string) {
	t.Helper()
	for _, table := range harness.Value[[]string](t, db,
		`SELECT array_agg(schemaname || '.' || tablename) FROM pg_tables WHERE schemaname LIKE 'queen%'`) {
		if holdsSecret(harness.Value[string](t, db, `SELECT COALESCE(string_agg(x::text, ' '), '') FROM `+table+` AS x`)) {
			places = append(places, table)
		}
	}
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	for _, blob := range harness.Value[[][]byte](t, db, `SELECT array_agg(blob) FROM queen.log_segments`) {
		raw, err := reader.Expand(blob)
		require.NoError(t, err)
		if holdsSecret(string(raw)) {
			return append(places, "segments")
		}
	}
	return places
}

func holdsSecret(text string) bool {
	forms := []string{secret, hex.EncodeToString([]byte(secret))}
	for skip := range 3 {
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(secret[skip:][:15])))
	}
	return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(text, form) })
}

// awaitPayloads pops and acknowledges until n messages have arrived, and returns their payloads.
func awaitPayloads(t *testing.T, b *harness.Broker, queue string, n int) (payloads []string) {
	t.Helper()
	harness.Eventually(t, time.Minute, "the messages of "+queue, func() bool {
		popped, err := b.TryPop(t.Context(), harness.PopPartitionPath(queue, "Default", "batch=100&autoAck=true"))
		require.NoError(t, err)
		payloads = append(payloads, popped.Payloads()...)
		return len(payloads) >= n
	})
	return payloads
}

// failNext dead-letters the next message of a queue.
func failNext(t *testing.T, b *harness.Broker, queue string) {
	t.Helper()
	require.True(t, b.AckOK(t, "", b.PopPartition(t, queue, "Default", "batch=1").Acks("dlq")...)[0].DLQ)
}

func TestEncryption(t *testing.T) {
	t.Parallel()
	in := harness.StartSetup(t, harness.Setup{Brokers: 1, NoMesh: true, Env: keyEnv(firstKey)})
	b, db := in.Broker, in.DB
	// The option is set through another broker. Without a mesh, b still has the earlier value cached.
	other := b.Sibling(t, keyEnv(firstKey)...)
	stale := func(queue string) string {
		b.PushQueued(t, harness.Item{Queue: queue, Partition: "earlier", Payload: 1})
		require.NotContains(t, other.Configure(t, queue, encrypting), "warnings")
		return queue
	}
	want := func(paths ...string) (payloads []string) {
		for _, path := range paths {
			payloads = append(payloads, secretOf(path))
		}
		return payloads
	}

	t.Log("pushes, alone and in a bundle")
	b.PushQueued(t, secretItem(stale("push"), "one"))
	b.PushQueued(t, secretItem(stale("bundle"), "a"), secretItem("push", "b"), harness.Item{Queue: "plain", Payload: 1})
	require.Equal(t, want("one", "b"), awaitPayloads(t, b, "push", 2))
	require.Equal(t, want("a"), awaitPayloads(t, b, "bundle", 1))
	require.Equal(t, "duplicate", b.Push(t, secretItem("push", "one"))[0].Status)
	require.Equal(t, true, b.Get(t, "/api/v1/status/queues/push").Object(t)["queue"].(map[string]any)["encryptionActive"])

	t.Log("browsing")
	require.Contains(t, string(b.Get(t, "/api/v1/messages?queue=bundle&partition=Default").Body), want("a")[0])
	detail := b.Get(t, "/api/v1/messages/"+db.PartitionID(t, "bundle", "Default")+"/a")
	require.Contains(t, string(detail.Body), want("a")[0])
	require.Equal(t, true, detail.Object(t)["isEncrypted"])

	t.Log("transactions")
	b.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(secretItem(stale("tx"), "tx"))}})
	require.Equal(t, want("tx"), awaitPayloads(t, b, "tx", 1))

	t.Log("timers")
	const zstd = `,"payloadZstd":true`
	require.Equal(t, http.StatusOK, postTimers(t, b,
		timerOf("plain", "clear", 3_600_000, "1", ""),
		timerOf(stale("timers"), "route", 0, want("route")[0], ""),
		timerOf("timers", "zstd", 0, uncompressedZstd(want("zstd")[0]), zstd),
		timerOf("timers", "broken", 0, secret, zstd)).Status)
	require.True(t, b.TransactRaw(t, `{"operations":[],"timers":[`+timerOf(stale("tx-timers"), "tx", 0, want("tx")[0], "")+","+
		timerOf("tx-timers", "zstd", 0, uncompressedZstd(want("zstd")[0]), zstd)+`]}`).Success)
	require.Empty(t, placesOfSecret(t, db), "while the timers wait")
	conflict := postTimers(t, b, timerOf(stale("conflict"), "k", 0, "1", `,"encrypted":true`))
	require.Equal(t, http.StatusBadRequest, conflict.Status)
	require.Contains(t, string(conflict.Body), "timers_encrypted_conflict")
	require.Contains(t, string(b.Post(t, "/api/v1/transaction",
		`{"operations":[],"timers":[`+timerOf(stale("tx-conflict"), "k", 0, "1", `,"encrypted":true`)+`]}`).Body), "timers_encrypted_conflict")

	t.Log("a timer from before the option waits for a sweeper with the key")
	require.Equal(t, http.StatusOK, postTimers(t, b, timerOf("early", "k", 0, want("early")[0], "")).Status)
	other.Configure(t, "early", encrypting)
	stolen := harness.Value[string](t, db, `SELECT convert_from(payload, 'UTF8') FROM queen.log_timers WHERE timer_key = 'route'`)
	forged := strings.Replace(stolen, idOfKey(firstKey), idOfKey(secondKey), 1)
	require.Equal(t, http.StatusOK, postTimers(t, b, timerOf("thief", "a", -2, stolen, `,"encrypted":true`), timerOf("thief", "b", -1, forged, `,"encrypted":true`)).Status)
	require.Zero(t, harness.Sweep(t, db, nil, "run-once").Code)
	require.Equal(t, 6, harness.Value[int](t, db, `SELECT count(*) FROM queen.log_timers WHERE deliver_at < now() AND claimed_until IS NULL`))
	sweeper := harness.StartSweeper(t, db, keyEnv(firstKey)...)
	require.ElementsMatch(t, want("route", "zstd"), awaitPayloads(t, b, "timers", 2))
	require.ElementsMatch(t, want("tx", "zstd"), awaitPayloads(t, b, "tx-timers", 2))
	require.Equal(t, want("early"), awaitPayloads(t, b, "early", 1))
	harness.Eventually(t, time.Minute, "the dead letter of a timer", func() bool { return len(b.DLQ(t, "timers", "")) == 1 })
	require.JSONEq(t, `{"$raw":"`+base64.StdEncoding.EncodeToString([]byte(secret))+`"}`, string(b.DLQ(t, "timers", "")[0].Data))

	t.Log("an envelope that a client sends is never opened")
	b.PushQueued(t, harness.Item{Queue: "thief", Payload: json.RawMessage(stolen)})
	require.Equal(t, []string{stolen, forged, stolen}, b.PopPartition(t, "thief", "Default", "consumerGroup=g&batch=3").Payloads())
	for range 3 {
		failNext(t, b, "thief")
	}
	letters := b.DLQ(t, "thief", "")
	require.JSONEq(t, stolen, string(letters[0].Data))
	require.Equal(t, http.StatusOK, b.Post(t, "/api/v1/dlq/"+letters[2].ID+"/replay", `{}`).Status)
	require.JSONEq(t, stolen, awaitPayloads(t, b, "thief", 1)[0])
	require.Equal(t, []string{idOfKey(firstKey)}, neededKeys(t, db))

	t.Log("dead letters and replays")
	b.PushQueued(t, secretItem(stale("dead"), "ack"), secretItem("dead", "tx"))
	failNext(t, b, "dead")
	b.Commit(t, harness.Transaction{Operations: []any{harness.AckOp(b.PopPartition(t, "dead", "Default", "batch=1").Acks("dlq")[0])}})
	letters = b.DLQ(t, "dead", "")
	require.Equal(t, want("tx", "ack"), []string{string(letters[0].Data), string(letters[1].Data)})
	require.Equal(t, http.StatusOK, b.Post(t, "/api/v1/dlq/"+letters[0].ID+"/replay", `{"queue":"`+stale("replayed")+`"}`).Status)
	require.Equal(t, want("tx"), awaitPayloads(t, b, "replayed", 1))
	b.PushQueued(t, harness.Item{Queue: "late", Payload: "clear"})
	other.Configure(t, "late", encrypting)
	failNext(t, b, "late")
	require.Equal(t, `"clear"`, string(b.DLQ(t, "late", "")[0].Data))
	require.Zero(t, harness.Value[int](t, db, `SELECT count(*) FROM queen.log_dlq WHERE payload = '"clear"'`))

	t.Log("an ack of a message whose sidecar is gone")
	b.PushQueued(t, secretItem(stale("old"), "old"))
	popped := b.PopPartition(t, "old", "Default", "")
	purge(t, b, popped.PartitionID, 1)
	other.AckOK(t, "", popped.Acks("completed")...)

	require.Empty(t, placesOfSecret(t, db))
	for _, log := range []string{b.Log(), other.Log(), sweeper.Log()} {
		require.False(t, holdsSecret(log))
		require.NotContains(t, log, firstKey)
	}
}
