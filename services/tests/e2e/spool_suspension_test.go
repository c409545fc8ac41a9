package e2e_test

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// tenantSpool is an encrypting broker with a spool behind a proxy, and a tenant to suspend. The default tenant stays
// active. Both have a queue q without a dedup window. The state changes in SQL, which also works while the broker is cut off.
type tenantSpool struct {
	*harness.Installation
	dir, id       string
	tenant, other *harness.Client
}

func startTenantSpool(t *testing.T) *tenantSpool {
	t.Helper()
	s := &tenantSpool{id: uuid.NewString()}
	s.Installation, s.dir = startSpooling(t, harness.Setup{Proxy: true, Env: append(harness.TenancyByHeader(),
		spoolKey, "FILE_BUFFER_EVENTS_PER_FILE=10", "QUEEN_SERVER_ID=spooler")})
	s.tenant, s.other = s.WithTenantHeader(s.id), s.WithTenantHeader(harness.DefaultTenant)
	s.tenant.Configure(t, "q", `{"dedupWindowSeconds":0}`)
	s.other.Configure(t, "q", `{"dedupWindowSeconds":0}`)
	return s
}

func (s *tenantSpool) suspend(t *testing.T, cause string) {
	t.Helper()
	s.DB.Exec(t, `SELECT queen.tenants_suspend_v1(ARRAY[$1::UUID], $2)`, s.id, cause)
}

func (s *tenantSpool) erase(t *testing.T) {
	t.Helper()
	s.DB.Exec(t, `UPDATE queen.suspended_tenants SET state = 'erased'`)
}

func (s *tenantSpool) resume(t *testing.T) {
	t.Helper()
	s.DB.Exec(t, `SELECT queen.tenants_resume_v1(ARRAY[$1::UUID])`, s.id)
}

// buffer spools the payloads from to to-1 for both tenants in turn.
func (s *tenantSpool) buffer(t *testing.T, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		pushBuffered(t, s.tenant, "q", "p", i, i+1)
		pushBuffered(t, s.other, "q", "p", i, i+1)
	}
}

func (s *tenantSpool) asideDir() string { return filepath.Join(s.dir, "suspended", s.id) }

// awaitAside waits until the spool holds nothing but n messages of the suspended tenant.
func (s *tenantSpool) awaitAside(t *testing.T, n float64) {
	t.Helper()
	harness.Eventually(t, spoolWait, fmt.Sprintf("%v messages are left", n), func() bool {
		status := s.other.Get(t, "/api/v1/status/buffers").Object(t)
		suspended, _ := status["suspended"].(float64)
		return status["dbHealthy"] == true && status["pending"] == n && suspended == n &&
			len(spoolFiles(t, s.dir)) == 0 && (n > 0 || len(spoolFiles(t, s.asideDir())) == 0)
	})
	require.Empty(t, spoolFiles(t, filepath.Join(s.dir, "failed")))
}

// awaitWhileDraining waits for a condition that may need an empty spool. A load spools as much as the
// machine allows, so the time limit starts again whenever the spool has shrunk.
func (s *tenantSpool) awaitWhileDraining(t *testing.T, what string, done func() bool) {
	t.Helper()
	least := math.Inf(1) // of the pending messages since the last outage
	for !done() {
		harness.Eventually(t, spoolWait, what+", or the spool shrinks", func() bool {
			status := s.other.Get(t, "/api/v1/status/buffers").Object(t)
			if status["dbHealthy"] != true {
				least = math.Inf(1)
			} else if pending := status["pending"].(float64); pending < least {
				least = pending
				return true
			}
			return done()
		})
	}
}

// awaitHolding waits until a split that begins now would find these spools, as name:messages.
func (s *tenantSpool) awaitHolding(t *testing.T, want string) {
	t.Helper()
	since := harness.Value[time.Time](t, s.DB, `SELECT now()`)
	harness.Eventually(t, spoolWait, "the spools that hold the tenant are: "+want, func() bool {
		return want == harness.Value[string](t, s.DB,
			`SELECT COALESCE(string_agg(r_broker || ':' || r_messages, ' '), '') FROM queen.spools_holding_v1(ARRAY[$1::UUID], $2)`, s.id, since)
	})
}

