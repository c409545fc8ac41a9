package sweeper_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// loadedTenant writes to its queue "q", with one partition for each way of writing.
type loadedTenant struct {
	*harness.Client
	id, url string
	db      *harness.Database
	stopped string // its rows when suspend returned, or "" while it is active

	rejected atomic.Bool // a write was rejected because of a suspension

	mu   sync.Mutex // protects want and due
	want map[string][]string
	due  map[string]time.Time
}

func (l *loadedTenant) expect(partition, id string, due time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.want[partition], l.due[id] = append(l.want[partition], id), due
}

// send calls queen.send until ctx ends, in transactions of random kinds that stay open for up to open.
//
//nolint:testifylint // It runs in a goroutine, where require must not be used.
func (l *loadedTenant) send(ctx context.Context, t *testing.T, rng *rand.Rand, open, delay time.Duration) {
	conn, err := pgx.Connect(t.Context(), l.url)
	if !assert.NoError(t, err) {
		return
	}
	defer conn.Close(t.Context())
	run := func(sql string) {
		_, err := conn.Exec(t.Context(), sql)
		assert.NoError(t, err, sql)
	}
	partition := fmt.Sprint("open-", open, "-delay-", delay)
	for ctx.Err() == nil {
		run(`BEGIN ISOLATION LEVEL ` + []string{"READ COMMITTED", "REPEATABLE READ"}[rng.IntN(2)] + `; SELECT 1`)
		time.Sleep(30 * time.Millisecond)
		id, end, due := "", "COMMIT", time.Now().Add(delay)
		err := conn.QueryRow(t.Context(), `SELECT queen.send('q', '1', $1, deliver_at => clock_timestamp() + NULLIF($2::interval, '0'))::text`,
			partition, delay).Scan(&id)
		switch kind := rng.IntN(8); {
		case err != nil:
			assert.ErrorContains(t, err, "QC001")
			l.rejected.Store(true)
			end = "ROLLBACK"
		case kind == 0:
			end = "ROLLBACK"
		case kind == 1:
			run(`PREPARE TRANSACTION '` + id + `'`)
			end = `COMMIT PREPARED '` + id + `'`
		}
		time.Sleep(time.Duration(rng.Int64N(int64(open))))
		if run(end); end != "ROLLBACK" {
			l.expect(partition, id, time.Now().Add(max(time.Until(due), 0)))
		}
	}
}

// setTimers schedules timers until ctx ends. Most are overdue, which puts them before the start of a scan.
func (l *loadedTenant) setTimers(ctx context.Context, t *testing.T, rng *rand.Rand) {
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		delay := rng.IntN(4000) - 3000
		body := marshal(t, object{"operations": []object{schedule("q", uuid.NewString(), "timers", delay)}})
		res, err := l.Call(t.Context(), http.MethodPost, timersPath, []byte(body))
		var out struct{ Results []object }
		if strings.Contains(string(res.Body), "tenant_suspended") {
			l.rejected.Store(true)
		} else if assert.NoError(t, err) && assert.NoError(t, decode(res, &out)) {
			l.expect("timers", out.Results[0]["messageId"].(string), time.Now().Add(time.Duration(max(delay, 0))*time.Millisecond))
		}
	}
}

// rows changes whenever a sweeper works for the tenant.
func (l *loadedTenant) rows(t *testing.T) (all string) {
	for _, table := range []string{"log_timers", "log_schedules", "log_staged", "log_staged_delayed"} {
		all += table + harness.Value[string](t, l.db,
			`SELECT COALESCE(string_agg(ctid::text, '' ORDER BY ctid), '') FROM queen.`+table+` WHERE tenant_id = $1`, l.id)
	}
	return all
}

func (l *loadedTenant) path() string { return "/api/v1/system/tenants/" + l.id }

// toggle suspends the tenant, or requires that its rows are unchanged and resumes it.
func (l *loadedTenant) toggle(t *testing.T, operator *harness.Client) {
	if l.stopped == "" {
		harness.Eventually(t, timeout, "it is suspended", func() bool { return operator.Post(t, l.path()+"/suspend", "").Status == http.StatusOK })
		l.stopped = l.rows(t)
		return
	}
	require.Equal(t, l.stopped, l.rows(t))
	require.Equal(t, http.StatusOK, operator.Post(t, l.path()+"/resume", "").Status)
	l.stopped = ""
	resumed := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, due := range l.due {
		if due.Before(resumed) {
			l.due[id] = resumed
		}
	}
}

