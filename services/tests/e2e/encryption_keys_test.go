package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestABrokerWithoutTheKey(t *testing.T) {
	t.Parallel()
	in := harness.StartSetup(t, harness.Setup{Brokers: 1, NoMesh: true, Ops: true})
	keyless, db, id := in.Broker, in.DB, idOfKey(firstKey)
	awaitReady := func(want bool) (why string) {
		harness.Eventually(t, time.Minute, fmt.Sprint("readiness ", want), func() (ready bool) {
			keyless.Configure(t, "other", `{}`) // brings the next check forward
			ready, why = keyless.Ready(t.Context())
			return ready == want
		})
		return why
	}

	t.Log("it delivers what precedes the first encrypted message, and claims nothing after that")
	keyless.PushQueued(t, harness.Item{Queue: "q", Payload: 1})
	keyed := keyless.Sibling(t, keyEnv(firstKey)...)
	keyed.Configure(t, "q", `{"encryptionEnabled":true,"namespace":"q"}`)
	require.Equal(t, false, keyless.Get(t, "/api/v1/status/queues/q").Object(t)["queue"].(map[string]any)["encryptionActive"])
	harness.Eventually(t, time.Minute, "the metric", func() bool { return keyless.Metric(t, "queen_encryption_missing_keys") == 1 })
	keyed.PushQueued(t, secretItem("q", "a"), secretItem("q", "b"))
	require.Equal(t, []string{"1"}, keyless.PopPartition(t, "q", "Default", "batch=10&autoAck=true").Payloads())
	for _, path := range []string{
		harness.PopPartitionPath("q", "Default", "autoAck=true"), harness.PopPath("q", ""), "/api/v1/pop?namespace=q",
		"/api/v1/messages/" + db.PartitionID(t, "q", "Default") + "/a",
	} {
		response := keyless.Get(t, path)
		require.Equal(t, http.StatusServiceUnavailable, response.Status, "%s: %s", path, response)
		require.Contains(t, string(response.Body), id)
	}
	require.NotContains(t, string(keyless.Get(t, "/api/v1/messages?queue=q").Body), "authTag")
	require.Contains(t, awaitReady(false), id)
	require.Contains(t, keyless.Log(), id)

	t.Log("it stores a dead letter, but neither shows nor replays it")
	popped := keyed.PopPartition(t, "q", "Default", "batch=1")
	require.Equal(t, []string{secretOf("a")}, popped.Payloads())
	require.Equal(t, 1, popped.Messages[0].DeliveryAttempt)
	keyless.AckOK(t, "", failing(popped, "dlq", secret)...)
	require.Empty(t, placesOfSecret(t, db))
	letter := keyless.DLQ(t, "q", "")[0]
	require.Equal(t, "null", string(letter.Data))
	require.Contains(t, letter.ErrorMessage, "could not encrypt it")
	require.Contains(t, keyless.Post(t, "/api/v1/dlq/"+letter.ID+"/replay", `{}`).Object(t)["error"], id)
	require.Equal(t, secretOf("a"), string(keyed.DLQ(t, "q", "")[0].Data))

	t.Log("the key is needed until the last row that uses it is gone")
	require.Equal(t, http.StatusOK, postTimers(t, keyed, timerOf("q", "k", 3_600_000, "1", "")).Status)
	const kinds = `SELECT concat(messages, dead_letters, timers) FROM queen.encryption_keys_v1()`
	require.Equal(t, "ttt", harness.Value[string](t, db, kinds))
	keyed.Delete(t, "/api/v1/dlq?queue=q")
	require.Equal(t, "tft", harness.Value[string](t, db, kinds))
	keyed.Delete(t, "/api/v1/timers/q/k")
	require.Equal(t, "tff", harness.Value[string](t, db, kinds))
	keyed.DeleteQueue(t, "q")
	require.Empty(t, neededKeys(t, db))
	awaitReady(true)
}

