package compat_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestTheReleaseNeverHandsOutCiphertext(t *testing.T) {
	t.Parallel()
	released := releases[0] // the only one without encryption
	db, key := harness.NewDatabaseFor(t, true), encryptionKey
	old := released.StartBroker(t, db, key)
	released.StartSweeper(t, db, "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS=1000")
	upgraded := current.StartBroker(t, db, key)

	post(t, upgraded, "/api/v1/configure", `{"queue":"q","options":{"encryptionEnabled":true,"leaseTime":3600,"namespace":"q"}}`)
	upgraded.PushQueued(t, items("q", "p", "m", `"first"`, `"second"`)...)
	apply(t, upgraded, "/api/v1/timers", timer("q", "sealed", 0, `"timer"`))
	partition := db.PartitionID(t, "q", "p")
	for _, path := range []string{
		harness.PopPartitionPath("q", "p", "autoAck=true"), harness.PopPath("q", ""), harness.PopPath("q", "autoAck=true&partitions=4"),
		"/api/v1/pop?namespace=q", "/api/v1/messages?queue=q", "/api/v1/messages/" + partition + "/m-0",
	} {
		require.NotContains(t, string(old.Get(t, path).Body), "authTag", path)
	}

	// The release has spent no lease, and cannot turn the message into a dead letter without its key id.
	popped := upgraded.PopPartition(t, "q", "p", "batch=1")
	require.Equal(t, []string{`"first"`}, popped.Payloads())
	require.Equal(t, 1, popped.Messages[0].DeliveryAttempt)
	require.False(t, old.Ack(t, "", popped.Acks("dlq")...)[0].DLQ)
	require.Empty(t, upgraded.DLQ(t, "q", ""))
	upgraded.AckOK(t, "", popped.Acks("dlq")...)

	letter := old.DLQ(t, "q", "")[0]
	require.Equal(t, "null", string(letter.Data))
	require.NotEqual(t, http.StatusOK, old.Post(t, "/api/v1/dlq/"+letter.ID+"/replay", `{}`).Status)
	require.Equal(t, `"first"`, string(upgraded.DLQ(t, "q", "")[0].Data))
	require.Equal(t, []string{`"second"`}, upgraded.PopPartition(t, "q", "p", "batch=10&autoAck=true").Payloads())

	// The released sweeper fires a later timer of another queue, and passes over the encrypted one.
	apply(t, upgraded, "/api/v1/timers", timer("plain", "later", 0, `"plain"`))
	require.Equal(t, []string{`"plain"`}, pop(t, old, "plain", "").Payloads())
	require.Equal(t, 1, harness.Value[int](t, db, `SELECT count(*) FROM queen.log_timers WHERE claimed_until IS NULL`))
	current.StartSweeper(t, db, key)
	require.Equal(t, []string{`"timer"`}, pop(t, upgraded, "q", "").Payloads())
}
