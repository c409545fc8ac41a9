package retention_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// leaderInterval is the cycle interval of the replicas in the failover tests.
	leaderInterval = 2 * time.Second
	// failoverSlack is the margin on a failover in the long tests.
	failoverSlack = 1500 * time.Millisecond
	// silentLimit is how soon a leader that hangs must be replaced.
	silentLimit = 20 * time.Second
)

// trio is three maintainers on one database that always has work for them. Each has its own role
// and its own proxy.
type trio struct {
	*fixture
	members []*replica
	stop    func() // stops the pushes
}

type replica struct {
	*harness.Maintainer
	role  string
	proxy *harness.Proxy
}

// startTrio runs the maintainers on a private server that logs all their statements.
func startTrio(t *testing.T) *trio {
	t.Helper()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
	x := &trio{fixture: &fixture{Broker: inst.Broker, queue: queueName(t), sweep: new(cycles)}}
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":1}`)
	traceChanges(t, x.DB)
	slowSteps(t, x.DB, 40*time.Millisecond) // a cycle is always under way
	x.DB.Exec(t, `ALTER SYSTEM SET log_line_prefix = '%p %u '`)
	x.DB.Exec(t, `ALTER SYSTEM SET log_disconnections = on`)
	x.DB.Exec(t, `SELECT pg_reload_conf()`)
	for i := range 3 {
		role := fmt.Sprintf("replica%d", i)
		x.DB.Exec(t, `CREATE ROLE `+role+` SUPERUSER LOGIN`)
		x.DB.Exec(t, `ALTER ROLE `+role+` SET log_statement = 'all'`)
		proxy := harness.NewProxy(t, x.DB)
		host, port, _ := strings.Cut(proxy.Addr(), ":")
		m := harness.StartMaintainer(t, x.DB, "PG_HOST="+host, "PG_PORT="+port, "PG_USER="+role,
			fmt.Sprintf("RETENTION_INTERVAL=%d", leaderInterval.Milliseconds()),
			"RETENTION_BATCH_SIZE="+longtest.Pick("4", "20")) // what feed adds to one partition, so that each needs a step
		x.members = append(x.members, &replica{m, role, proxy})
	}
	x.feed(t)
	return x
}

// feed pushes to many partitions until stop, so that every cycle has many steps.
func (x *trio) feed(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			items := make([]harness.Item, 12)
			for i := range items {
				items[i] = harness.Item{Queue: x.queue, Partition: fmt.Sprintf("part-%02d", i), Payload: n}
			}
			if _, err := x.TryPush(ctx, items...); err != nil && ctx.Err() == nil {
				t.Errorf("push: %v", err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(longtest.Pick[time.Duration](500, 100) * time.Millisecond):
			}
		}
	})
	x.stop = sync.OnceFunc(func() { cancel(); wg.Wait() })
	t.Cleanup(x.stop)
}

// leader waits until a replica is in a cycle, and returns it with its session's pid.
func (x *trio) leader(t *testing.T) (*replica, int) {
	t.Helper()
	var session int
	var role string
	harness.Eventually(t, timeout, "a replica leads", func() bool {
		err := x.DB.Pool.QueryRow(t.Context(), `SELECT a.pid, a.usename FROM pg_stat_activity AS a WHERE a.pid IN (`+holder+`)`).Scan(&session, &role)
		return err == nil
	})
	for _, r := range x.members {
		if r.role == role {
			return r, session
		}
	}
	require.Fail(t, "a stranger leads", role)
	return nil, 0
}

// leads reports whether a session holds the lock.
func (x *trio) leads(t *testing.T, session int) bool {
	t.Helper()
	return harness.Value[bool](t, x.DB, `SELECT EXISTS (SELECT FROM (`+holder+`) AS h WHERE h.pid = $1)`, session)
}

// successor waits until a session other than the failed one holds the lock, and returns the time
// elapsed since the failure.
func (x *trio) successor(t *testing.T, failed int, since time.Time) time.Duration {
	t.Helper()
	harness.Eventually(t, timeout, "another session leads", func() bool {
		return harness.Value[bool](t, x.DB, `SELECT EXISTS (SELECT FROM (`+holder+`) AS h WHERE h.pid <> $1)`, failed)
	})
	return time.Since(since)
}

// verify stops everything. It requires that no two cycles overlapped, judging by both the lock and
// the server log, and that all rows are consistent.
func (x *trio) verify(t *testing.T) {
	t.Helper()
	x.stop()
	for _, r := range x.members {
		r.Kill()
	}
	harness.Eventually(t, timeout, "their sessions have ended", func() bool {
		return harness.Value[int](t, x.DB, `SELECT count(*) FROM pg_stat_activity WHERE usename LIKE 'replica%'`) == 0
	})
	requireOneLeader(t, x.DB)
	requireSound(t, x.DB)
	text, err := os.ReadFile(harness.Value[string](t, x.DB, `SHOW data_directory`) + ".log")
	require.NoError(t, err)
	require.NotContains(t, string(text), "deadlock detected")
	requireNoOverlap(t, string(text))
}

