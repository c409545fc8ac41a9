package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const spoolWait = 30 * time.Second

// startSpooling starts one broker with a spool, and returns its folder.
func startSpooling(t *testing.T, setup harness.Setup) (*harness.Installation, string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "spool")
	setup.Brokers, setup.Env = 1, append(setup.Env, "FILE_BUFFER_DIR="+dir)
	return harness.StartSetup(t, setup), dir
}

func holdPushes(t *testing.T, c *harness.Client, on bool) map[string]any {
	t.Helper()
	a := c.Post(t, "/api/v1/system/maintenance", fmt.Sprintf(`{"enabled":%t}`, on))
	require.Equal(t, http.StatusOK, a.Status, a)
	return a.Object(t)
}

// pushBuffered pushes the payloads from to to-1 to one partition, and requires that they are spooled.
func pushBuffered(t *testing.T, c *harness.Client, queue, partition string, from, to int) []harness.PushResult {
	t.Helper()
	var items []harness.Item
	for i := from; i < to; i++ {
		items = append(items, harness.Item{Queue: queue, Partition: partition, Payload: i})
	}
	results := c.Push(t, items...)
	for _, r := range results {
		require.Equal(t, "buffered", r.Status, r)
	}
	return results
}

func spoolFiles(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.buf"))
	require.NoError(t, err)
	return files
}

// awaitDrained waits until the folder has no file left and the broker has seen the database return.
func awaitDrained(t *testing.T, c *harness.Client, dir string) {
	t.Helper()
	harness.Eventually(t, spoolWait, "the spool is drained", func() bool {
		s := c.Get(t, "/api/v1/status/buffers").Object(t)
		return len(spoolFiles(t, dir)) == 0 && s["pending"] == 0.0 && s["dbHealthy"] == true
	})
}

func payloadsOf(t *testing.T, b *harness.Broker, queue, partition string) []string {
	t.Helper()
	return drain(t, b, harness.PopPartitionPath(queue, partition, "batch=1000"))
}