func (l *loadedTenant) requireDelivered(t *testing.T) {
	harness.Eventually(t, timeout, "nothing waits", func() bool {
		return harness.Value[bool](t, l.db, `SELECT $1 NOT IN (SELECT tenant_id FROM queen.log_timers UNION SELECT tenant_id FROM queen.log_staged
			UNION SELECT tenant_id FROM queen.log_staged_delayed UNION SELECT tenant_id FROM queen.log_schedules WHERE next_at < now())`, l.id)
	})
	const all = "autoAck=true&batch=10000&wait=true"
	for partition, want := range l.want {
		var got []string
		var late time.Duration
		for _, m := range l.PopPartition(t, "q", partition, all).Messages {
			at, err := time.Parse(time.RFC3339Nano, m.CreatedAt)
			require.NoError(t, err)
			got, late = append(got, m.ID), max(late, at.Sub(l.due[m.ID]))
		}
		t.Logf("%s %s: %d messages, at most %s late", l.id, partition, len(got), late)
		if partition == "timers" { // those that a killed sweeper held are overtaken
			require.ElementsMatch(t, want, got)
		} else {
			require.Equal(t, want, got, partition)
		}
	}
	var instants []string
	for _, m := range l.PopPartition(t, "q", "Default", all).Messages {
		instants = append(instants, m.TransactionID)
	}
	require.NotEmpty(t, instants)
	require.IsIncreasing(t, instants)
}

func TestDeliveryWhileTenantsAreSuspendedAtRandom(t *testing.T) {
	t.Parallel()
	rng, _ := harness.Seeded(t)
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true, Env: append(harness.TenancyByHeader(), "QUEEN_KV_REQUIRE_GRANT=false")})
	inst.Kill()
	inst.DB.Exec(t, `ALTER SYSTEM SET max_prepared_transactions = 20`)
	require.NoError(t, inst.Server.Restart(t.Context(), pglocal.ModeFast))
	inst.DB.Pool.Reset()
	inst.Restart(t)
	sweepers := []*harness.Sweeper{harness.StartSweeper(t, inst.DB, shortLease), harness.StartSweeper(t, inst.DB, shortLease)}

	start := func() (l *loadedTenant, stop func()) {
		l = &loadedTenant{id: uuid.NewString(), db: inst.DB, want: map[string][]string{}, due: map[string]time.Time{}}
		role := "app_" + l.id[:8]
		inst.DB.Exec(t, fmt.Sprintf(`CREATE ROLE %s LOGIN PASSWORD 'app'; SELECT queen.grant_application('%[1]s', '%s')`, role, l.id))
		l.Client, l.url = inst.WithTenantHeader(l.id), inst.DB.URL("PG_USER="+role, "PG_PASSWORD=app")
		l.Configure(t, "q", `{"dedupWindowSeconds":0}`)
		res, err := l.Call(t.Context(), http.MethodPut, "/api/v1/schedules/q/k", []byte(`{"everyMs":1000,"payload":1}`))
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, res.Status, res)
		var writers sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		for _, open := range []time.Duration{time.Millisecond, 2 * time.Second} {
			for _, delay := range []time.Duration{0, 500 * time.Millisecond} {
				own := rand.New(rand.NewPCG(rng.Uint64(), 1))
				writers.Go(func() { l.send(ctx, t, own, open, delay) })
			}
		}
		own := rand.New(rand.NewPCG(rng.Uint64(), 1))
		writers.Go(func() { l.setTimers(ctx, t, own) })
		return l, func() { cancel(); writers.Wait() }
	}
	// The first tenant stays active, and the last is erased.
	var tenants [4]*loadedTenant
	var stops [4]func()
	for i := range tenants {
		tenants[i], stops[i] = start()
		defer stops[i]()
	}
	tenants[3].toggle(t, inst.Client)
	stops[3]()
	steps := longtest.Pick(4, 40)
	for step := range steps {
		tenants[1+rng.IntN(2)].toggle(t, inst.Client)
		time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
		if step%2 == 0 {
			s := sweepers[rng.IntN(2)]
			s.Kill()
			s.Restart(t)
		}
		if step == steps*3/4 {
			require.Less(t, inst.Delete(t, tenants[3].path()).Status, http.StatusMultipleChoices)
		}
	}
	// Without a suspended tenant the starts would be deleted, and a row that they had passed would still arrive.
	inst.DB.Exec(t, `SELECT queen.tenants_suspend_v1(ARRAY[gen_random_uuid()], 'operator')`)
	for i, l := range tenants[:3] {
		if l.stopped != "" {
			l.toggle(t, inst.Client)
		}
		stops[i]()
		l.requireDelivered(t)
	}
	require.False(t, tenants[0].rejected.Load())
}