var (
	statementLine = regexp.MustCompile(`^(\d+) replica\d LOG:  (?:execute [^:]*|statement): (.*)`)
	stepCall      = regexp.MustCompile(`queen\.log_(retention|txns_purge|evict_max_wait|partition_cleanup)_step_v1`)
	// A session logs why it ends before it releases its lock, and logs its disconnection
	// afterwards.
	endLine = regexp.MustCompile(`^(\d+) replica\d (?:FATAL:|LOG:  (?:could not receive data|disconnection:))`)
)

// requireNoOverlap reads the statements of all replicas in the order in which the server started
// them. Between two steps of one session no other session may run a step, unless the first session
// unlocked in between.
func requireNoOverlap(t *testing.T, log string) {
	t.Helper()
	inCycle, steps := "", 0
	for line := range strings.Lines(strings.ReplaceAll(log, "\n\t", " ")) { // join multi-line statements
		if m := endLine.FindStringSubmatch(line); m != nil && m[1] == inCycle {
			inCycle = ""
		}
		m := statementLine.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		switch session, sql := m[1], m[2]; {
		case stepCall.MatchString(sql):
			require.Contains(t, []string{"", session}, inCycle, "session %s steps while another is in its cycle", session)
			inCycle = session
			steps++
		case session == inCycle && strings.Contains(sql, "pg_advisory_unlock"):
			inCycle = ""
		}
	}
	require.Positive(t, steps, "the log shows the steps")
}

// Invariant connection-timeouts: a leader that fails in the middle of a cycle is replaced in time,
// for each kind of failure. Only the long tests check the time.
func TestFailedLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	quick := leaderInterval + failoverSlack
	for name, c := range map[string]struct {
		limit time.Duration
		fail  func(t *testing.T, x *trio, leader *replica, session int)
		heal  func(t *testing.T, leader *replica)
	}{
		"killed": {quick,
			func(_ *testing.T, _ *trio, leader *replica, _ int) { leader.Kill() },
			func(t *testing.T, leader *replica) { leader.Restart(t) }},
		"its session is ended": {quick,
			func(t *testing.T, x *trio, _ *replica, session int) {
				x.DB.Exec(t, `SELECT pg_terminate_backend($1)`, session)
			},
			func(*testing.T, *replica) {}},
		"its connection is reset": {quick,
			func(_ *testing.T, _ *trio, leader *replica, _ int) { leader.proxy.Cut() },
			func(_ *testing.T, leader *replica) { leader.proxy.Heal() }},
		"stopped": {silentLimit,
			func(t *testing.T, _ *trio, leader *replica, _ int) { leader.Pause(t) },
			func(t *testing.T, leader *replica) { leader.Resume(t) }},
		"its packets vanish": {silentLimit,
			func(_ *testing.T, _ *trio, leader *replica, _ int) { leader.proxy.Stall() },
			func(_ *testing.T, leader *replica) { leader.proxy.Heal() }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name != "killed" && name != "stopped" {
				longtest.Skip(t) // the other failures end the session in one of the same two ways
			}
			x := startTrio(t)
			for range longtest.Pick(1, 2) {
				leader, session := x.leader(t)
				since := time.Now()
				c.fail(t, x, leader, session)
				for c.limit == silentLimit && !x.leads(t, session) { // its cycle had already ended
					c.heal(t, leader)
					leader, session = x.leader(t)
					since = time.Now()
					c.fail(t, x, leader, session)
				}
				took := x.successor(t, session, since)
				t.Logf("%s was replaced after %s", leader.role, took)
				if longtest.Enabled() {
					require.Less(t, took, c.limit)
				}
				c.heal(t, leader)
				x.advance(t, 3)
			}
			x.requireLeads(t, x.members[0], x.members[1:])
			x.verify(t)
		})
	}
}

// advance waits until n more segments are gone from each partition.
func (x *trio) advance(t *testing.T, n int) {
	t.Helper()
	least := func() int64 {
		return harness.Value[int64](t, x.DB, `SELECT COALESCE(min(log_start), 0) FROM queen.log_partitions`)
	}
	before := least()
	harness.Eventually(t, timeout, "sweeping goes on", func() bool { return least() >= before+int64(n) })
}

// requireLeads kills the other replicas and requires that the remaining one can lead.
func (x *trio) requireLeads(t *testing.T, one *replica, others []*replica) {
	t.Helper()
	for _, r := range others {
		r.Kill()
	}
	harness.Eventually(t, timeout, "the last one leads", func() bool {
		_, session := x.leader(t)
		return harness.Value[bool](t, x.DB, `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE usename = $1 AND pid = $2)`, one.role, session)
	})
	x.advance(t, 3)
}

// slowSteps adds a pause to every step that deletes messages.
func slowSteps(t *testing.T, db *harness.Database, pause time.Duration) {
	t.Helper()
	db.Exec(t, fmt.Sprintf(`CREATE FUNCTION public.slow() RETURNS trigger LANGUAGE plpgsql AS $f$ BEGIN PERFORM pg_sleep(%g); RETURN NULL; END $f$`, pause.Seconds()))
	db.Exec(t, `CREATE TRIGGER slow AFTER INSERT ON queen.retention_history FOR EACH STATEMENT EXECUTE FUNCTION public.slow()`)
}