// The cases share one broker and run in order, because each switches its push maintenance.
//
//nolint:tparallel // the cases share one broker
func TestSpoolDuringMaintenance(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Env: []string{"FILE_BUFFER_MAX_BYTES=100000"}})
	b, c := s.Broker, s.Client
	resume := func(t *testing.T) {
		t.Helper()
		holdPushes(t, c, false)
		awaitDrained(t, c, dir)
	}

	t.Run("messages keep their ids and order, and duplicates are dropped", func(t *testing.T) {
		item := func(id string, payload int) harness.Item {
			return harness.Item{Queue: "ids", Partition: "p", TransactionID: id, Payload: payload}
		}
		b.PushQueued(t, item("old", 0))
		long := b.PushTogether(t, "ids", "long", 100) // a window that the drain loads into the cache
		holdPushes(t, c, true)
		first := b.Push(t, item("a", 1), item("a", 91), item("", 2))
		require.Equal(t, []string{"buffered", "duplicate", "buffered"}, []string{first[0].Status, first[1].Status, first[2].Status})
		require.Equal(t, first[0].MessageID, first[1].MessageID)
		b.Push(t, item("old", 92), item("a", 93), item("b", 3))
		b.Push(t, harness.Item{Queue: "ids", Partition: "long", TransactionID: long[7], Payload: 94})

		state := b.Get(t, "/api/v1/system/maintenance").Object(t)
		require.EqualValues(t, 6, state["bufferedMessages"])
		require.EqualValues(t, 6, b.Metric(t, "queen_file_buffer_pending"))
		info, err := os.Stat(spoolFiles(t, dir)[0])
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
		require.EqualValues(t, info.Size(), b.Metric(t, "queen_file_buffer_bytes"))
		require.Equal(t, 2, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_segments`), "the drain is paused")

		resume(t)
		got := b.PopPartition(t, "ids", "p", "batch=10")
		require.Equal(t, numbers(0, 4), got.Payloads())
		require.Equal(t, []string{"old", "a", first[2].TransactionID, "b"}, got.IDs())
		require.Equal(t, []string{first[0].MessageID, first[2].MessageID}, []string{got.Messages[1].ID, got.Messages[2].ID})
		require.EqualValues(t, 3, b.Metric(t, `queen_file_buffer_drained_total{result="duplicate"}`))
		b.PushQueued(t, item("c", 4))
	})

	t.Run("a full spool rejects a whole request", func(t *testing.T) {
		holdPushes(t, c, true)
		big := harness.Item{Queue: "full", Partition: "p", Payload: strings.Repeat("x", 30_000)}
		require.Equal(t, "buffered", b.Push(t, big, big)[1].Status)
		a := b.Post(t, "/api/v1/push", mustJSON(t, map[string]any{"items": []harness.Item{big, big}}))
		require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
		require.NotEmpty(t, a.Header.Get("Retry-After"))
		require.Contains(t, string(a.Body), "FILE_BUFFER_MAX_BYTES")
		require.Equal(t, "buffered", b.Push(t, big)[0].Status, "what fits is still accepted")
		require.EqualValues(t, 2, b.Metric(t, "queen_file_buffer_failed"))
		resume(t)
		require.Len(t, payloadsOf(t, b, "full", "p"), 3)
	})

	t.Run("a rejected message holds up no other and can be moved back", func(t *testing.T) {
		b.DB.Exec(t, `ALTER TABLE queen.log_partitions ADD CONSTRAINT no_bad CHECK (name <> 'bad')`)
		holdPushes(t, c, true)
		pushBuffered(t, c, "rejected", "good", 0, 20)
		pushBuffered(t, c, "rejected", "bad", 0, 2)
		pushBuffered(t, c, "rejected", "good", 20, 40)
		resume(t)
		require.Equal(t, numbers(0, 40), payloadsOf(t, b, "rejected", "good"))
		require.EqualValues(t, 2, b.Metric(t, "queen_file_buffer_failed_files"))
		require.Contains(t, b.Log(), "a message cannot be stored and was moved to the folder failed")

		b.DB.Exec(t, `ALTER TABLE queen.log_partitions DROP CONSTRAINT no_bad`)
		b.Terminate(t)
		for _, file := range spoolFiles(t, filepath.Join(dir, "failed")) {
			require.NoError(t, os.Rename(file, filepath.Join(dir, filepath.Base(file))))
		}
		b.Restart(t)
		awaitDrained(t, c, dir)
		require.Equal(t, numbers(0, 2), payloadsOf(t, b, "rejected", "bad"))
	})

	t.Run("a torn file loses only its torn record, and a restored one repeats nothing", func(t *testing.T) {
		b.Configure(t, "torn", `{"dedupWindowSeconds":0}`)
		holdPushes(t, c, true)
		pushBuffered(t, c, "torn", "p", 0, 10)
		b.Kill()
		file := spoolFiles(t, dir)[0]
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		torn := data[:len(data)-3]
		require.NoError(t, os.WriteFile(file, torn, 0o600))
		b.Restart(t)
		pushBuffered(t, c, "torn", "p", 9, 12)
		resume(t)
		require.FileExists(t, filepath.Join(dir, "failed", filepath.Base(file)))

		b.Terminate(t)
		require.NoError(t, os.WriteFile(file, torn, 0o600))
		b.Restart(t)
		awaitDrained(t, c, dir)
		require.Equal(t, numbers(0, 12), payloadsOf(t, b, "torn", "p"))
	})

	t.Run("a second broker on the folder stops, and so does one without a usable folder", func(t *testing.T) {
		out, err := b.Run(t, nil)
		require.Error(t, err)
		require.Contains(t, out, "another broker uses this folder")
		out, err = b.Run(t, []string{"FILE_BUFFER_DIR=" + filepath.Join(dir, "lock")})
		require.Error(t, err)
		require.Contains(t, out, "cannot be used")
	})

	t.Run("a stopping broker says what it leaves behind", func(t *testing.T) {
		holdPushes(t, c, true)
		pushBuffered(t, c, "left", "p", 0, 3)
		b.Terminate(t)
		require.Regexp(t, `the spool is not empty.*count\W+3`, b.Log())
	})
}

func TestASpooledMessageStaysEncryptedIfItsQueueIsDeleted(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Env: []string{"QUEEN_ENCRYPTION_KEY=" + strings.Repeat("a1", 32)}})
	s.Configure(t, "patients", `{"encryptionEnabled":true}`)
	holdPushes(t, s.Client, true)
	s.Push(t, harness.Item{Queue: "patients", Payload: "diagnosis"})
	require.Equal(t, http.StatusOK, s.Delete(t, "/api/v1/resources/queues/patients").Status)
	holdPushes(t, s.Client, false)
	awaitDrained(t, s.Client, dir)
	require.Equal(t, []string{`"diagnosis"`}, s.Pop(t, "patients", "wait=true").Payloads())
	require.Zero(t, harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.log_segments WHERE key_id IS NULL`))
}