const oneSpoolItem = `{"items":[{"queue":"q","partition":"p","payload":99}]}`

func (s *tenantSpool) requireRejected(t *testing.T) {
	t.Helper()
	a := s.tenant.Post(t, "/api/v1/push", oneSpoolItem)
	require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
	require.Equal(t, "tenant_suspended", a.Object(t)["code"])
	require.NotEmpty(t, a.Header.Get("Retry-After"))
}

// beginPush returns once a push has passed the entry rules. finish sends its body and returns the status.
func (s *tenantSpool) beginPush(t *testing.T) (finish func() int) {
	t.Helper()
	body, send := io.Pipe()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/api/v1/push", body)
	require.NoError(t, err)
	req.Header = http.Header{"Content-Type": {"application/json"}, "Expect": {"100-continue"}, "X-Queen-Tenant": {s.id}}
	status := make(chan int, 1)
	go func() {
		defer close(status)
		if res, err := (&http.Transport{ExpectContinueTimeout: spoolWait, DisableKeepAlives: true}).RoundTrip(req); err == nil {
			status <- res.StatusCode
			_ = res.Body.Close()
		}
	}()
	_, err = io.WriteString(send, " ")
	require.NoError(t, err)
	return func() int {
		_, err := io.WriteString(send, oneSpoolItem)
		require.NoError(t, err)
		require.NoError(t, send.Close())
		return <-status
	}
}

func requireDrained(t *testing.T, c *harness.Client, from, to int) {
	t.Helper()
	require.Equal(t, numbers(from, to), c.PopPartition(t, "q", "p", "batch=1000&autoAck=true").Payloads())
}

func TestSpoolRejectsASuspendedTenant(t *testing.T) {
	t.Parallel()
	s := startTenantSpool(t)
	finish := s.beginPush(t)
	s.suspend(t, "operator")
	s.requireRejected(t)
	s.awaitHolding(t, "")

	holdPushes(t, s.other, true)
	s.requireRejected(t)
	require.Equal(t, http.StatusServiceUnavailable, finish())
	holdPushes(t, s.other, false)

	s.Proxy.Cut()
	pushBuffered(t, s.other, "q", "p", 0, 1)
	s.requireRejected(t)
	s.Kill()
	s.awaitHolding(t, "spooler:0")
	s.Launch(t, "QUEEN_SERVER_ID=successor")
	s.requireRejected(t)
	pushBuffered(t, s.other, "q", "p", 1, 2)

	s.Proxy.Heal()
	s.awaitAside(t, 0)
	s.awaitHolding(t, "")
	s.Terminate(t)
	s.awaitHolding(t, "")
}

