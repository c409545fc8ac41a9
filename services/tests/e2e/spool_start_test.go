package e2e_test

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

var spoolKey = "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32)

func TestBrokerWithASpoolStartsDuringAnOutage(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*harness.Proxy){"stopped": (*harness.Proxy).Cut, "silent": (*harness.Proxy).Stall} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, dir := startSpooling(t, harness.Setup{Proxy: true, Ops: true, Sweepers: 1, Env: []string{spoolKey}, SweeperEnv: []string{spoolKey}})
			s.Configure(t, "secret", `{"encryptionEnabled":true}`)
			s.Kill()
			fail(s.Proxy)

			s.Launch(t, "QUEEN_BOOT_DB_WAIT_MS=0")
			harness.Eventually(t, spoolWait, "the broker is ready", func() bool { ready, _ := s.Ready(t.Context()); return ready })
			require.Equal(t, "buffered", s.Push(t, harness.Item{Queue: "secret", Partition: "p", Payload: "top-secret"})[0].Status)
			for _, path := range []string{"/health", harness.PopPath("secret", ""), "/api/v1/kv/carts/k", "/api/v1/ephemeral/pop?queue=q"} {
				require.Equal(t, http.StatusServiceUnavailable, s.Get(t, path).Status, path)
			}
			require.Equal(t, 1, int(s.Metric(t, "queen_file_buffer_pending")))
			file, err := os.ReadFile(spoolFiles(t, dir)[0])
			require.NoError(t, err)
			require.NotContains(t, string(file), "secret")

			s.Terminate(t)
			s.Launch(t)
			pushBuffered(t, s.Client, "secret", "p", 1, 2)
			s.Proxy.Heal()
			awaitDrained(t, s.Client, dir)
			harness.Eventually(t, spoolWait, "the broker is healthy", func() bool { return s.Get(t, "/health").Status == http.StatusOK })
			require.Zero(t, harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.log_segments WHERE key_id IS NULL`))
			require.Equal(t, []string{`"top-secret"`, "1"}, payloadsOf(t, s.Broker, "secret", "p"))
			s.Sweepers[0].AwaitPeers(t, 1, 0)
		})
	}
}

func TestBrokerThatStartedDuringAnOutageHonoursPushMaintenance(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Proxy: true})
	holdPushes(t, s.Client, true)
	s.Kill()
	s.Proxy.Cut()
	s.Launch(t)
	pushBuffered(t, s.Client, "orders", "p", 0, 1)

	s.Proxy.Heal()
	harness.Eventually(t, spoolWait, "the database is back", func() bool {
		return s.Get(t, "/api/v1/status/buffers").Object(t)["dbHealthy"] == true && s.Get(t, "/health").Status == http.StatusOK
	})
	pushBuffered(t, s.Client, "orders", "p", 1, 2)
	require.False(t, s.DB.HasQueue(t, "orders"))
	holdPushes(t, s.Client, false)
	awaitDrained(t, s.Client, dir)
	require.Equal(t, []string{"0", "1"}, payloadsOf(t, s.Broker, "orders", "p"))
}

// The harness also checks each response against the OpenAPI description.
func TestBrokerThatStartedDuringAnOutageServesOnlyPushes(t *testing.T) {
	t.Parallel()
	s, _ := startSpooling(t, harness.Setup{Proxy: true, Sweepers: 1, Env: harness.TenancyByHeader()})
	s.Kill()
	s.Proxy.Cut()
	s.Launch(t)
	c, ids := s.WithTenantHeader(harness.DefaultTenant), ownerIDs{zeroUUID, zeroUUID, zeroUUID, zeroUUID}
	for _, route := range describedRoutes(t, c) {
		ids.send(t, c, attempt{route: route})
	}
	for _, a := range allWrites(`{"leaseId":"{leaseId}","partitionId":"00000000-0000-8f00-8000-000000000001","offset":0}`) {
		if res := ids.send(t, c, a); a.route != "POST /api/v1/push" {
			require.Equal(t, http.StatusServiceUnavailable, res.Status, "%v: %s", a, res)
		}
	}
}

func TestSpoolHidesNoMistakeAtStartup(t *testing.T) {
	t.Parallel()
	s, _ := startSpooling(t, harness.Setup{Proxy: true, Env: []string{spoolKey}})
	s.Configure(t, "secret", `{"encryptionEnabled":true}`)
	s.PushEach(t, "secret", "p", 1)
	s.Kill()

	out, err := s.Run(t, []string{"QUEEN_BOOT_DB_WAIT_MS=3000", "PG_DATABASE=misspelt"})
	require.Error(t, err)
	require.Contains(t, out, `misspelt`)
	require.NotContains(t, out, "broker is ready")

	s.Proxy.Cut()
	out, err = s.Run(t, []string{"QUEEN_BOOT_DB_WAIT_MS=0", "QUEEN_ENCRYPTION_KEY="})
	require.Error(t, err)
	require.Contains(t, out, "the spool was last used with an encryption key")
	require.NotContains(t, out, "broker is ready")

	// On a new folder it cannot know, but it does not drain in the clear.
	dir := t.TempDir()
	s.Launch(t, "QUEEN_ENCRYPTION_KEY=", "FILE_BUFFER_DIR="+dir)
	pushBuffered(t, s.Client, "secret", "other", 0, 1)
	s.Proxy.Heal()
	harness.Eventually(t, spoolWait, "the drain waits", func() bool { return s.Metric(t, "queen_file_buffer_key_missing") == 1 })
	s.Terminate(t)
	waits := strings.Count(s.Log(), "has no key; set QUEEN_ENCRYPTION_KEY")
	s.Launch(t, strings.Replace(spoolKey, "_KEY", "_OLD_KEYS", 1))
	harness.Eventually(t, spoolWait, "a key that only decrypts is not enough", func() bool {
		return strings.Count(s.Log(), "has no key; set QUEEN_ENCRYPTION_KEY") > waits
	})
	s.Kill()
	s.Launch(t, spoolKey, "QUEEN_ENCRYPTION_OLD_KEYS=")
	awaitDrained(t, s.Client, dir)
	require.Equal(t, 2, harness.Value[int](t, s.DB, `SELECT count(key_id) FROM queen.log_segments`))
}