func TestSpoolKeepsTenantsApartAndEncrypts(t *testing.T) {
	t.Parallel()
	key, other := strings.Repeat("a1", 32), strings.Repeat("b2", 32)
	s, dir := startSpooling(t, harness.Setup{Env: append(harness.TenancyByClaim(), "QUEEN_ENCRYPTION_KEY="+key)})
	const tenantA, tenantB = "aaaaaaaa-0000-4000-8000-000000000001", "bbbbbbbb-0000-4000-8000-000000000002"
	a, b := s.WithSubject(tenantA, "private-producer"), s.WithToken(tenantB)
	a.Configure(t, "private-name", `{"encryptionEnabled":true}`)
	holdPushes(t, a, true)
	a.Push(t, harness.Item{Queue: "private-name", Payload: "private-a"})
	b.Push(t, harness.Item{Queue: "private-name", Payload: "private-b"})
	large := strings.Repeat("x", 3<<20) // more than one round of the drain
	a.Push(t, harness.Item{Queue: "large", Payload: large})
	s.Terminate(t)
	data, err := os.ReadFile(spoolFiles(t, dir)[0])
	require.NoError(t, err)
	require.NotContains(t, string(data), "private-")

	// The folder is drained by other brokers, as one that was left behind.
	env := append(harness.TenancyByClaim(), "FILE_BUFFER_DIR="+dir, "QUEEN_ENCRYPTION_KEY="+other)
	keyless := s.Sibling(t, env...)
	keyless.Client = keyless.WithToken(tenantA)
	holdPushes(t, keyless.Client, false)
	harness.Eventually(t, spoolWait, "the missing key is reported", func() bool { return keyless.Metric(t, "queen_file_buffer_key_missing") == 1 })
	require.EqualValues(t, 3, keyless.Metric(t, "queen_file_buffer_pending"))
	keyless.Terminate(t)

	rotated := s.Sibling(t, append(env, "QUEEN_ENCRYPTION_OLD_KEYS="+key)...)
	a, b = rotated.WithToken(tenantA), rotated.WithToken(tenantB)
	awaitDrained(t, a, dir)
	got := a.Pop(t, "private-name", "batch=10")
	require.Equal(t, []string{`"private-a"`}, got.Payloads())
	require.Equal(t, new("private-producer"), got.Messages[0].ProducerSub)
	require.Equal(t, []string{`"private-b"`}, b.Pop(t, "private-name", "batch=10").Payloads())
	require.True(t, slices.Equal([]string{`"` + large + `"`}, a.Pop(t, "large", "").Payloads()), "the large payload differs")
	require.Equal(t, []string{tenantA}, harness.Value[[]string](t, s.DB, `SELECT array_agg(q.tenant_id::TEXT) FROM queen.log_segments AS s
		JOIN queen.log_partitions AS p ON p.id = s.partition_id JOIN queen.queues AS q ON q.id = p.queue_id WHERE s.key_id IS NOT NULL`))
}