func TestSpoolKeepsMessagesThroughASuspension(t *testing.T) {
	t.Parallel()
	s := startTenantSpool(t)
	holdPushes(t, s.other, true)
	s.buffer(t, 0, 12)
	s.awaitHolding(t, "spooler:12")
	s.suspend(t, "operator")
	holdPushes(t, s.other, false)
	s.awaitAside(t, 12)
	s.other.PushQueued(t, harness.Item{Queue: "q", Partition: "p", Payload: 12})
	requireDrained(t, s.other, 0, 13)
	require.EqualValues(t, 12, s.Metric(t, "queen_file_buffer_suspended"))
	require.Positive(t, s.Metric(t, "queen_file_buffer_suspended_bytes"))
	require.Zero(t, s.Metric(t, "queen_file_buffer_bytes"), "they take no room from other tenants")
	require.Zero(t, s.Metric(t, "queen_file_buffer_oldest_age_seconds"))
	file, err := os.ReadFile(spoolFiles(t, s.asideDir())[0])
	require.NoError(t, err)
	id := uuid.MustParse(s.id)
	require.NotContains(t, string(file), string(id[:]), "the records stay encrypted")

	s.Kill()
	s.Launch(t, "QUEEN_SHUTDOWN_TIMEOUT_MS=600000")
	s.Terminate(t)
	s.awaitHolding(t, "spooler:12")
	s.Restart(t)

	// A push after the resumption goes behind the files, and a second suspension interrupts their drain.
	held := s.Proxy.HoldStatement("spool_drain_v1")
	s.resume(t)
	<-held.Caught
	pushBuffered(t, s.tenant, "q", "p", 12, 13)
	s.suspend(t, "operator")
	held.Release()
	s.awaitAside(t, 13)

	s.Proxy.DropResponse("spool_drain_v1")
	s.resume(t)
	s.tenant.Push(t, harness.Item{Queue: "q", Partition: "p", Payload: 13})
	s.awaitAside(t, 0)
	requireDrained(t, s.tenant, 0, 14)
	s.awaitHolding(t, "")
}

func TestSpoolSurvivesAKillAfterSettingMessagesAside(t *testing.T) {
	t.Parallel()
	s := startTenantSpool(t)
	s.Proxy.Cut()
	s.suspend(t, "operator")
	s.buffer(t, 0, 12)
	held := s.Proxy.HoldStatement("spool_drain_v1")
	s.Proxy.Heal()
	<-held.Caught
	s.Kill()
	require.NotEmpty(t, spoolFiles(t, s.asideDir()))

	s.resume(t)
	s.Restart(t)
	s.awaitAside(t, 0)
	held.Release()
	requireDrained(t, s.tenant, 0, 12)
	requireDrained(t, s.other, 0, 12)
}

func TestSpoolSetsAsideNoMessageThatAnInterruptedPushStored(t *testing.T) {
	t.Parallel()
	s := startTenantSpool(t)
	s.tenant.PushQueued(t, harness.Item{Queue: "q", Partition: "p", Payload: 0})
	held := s.Proxy.HoldResponse("log_push_multi_v2")
	go func() {
		<-held.Caught
		s.Proxy.Cut()
	}()
	pushBuffered(t, s.tenant, "q", "p", 1, 3)
	pushBuffered(t, s.tenant, "q", "p", 3, 4)
	s.suspend(t, "operator")
	s.Proxy.Heal()
	s.awaitAside(t, 1)
	s.resume(t)
	s.awaitAside(t, 0)
	requireDrained(t, s.tenant, 0, 4)
}

func TestSpoolSurvivesSuspensionsAndKillsUnderLoad(t *testing.T) {
	t.Parallel()
	s := startTenantSpool(t)
	load, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	producers := map[*harness.Client]*spoolProducer{s.tenant: {queue: "q", partition: "p"}, s.other: {queue: "q", partition: "p"}}
	for c, p := range producers {
		wg.Go(func() { p.run(load, c.ForLoad()) })
	}
	awaitMore := func(what string, count func() int64) {
		want := count() + 10
		s.awaitWhileDraining(t, what, func() bool { return count() >= want })
	}
	for round := range longtest.Pick(2, 12) {
		awaitMore("the tenant's pushes are queued", producers[s.tenant].queued.Load)
		s.Proxy.Cut()
		s.suspend(t, "operator")
		awaitMore("they are buffered", producers[s.tenant].buffered.Load)
		s.Proxy.Heal()
		harness.Eventually(t, spoolWait, "some are set aside", func() bool { return len(spoolFiles(t, s.asideDir())) > 0 })
		if round%2 == 0 {
			s.Kill()
			s.Restart(t)
			awaitMore("the other tenant's pushes are queued", producers[s.other].queued.Load)
		}
		s.resume(t)
	}
	stop()
	wg.Wait()
	s.awaitWhileDraining(t, "no file is left", func() bool { return len(spoolFiles(t, s.dir))+len(spoolFiles(t, s.asideDir())) == 0 })
	s.awaitAside(t, 0)
	for c, p := range producers {
		var payloads []string
		for before := -1; len(payloads) > before; {
			before, payloads = len(payloads), append(payloads, c.PopPartition(t, "q", "p", "batch=1000&autoAck=true").Payloads()...)
		}
		p.requireStored(t, payloads)
	}
}

