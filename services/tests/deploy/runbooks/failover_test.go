package runbooks_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const timeout = 30 * time.Second

// producer pushes numbered messages to one partition, and retries each until it gets a 201.
type producer struct {
	queue, partition string

	mu         sync.Mutex // protects stored and rejections
	stored     int        // messages 0 to stored-1 are stored
	rejections []string   // error responses that no call to rejected has consumed yet
	cancel     context.CancelFunc
	done       chan struct{}
}

func produce(t *testing.T, b *harness.Broker, queue, partition string) *producer {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	p := &producer{queue: queue, partition: partition, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		for ctx.Err() == nil {
			p.push(ctx, b)
			time.Sleep(longtest.Pick(20*time.Millisecond, 0))
		}
	}()
	t.Cleanup(p.stop)
	return p
}

func (p *producer) push(ctx context.Context, b *harness.Broker) {
	n := p.count()
	body := fmt.Appendf(nil, `{"items":[{"queue":%q,"partition":%q,"transactionId":"%d","payload":%d}]}`, p.queue, p.partition, n, n)
	a, err := b.Call(ctx, http.MethodPost, "/api/v1/push", body)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err != nil:
		p.rejections = append(p.rejections, err.Error())
	case a.Status == http.StatusCreated && !strings.Contains(a.String(), `"failed"`):
		p.stored++
	default:
		p.rejections = append(p.rejections, a.String())
	}
}

func (p *producer) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored
}

// awaitProgress waits until the given number of additional messages is stored.
func (p *producer) awaitProgress(t *testing.T, more int) {
	t.Helper()
	from := p.count()
	require.Eventually(t, func() bool { return p.count() >= from+more }, timeout, 10*time.Millisecond, "pushes do not go on")
}

// rejected waits for a rejection that contains text and that no earlier call has seen.
func (p *producer) rejected(t *testing.T, text string) {
	t.Helper()
	var seen []string
	require.Eventually(t, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		for i, r := range p.rejections {
			if strings.Contains(r, text) {
				p.rejections = p.rejections[i+1:]
				return true
			}
		}
		seen = p.rejections
		return false
	}, timeout, 10*time.Millisecond, "no push was rejected with %q; the rejections were %v", text, seen)
}

func (p *producer) stop() {
	p.cancel()
	<-p.done
}

// standby starts a synchronous standby of the installation's server.
func standby(t *testing.T, inst *harness.Installation) *pglocal.Server {
	t.Helper()
	seed, err := pglocal.MakeScratch("queen-standby-seed-")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(seed) })
	data := filepath.Join(seed, "data")
	out, err := exec.CommandContext(t.Context(), inst.Server.Program("pg_basebackup"),
		"--pgdata="+data, "--dbname="+inst.Server.URL("postgres"), "--wal-method=stream", "--checkpoint=fast").CombinedOutput()
	require.NoError(t, err, string(out))
	require.NoError(t, os.WriteFile(filepath.Join(data, "standby.signal"), nil, 0o600))
	dir, err := pglocal.MakeScratch("queen-standby-")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	server, err := pglocal.Start(t.Context(), pglocal.Options{
		Dir: filepath.Join(dir, pglocal.ScratchData), Fast: true, Seed: data,
		Settings: map[string]string{
			"max_connections":  harness.Value[string](t, inst.DB, "SHOW max_connections"),
			"primary_conninfo": inst.Server.URL("postgres") + "&application_name=second",
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.StopImmediate(context.Background())) })
	inst.DB.Exec(t, "ALTER SYSTEM SET synchronous_standby_names = 'second'")
	inst.DB.Exec(t, "SELECT pg_reload_conf()")
	require.Eventually(t, func() bool {
		return harness.Value[bool](t, inst.DB, "SELECT EXISTS (SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync')")
	}, timeout, 20*time.Millisecond, "the standby does not follow")
	return server
}

// workers are one maintainer and one sweeper with a timer to fire.
type workers struct {
	maintainer *harness.Maintainer
	sweeper    *harness.Sweeper
}