func TestAChangedCiphertextIsNotDelivered(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	b.Configure(t, "q", encrypting)
	b.PushQueued(t, secretItem("q", "a"))
	// This also removes the zstd checksum, so that only the cipher can notice the change.
	b.DB.Exec(t, `UPDATE queen.log_segments SET blob = set_byte(
		overlay(substring(blob FOR length(blob) - 4) PLACING 'AAAAAAAA' FROM position('{"encrypted":"' IN blob) + 14), 4, get_byte(blob, 4) & ~4)`)
	response := b.Get(t, harness.PopPartitionPath("q", "Default", ""))
	require.Equal(t, "segment_corrupt", response.Object(t)["code"])
	require.Contains(t, response.Object(t)["detail"], "authentication")
}

// TestKeysRotateUnderLoad replaces three brokers one at a time, in the two steps of the manual.
func TestKeysRotateUnderLoad(t *testing.T) {
	t.Parallel()
	first := harness.StartOne(t, keyEnv(firstKey)...)
	first.Configure(t, "q", `{"encryptionEnabled":true,"leaseTime":3600}`)
	var (
		mu       sync.RWMutex // protects brokers; a request holds it, so that no broker is stopped under one
		brokers  = []*harness.Broker{first, first.Sibling(t, keyEnv(firstKey)...), first.Sibling(t, keyEnv(firstKey)...)}
		rounds   atomic.Int64
		sent     = make([][]string, longtest.Pick(2, 16))
		failures = make([]error, len(sent))
		workers  sync.WaitGroup
	)
	// round pushes through one broker and consumes through the others. The consumer stays a few
	// messages behind, so that it reads what earlier brokers wrote.
	round := func(w, n int) error {
		mu.RLock()
		defer mu.RUnlock()
		const lag = 5
		partition := strconv.Itoa(w)
		results, err := brokers[n%3].TryPush(t.Context(), harness.Item{Queue: "q", Partition: partition, Payload: fmt.Sprint(secret, n)})
		if err != nil || results[0].Status != "queued" {
			return fmt.Errorf("push: %v: %w", results, err)
		}
		if sent[w] = append(sent[w], strconv.Quote(fmt.Sprint(secret, n))); n < lag {
			return nil
		}
		popped, err := brokers[(n+2)%3].TryPop(t.Context(), harness.PopPartitionPath("q", partition, "batch=1"))
		if err != nil || !slices.Equal(popped.Payloads(), sent[w][n-lag:][:1]) {
			return fmt.Errorf("pop %d: %s: %w", n-lag, popped.Response, err)
		}
		_, err = brokers[(n+1)%3].TryAck(t.Context(), "", popped.Acks("completed")...)
		return err
	}
	ctx, stop := context.WithCancel(t.Context())
	defer workers.Wait()
	defer stop()
	for w := range sent {
		workers.Go(func() {
			defer stop()
			for n := 0; ctx.Err() == nil && failures[w] == nil; n++ {
				failures[w] = round(w, n)
				rounds.Add(1)
			}
		})
	}
	for _, env := range [][]string{keyEnv(firstKey, secondKey), keyEnv(secondKey, firstKey)} {
		for i := range 3 {
			next := first.Sibling(t, env...)
			mu.Lock()
			previous := brokers[i]
			brokers[i] = next
			mu.Unlock()
			previous.Terminate(t)
			until := rounds.Load() + int64(longtest.Pick(20, 2000))
			harness.Eventually(t, time.Minute, "traffic", func() bool { return rounds.Load() >= until || ctx.Err() != nil })
		}
	}
	stop()
	workers.Wait()
	for w := range sent {
		require.NoError(t, failures[w])
		all := brokers[0].PopPartition(t, "q", strconv.Itoa(w), "consumerGroup=audit&batch=10000")
		require.Equal(t, sent[w], all.Payloads())
	}
	require.Empty(t, placesOfSecret(t, first.DB))
	require.ElementsMatch(t, []string{idOfKey(firstKey), idOfKey(secondKey)}, neededKeys(t, first.DB))

	t.Log("retention ends the need for the keys")
	brokers[0].Configure(t, "q", `{"encryptionEnabled":true,"retentionEnabled":true,"retentionSeconds":1}`)
	harness.StartMaintainer(t, first.DB)
	harness.Eventually(t, time.Minute, "retention", func() bool { return len(neededKeys(t, first.DB)) == 0 })
}