func TestSpoolDeletesTheMessagesOfAnErasedTenant(t *testing.T) {
	t.Parallel()
	s := startTenantSpool(t)
	setAside := func(from, to int) {
		holdPushes(t, s.other, true)
		s.buffer(t, from, to)
		s.suspend(t, "operator")
		holdPushes(t, s.other, false)
		s.awaitAside(t, float64(to-from))
	}
	setAside(0, 7)
	s.erase(t)
	s.awaitAside(t, 0)
	require.NoDirExists(t, s.asideDir())
	s.resume(t)

	// The broker misses an erasure and the resumption, with messages in both folders.
	setAside(7, 9)
	holdPushes(t, s.other, true)
	s.resume(t)
	s.buffer(t, 9, 11)
	s.Kill()
	time.Sleep(2 * time.Second) // the broker's estimate of the resumption is early by the duration of a query
	s.suspend(t, "operator")
	s.erase(t)
	s.resume(t)
	s.Restart(t)
	s.buffer(t, 11, 13)
	holdPushes(t, s.other, false)
	s.awaitAside(t, 0)
	requireDrained(t, s.tenant, 11, 13)
	requireDrained(t, s.other, 0, 13)
	require.EqualValues(t, 4, s.Metric(t, `queen_file_buffer_drained_total{result="erased"}`))
}

func TestSpooledMessagesFollowTheirTenantToAnotherCell(t *testing.T) {
	t.Parallel()
	s := startTenantSpool(t)
	s.Terminate(t)
	s.suspend(t, "otherCell")
	s.erase(t)
	s.Proxy.Cut()
	s.Launch(t)
	s.buffer(t, 0, 7)
	s.Proxy.Heal()
	s.awaitAside(t, 7)
	s.awaitHolding(t, "spooler:7")
	s.Terminate(t)

	env := append(harness.TenancyByHeader(), spoolKey)
	cell := harness.StartOne(t, env...)
	cell.DB.Exec(t, `INSERT INTO queen.system_state (key, value) VALUES ('split_from', to_jsonb($1::TEXT))`,
		harness.Value[string](t, s.DB, `SELECT r_installation FROM queen.spool_cell_v1()`))
	out, err := cell.Run(t, []string{"FILE_BUFFER_DIR=" + s.dir})
	require.Error(t, err)
	require.Contains(t, out, "the spool holds messages for another cell")

	s.Restart(t)
	moved := filepath.Join(t.TempDir(), "moved")
	require.NoError(t, os.CopyFS(moved, os.DirFS(s.asideDir())))
	c := cell.Sibling(t, append(env, "FILE_BUFFER_DIR="+moved)...).WithTenantHeader(s.id)
	awaitDrained(t, c, moved)
	requireDrained(t, c, 0, 7)
	require.NoError(t, os.RemoveAll(s.asideDir()))
	s.awaitAside(t, 0)

	s.Terminate(t)
	cell.Sibling(t, append(env, "FILE_BUFFER_DIR="+s.dir)...) // an empty folder can change its cell
}

func TestSpoolIsDrainedIntoADatabaseThatReplacesItsOwn(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{})
	holdPushes(t, s.Client, true)
	pushBuffered(t, s.Client, "q", "p", 0, 3)
	s.Kill()
	b := harness.StartOne(t, "FILE_BUFFER_DIR="+dir)
	awaitDrained(t, b.Client, dir)
	requireDrained(t, b.Client, 0, 3)
	require.Contains(t, b.Log(), "the folder was written for another database")
}