// work schedules a due timer, locks it so that it cannot fire on this server, and starts a
// maintainer and a sweeper.
func work(t *testing.T, inst *harness.Installation) workers {
	t.Helper()
	a := inst.Post(t, "/api/v1/timers", `{"operations":[{"op":"schedule","queue":"reminders","timerKey":"k","txn":"k","delayMs":1,"payload":"e30="}]}`)
	require.Equal(t, http.StatusOK, a.Status, a)
	holder, err := inst.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = holder.Rollback(context.Background()) })
	tag, err := holder.Exec(t.Context(), "SELECT FROM queen.log_timers WHERE timer_key = 'k' FOR UPDATE")
	require.NoError(t, err)
	require.EqualValues(t, 1, tag.RowsAffected())
	w := workers{harness.StartMaintainer(t, inst.DB), harness.StartSweeper(t, inst.DB)}
	w.leads(t)
	return w
}

// leads waits until the maintainer has completed more cycles as the leader.
func (w workers) leads(t *testing.T) {
	t.Helper()
	cycles := func() float64 {
		return w.maintainer.Metric(t, `queen_retention_cycles_total{outcome="idle"}`) +
			w.maintainer.Metric(t, `queen_retention_cycles_total{outcome="swept"}`)
	}
	from := cycles()
	harness.Eventually(t, timeout, "the maintainer leads", func() bool { return cycles() >= from+2 })
}

// requireWorking requires that both workers are ready and working, without having been restarted.
func (w workers) requireWorking(t *testing.T, b *harness.Broker) {
	t.Helper()
	w.leads(t)
	require.EqualValues(t, 1, w.maintainer.Metric(t, "queen_retention_leader"))
	fired := b.Pop(t, "reminders", "batch=1&wait=true&timeout=20000")
	require.Equal(t, []string{"k"}, fired.IDs())
	harness.Eventually(t, timeout, "maintainer and sweeper are ready", func() bool {
		maintainer, _ := w.maintainer.Ready(t)
		sweeper, _ := w.sweeper.Ready(t)
		return maintainer && sweeper
	})
}

// TestFailover makes the primary read-only, makes it writable again, and then moves the address to
// a standby. Producers get clear errors meanwhile, no service restarts, no acknowledged message is
// lost, and the order holds. A maintainer leads on the new primary, and a timer that was scheduled
// on the old one fires.
func TestFailover(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Server: true, Owner: true, Brokers: 1, Proxy: true, Env: []string{"QUEEN_PUSH_DEADLINE_MS=500"}})
	if _, err := exec.LookPath(inst.Server.Program("pg_basebackup")); err != nil {
		t.Skip("these server binaries come without pg_basebackup")
	}
	second := standby(t, inst)
	p := produce(t, inst.Broker, "orders", "part")
	p.awaitProgress(t, 20)
	w := work(t, inst)

	readOnly(t, inst.DB, true)
	p.rejected(t, "read-only")
	readOnly(t, inst.DB, false)
	p.awaitProgress(t, 20)
	w.leads(t)

	require.NoError(t, inst.Server.StopImmediate(t.Context()))
	inst.Proxy.Move(net.JoinHostPort(second.Host(), strconv.Itoa(second.Port())))
	promote(t, second)
	p.awaitProgress(t, 20)
	p.stop()
	w.requireWorking(t, inst.Broker)

	want := p.count()
	var got []string
	for len(got) < want {
		popped := inst.Pop(t, "orders", "batch=500&consumerGroup=g&partitions=1&wait=true&timeout=5000")
		require.NotEmpty(t, popped.Messages, "only %d of %d are there", len(got), want)
		got = append(got, popped.IDs()...)
		inst.AckOK(t, "g", popped.Acks("completed")...)
	}
	for n, id := range got[:want] {
		require.Equal(t, strconv.Itoa(n), id)
	}
}

// readOnly switches a server's read-only mode on or off.
func readOnly(t *testing.T, db *harness.Database, on bool) {
	t.Helper()
	statement := "ALTER SYSTEM RESET default_transaction_read_only"
	if on {
		statement = "ALTER SYSTEM SET default_transaction_read_only = on"
	}
	db.Exec(t, statement)
	db.Exec(t, "SELECT pg_reload_conf()")
}

func promote(t *testing.T, server *pglocal.Server) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), server.URL("postgres"))
	require.NoError(t, err)
	defer func() { _ = conn.Close(context.WithoutCancel(t.Context())) }()
	var done bool
	require.NoError(t, conn.QueryRow(t.Context(), "SELECT pg_promote(true, 30)").Scan(&done))
	require.True(t, done)
	// The new primary has no standby, so it must not wait for one.
	_, err = conn.Exec(t.Context(), "ALTER SYSTEM RESET synchronous_standby_names")
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), "SELECT pg_reload_conf()")
	require.NoError(t, err)
}
