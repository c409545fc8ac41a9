package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// pushInBackground starts a push of one message. The function that it returns waits for the result, also of a 503.
func pushInBackground(t *testing.T, b *harness.Broker, item harness.Item) func() harness.PushResult {
	t.Helper()
	var response harness.Response
	body, err := json.Marshal(members{"items": []harness.Item{item}})
	require.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		response, err = b.Call(t.Context(), http.MethodPost, "/api/v1/push", body)
	}()
	return func() harness.PushResult {
		<-done
		require.NoError(t, err)
		var results []harness.PushResult
		require.NoError(t, json.Unmarshal(response.Body, &results), response)
		return results[0]
	}
}

func TestPushWhoseFirstAttemptArrivesLateIsStoredOnce(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
	for _, window := range []int{0, 3600} {
		for _, id := range []string{"", "own"} {
			q := fmt.Sprint(queueName(t), "-", window, id)
			s.Configure(t, q, fmt.Sprintf(`{"dedupWindowSeconds":%d}`, window))
			s.PushQueued(t, harness.Item{Queue: q, Payload: 0})
			first := s.Proxy.DelayStatement("log_push_multi")
			s.PushQueued(t, harness.Item{Queue: q, TransactionID: id, Payload: 1})
			first.Release()
			<-first.Done
			require.Equal(t, 2, storedMessages(t, s.Broker, q), q)
		}
	}
}

// deletions remove what shows that the message at offset 1 of partition p was stored.
var deletions = map[string]func(t *testing.T, b *harness.Broker, queue string){
	"nothing": func(*testing.T, *harness.Broker, string) {},
	"segment": func(t *testing.T, b *harness.Broker, q string) {
		t.Helper()
		evict(t, b, b.DB.PartitionID(t, q, "p"), 2)
	},
	"sidecar": func(t *testing.T, b *harness.Broker, q string) {
		t.Helper()
		purge(t, b, b.DB.PartitionID(t, q, "p"), 2)
	},
	"both": func(t *testing.T, b *harness.Broker, q string) {
		t.Helper()
		evict(t, b, b.DB.PartitionID(t, q, "p"), 2)
		purge(t, b, b.DB.PartitionID(t, q, "p"), 2)
	},
	"queue": func(t *testing.T, b *harness.Broker, q string) {
		t.Helper()
		b.DB.Exec(t, `SELECT queen.delete_queue_v1(name, tenant_id) FROM queen.queues WHERE name = $1`, q)
	},
}

func TestPushIsNotStoredAgainWhenItsFirstCopyIsGone(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{"QUEEN_PUSH_DEADLINE_MS=60000"}})
	for i, c := range []struct {
		deleted, id, status string
		window              int
	}{
		{"nothing", "own", "queued", 0},
		{"segment", "", "queued", 0},
		{"segment", "own", "queued", 3600},
		{"segment", "own", "failed", 1},
		{"sidecar", "", "queued", 0},
		{"both", "", "failed", 3600},
		{"queue", "", "failed", 3600},
	} {
		q := fmt.Sprint(queueName(t), "-", i)
		s.Configure(t, q, fmt.Sprintf(`{"dedupWindowSeconds":%d}`, c.window))
		s.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 0})
		search := s.Proxy.HoldStatement("log_recent_writes_v1")
		s.Proxy.DropResponse("log_push_multi")
		wait := pushInBackground(t, s.Broker, harness.Item{Queue: q, Partition: "p", TransactionID: c.id, Payload: 1})
		<-search.Caught
		deletions[c.deleted](t, s.Broker, q)
		stored := storedMessages(t, s.Broker, q)
		search.Release()
		result := wait()
		require.Equal(t, c.status, result.Status, "%+v: %+v", c, result)
		if c.status == "failed" {
			require.Contains(t, result.Detail, "may have committed")
		}
		require.Equal(t, stored, storedMessages(t, s.Broker, q), "%+v", c)
	}
}

func TestPushIsNotStoredAgainWhenTheSearchForItArrivesLate(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{"QUEEN_PUSH_DEADLINE_MS=60000"}})
	for _, c := range []struct {
		deleted, status string
		delay           time.Duration
	}{
		{"queue", "failed", time.Second},
		{"nothing", "queued", 6 * time.Second}, // more than the search allows for an adjusted clock
	} {
		q := c.deleted
		s.Configure(t, q, `{"dedupWindowSeconds":0}`)
		s.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 0})
		search := s.Proxy.HoldStatement("log_recent_writes_v1")
		s.Proxy.DropResponse("log_push_multi")
		wait := pushInBackground(t, s.Broker, harness.Item{Queue: q, Partition: "p", Payload: 1})
		<-search.Caught
		deletions[c.deleted](t, s.Broker, q)
		stored := storedMessages(t, s.Broker, q)
		time.Sleep(c.delay)
		search.Release()
		require.Equal(t, c.status, wait().Status, q)
		require.Equal(t, stored, storedMessages(t, s.Broker, q), q)
	}
}

func TestSpoolDoesNotStoreAgainWhatMayHaveBeenDeleted(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Proxy: true, Env: []string{"QUEEN_PUSH_DEADLINE_MS=600000"}})
	b := s.Broker
	failed := func() []string { return spoolFiles(t, filepath.Join(dir, "failed")) }
	for rejected, deleted := range []string{"sidecar", "both"} {
		q := deleted
		b.Configure(t, q, `{}`) // if it encrypts, the first push finds that out, and the next needs only one call
		b.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 0})
		held := s.Proxy.HoldResponse("log_push_multi")
		wait := pushInBackground(t, b, harness.Item{Queue: q, Partition: "p", Payload: 1})
		<-held.Caught
		require.Equal(t, 2, storedMessages(t, b, q))
		s.Proxy.Cut()
		require.Equal(t, "buffered", wait().Status)
		pushBuffered(t, s.Client, q, "p", 2, 3)
		deletions[deleted](t, b, q)
		s.Proxy.Heal()
		awaitDrained(t, s.Client, dir)
		require.Equal(t, 3, storedMessages(t, b, q))
		require.Len(t, failed(), rejected)
	}
	require.Contains(t, b.Log(), "may have been stored and deleted")

	b.Terminate(t)
	require.NoError(t, os.Rename(failed()[0], filepath.Join(dir, filepath.Base(failed()[0]))))
	b.Restart(t)
	awaitDrained(t, s.Client, dir)
	require.Equal(t, []string{"2", "1"}, payloadsOf(t, b, "both", "p"), "an operator can have it stored")
}
