package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// TestStuckCallersLeaveRoomForOthers keeps more callers stuck on a lock than the broker has connections.
func TestStuckCallersLeaveRoomForOthers(t *testing.T) {
	const (
		callers = 30
		key     = `{"op":"put","ns":"n","key":"held","value":1,"ttlSeconds":600}`
		timer   = `{"op":"schedule","queue":"stuck","timerKey":"held","txn":"t","delayMs":3600000,"payload":"e30="}`
		delayed = `{"items":[{"queue":"%s","payload":1,"delayMs":3600000}]}`
		group   = "/api/v1/consumer-groups/g/queues/stuck"
		id      = "0190a000-0000-7000-8000-000000000000"
	)
	tenant := "'" + harness.Tenant() + "'"
	reindex := func(table string) string { return "REINDEX TABLE " + table }
	create := func(queue string) string {
		return `INSERT INTO queen.queues (tenant_id, name) VALUES (` + tenant + `, '` + queue + `')`
	}
	b := harness.StartOne(t, "DB_POOL_SIZE=20", "QUEEN_KV_WRITE_RATE=0", "QUEEN_KV_CELL_RATE=0")
	b.PushTogether(t, "stuck", "p", 2)
	partition := b.Pop(t, "stuck", "consumerGroup=g&subscriptionMode=all&leaseSeconds=3600").Messages[0].PartitionID
	for i, c := range []struct{ name, lock, method, path, body string }{
		{"delayed pushes", reindex("queen.log_staged_delayed"), "POST", "/api/v1/push", fmt.Sprintf(delayed, "stuck")},
		{"waits", reindex("queen.log_staged"), "POST", group + "/wait", `{"timeout":0}`},
		{"stream state", reindex("queen_streams.queries"), "POST", "/streams/v1/state/get", `{"query_id":"` + id + `","partition_id":"` + partition + `"}`},
		{"traces", reindex("queen.message_trace_names"), "GET", "/api/v1/traces/names", ""},
		{"schedules", reindex("queen.log_schedules"), "GET", "/api/v1/schedules/stuck/k", ""},
		{"ephemeral declarations", reindex("queen.ephemeral_queues"), "POST", "/api/v1/ephemeral/configure", `{"queue":"e","options":{}}`},
		{"seeks", `SELECT FROM queen.log_consumers WHERE consumer_group = 'g' FOR UPDATE`, "POST", group + "/seek", `{"toEnd":true}`},
		{"a key", `SELECT queen.kv_apply_v1('[` + key + `]', ` + tenant + `)`, "POST", "/api/v1/kv", `{"operations":[` + key + `,` + strings.Replace(key, "held", "i", 1) + `]}`},
		{"a key in transactions", `SELECT queen.kv_apply_v1('[` + key + `]', ` + tenant + `)`, "POST", "/api/v1/transaction", `{"operations":[],"kv":[` + key + `]}`},
		{"a timer", `SELECT queen.log_timers_apply_v1('[` + timer + `]', ` + tenant + `, '')`, "POST", "/api/v1/timers", `{"operations":[` + timer + `]}`},
		{"configuring a new queue", create("new-1"), "POST", "/api/v1/configure", `{"queue":"new-1"}`},
		{"delayed pushes to a new queue", create("new-2"), "POST", "/api/v1/push", fmt.Sprintf(delayed, "new-2")},
	} {
		t.Run(c.name, func(t *testing.T) {
			tx, err := b.DB.Pool.Begin(t.Context())
			require.NoError(t, err)
			var stuck sync.WaitGroup
			var released atomic.Bool
			defer func() {
				released.Store(true)
				require.NoError(t, tx.Rollback(context.WithoutCancel(t.Context())))
				stuck.Wait()
			}()
			_, err = tx.Exec(t.Context(), c.lock)
			require.NoError(t, err)
			for range callers {
				stuck.Go(func() {
					for ; !released.Load(); time.Sleep(100 * time.Millisecond) {
						_, _ = b.ForLoad().Call(t.Context(), c.method, c.path, []byte(c.body))
					}
				})
			}
			harness.Eventually(t, time.Minute, "a caller waits", func() bool { return waitingStatements(t, b) > 0 })

			q := fmt.Sprint("free-", i)
			b.Configure(t, q, `{}`)
			b.PushTogether(t, q, "p", 2)
			b.AckOK(t, "", b.PopPartition(t, q, "p", "batch=1").Acks("completed")...)
			b.Commit(t, harness.Transaction{Operations: []any{harness.AckOp(b.Pop(t, q, "batch=1").Messages[0].Ack("completed"))}})
			harness.Eventually(t, time.Minute, "another key is written", func() bool { // a stall outlasts its wait for a connection
				return b.Put(t, "/api/v1/kv/n/free", `{"value":1,"ttlSeconds":600}`).Status == http.StatusOK
			})
			require.Equal(t, http.StatusOK, b.Get(t, "/health").Status)
			require.Less(t, waitingStatements(t, b), 16)
		})
	}
}

// TestSlowCallsCountInAdmission holds one statement in a trigger, and finds its slot in the metric of its class.
func TestSlowCallsCountInAdmission(t *testing.T) {
	t.Parallel()
	tenant := tenantsRoute + "/0190a000-0000-7000-8000-000000000001"
	for _, c := range []struct{ name, event, class, method, path, body string }{
		{"configuring a queue", "INSERT ON queen.queues", "configure", "POST", "/api/v1/configure", `{"queue":"new"}`},
		{"deleting a queue", "UPDATE OR DELETE ON queen.queues", "configure", "DELETE", "/api/v1/resources/queues/q", ""},
		{"recording polls", "INSERT OR UPDATE ON queen.consumer_polls", "background", "GET", "/api/v1/pop/queue/q?consumerGroup=g", ""},
		{"completing a suspension", "UPDATE ON queen.suspended_tenants", "maint", "POST", tenant + "/suspend", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := harness.StartOne(t)
			b.Configure(t, "q", `{}`)
			b.DB.Exec(t, `CREATE TABLE public.gate AS SELECT FALSE AS open; GRANT SELECT ON public.gate TO PUBLIC;
				CREATE FUNCTION public.hold() RETURNS trigger LANGUAGE plpgsql AS
					'BEGIN WHILE NOT (SELECT open FROM public.gate) LOOP PERFORM pg_sleep(0.02); END LOOP; RETURN NULL; END';
				CREATE TRIGGER hold AFTER `+c.event+` FOR EACH ROW EXECUTE FUNCTION public.hold()`)
			var call sync.WaitGroup
			defer call.Wait()
			defer b.DB.Exec(t, `UPDATE public.gate SET open = TRUE`)
			call.Go(func() { _, _ = b.ForLoad().Call(t.Context(), c.method, c.path, []byte(c.body)) })
			harness.Eventually(t, time.Minute, "the statement is held", func() bool {
				return harness.Value[bool](t, b.DB, `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep')`)
			})
			require.Positive(t, b.Metric(t, `queen_admission_inflight{lane="`+c.class+`"}`))
		})
	}
}

func TestASuspensionWaitsForAnApplicationWithoutAConnection(t *testing.T) {
	t.Parallel()
	b, tenant := harness.StartOne(t), harness.Tenant()
	app := connectAsApplication(t, b.DB, tenant)
	_, err := app.Exec(t.Context(), `BEGIN; SELECT queen.send('q', '1')`)
	require.NoError(t, err)
	var suspension sync.WaitGroup
	defer suspension.Wait()
	suspension.Go(func() { _, _ = b.ForLoad().Call(t.Context(), "POST", tenantsRoute+"/"+tenant+"/suspend", nil) })
	looks := map[time.Time]bool{}
	harness.Eventually(t, time.Minute, "it has looked three times", func() bool {
		for _, at := range harness.Value[[]time.Time](t, b.DB, `SELECT array_agg(query_start) FROM pg_stat_activity
			WHERE datname = current_database() AND query ~ 'tenants_[a]wait_writers'`) {
			looks[at] = true
		}
		return len(looks) >= 3
	})
	_, err = app.Exec(t.Context(), `COMMIT`)
	require.NoError(t, err)
}

// TestCallersOfAnUncommittedQueueWaitWithoutASlot has more pushes and pops than the broker has connections.
func TestCallersOfAnUncommittedQueueWaitWithoutASlot(t *testing.T) {
	const callers = 24
	b := harness.StartOne(t, "DB_POOL_SIZE=20", "QUEEN_PUSH_DEADLINE_MS=60000")
	tx, err := b.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	var stuck sync.WaitGroup
	defer stuck.Wait()
	defer func() { _ = tx.Rollback(context.WithoutCancel(t.Context())) }()
	_, err = tx.Exec(t.Context(), `INSERT INTO queen.queues (tenant_id, name) VALUES ($1, 'new')`, harness.Tenant())
	require.NoError(t, err)
	var rejected atomic.Int32
	for i := range callers {
		stuck.Go(func() {
			_, _ = b.ForLoad().Call(t.Context(), "POST", "/api/v1/push", fmt.Appendf(nil, `{"items":[{"queue":"new","partition":"%d","payload":1}]}`, i))
		})
		stuck.Go(func() {
			path := []string{"?consumerGroup=g", "?consumerGroup=c&conflation=true", "/partition/p?consumerGroup=n&subscriptionMode=new"}[i%3]
			if r, err := b.ForLoad().Call(t.Context(), "GET", "/api/v1/pop/queue/new"+path, nil); err == nil && r.Status == http.StatusTooManyRequests {
				rejected.Add(1)
			}
		})
	}
	harness.Eventually(t, time.Minute, "the pops give up", func() bool {
		require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
			WHERE datname = current_database() AND waitstart < now() - interval '3 s'`))
		return rejected.Load() == callers
	})
	b.PushTogether(t, "free", "p", 1)
	b.AckOK(t, "", b.Pop(t, "free", "").Acks("completed")...)

	require.NoError(t, tx.Commit(t.Context()))
	stuck.Wait()
	require.Equal(t, callers, harness.Value[int](t, b.DB, `SELECT sum(p.last_offset + 1)::int FROM queen.log_partitions AS p
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = 'new'`))
}

// TestATenantLeavesConnectionsForTheKeysOfOthers slows the writes of one tenant, which then has more calls than the pool has connections.
func TestATenantLeavesConnectionsForTheKeysOfOthers(t *testing.T) {
	const busy, other = "0190a000-0000-7000-8000-000000000001", "0190a000-0000-7000-8000-000000000002"
	b := harness.StartOne(t, append(harness.TenancyByClaim(), "QUEEN_KV_REQUIRE_GRANT=false", "QUEEN_KV_POOL_SIZE=4")...)
	_, err := b.DB.Pool.Exec(t.Context(), `CREATE FUNCTION public.slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(4); RETURN NEW; END';
		CREATE TRIGGER slow BEFORE INSERT ON queen.kv FOR EACH ROW WHEN (NEW.tenant_id = '`+busy+`') EXECUTE FUNCTION public.slow()`)
	require.NoError(t, err)
	const value = `{"value":1,"ttlSeconds":600}`
	var callers sync.WaitGroup
	var done, exhausted atomic.Bool
	defer callers.Wait()
	defer done.Store(true)
	for i := range 24 {
		callers.Go(func() {
			for ; !done.Load(); time.Sleep(10 * time.Millisecond) {
				r, err := b.WithToken(busy).ForLoad().Call(t.Context(), "PUT", fmt.Sprint("/api/v1/kv/n/", i), []byte(value))
				if err == nil && r.Status == http.StatusServiceUnavailable {
					exhausted.Store(true)
				}
			}
		})
	}
	harness.Eventually(t, time.Minute, "the busy tenant is rejected", exhausted.Load)
	for range 5 {
		require.Equal(t, http.StatusOK, b.WithToken(other).Put(t, "/api/v1/kv/n/k", value).Status)
	}
}

// TestStartWaitsForTheDatabaseAtEveryStep cuts the connection once at each statement that loads state.
func TestStartWaitsForTheDatabaseAtEveryStep(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	harness.Migrate(t, db)
	mesh := harness.Mesh(t, 2)
	shared := []string{"disk_full_v1", "encryption_state_v1", "INSERT INTO queen.system_state"}
	cutDuring := func(start func(env []string), statements ...string) {
		proxy := harness.NewProxy(t, db)
		var cuts []<-chan struct{}
		for _, sql := range statements {
			cuts = append(cuts, proxy.DropResponse(sql))
		}
		start(append(proxy.Env(), "QUEEN_BOOT_DB_WAIT_MS=60000"))
		for i, sql := range statements {
			select {
			case <-cuts[i]:
			default:
				t.Errorf("the start does not send %s", sql)
			}
			require.True(t, i == 0 || proxy.Count(sql) > 1, "%s is not repeated before the service is ready", sql)
		}
	}
	cutDuring(func(env []string) { harness.StartOn(t, db, append(env, mesh[0]...)...) }, append(shared,
		"(value -> 'enabled')", "suspensions_v1", "kv_quota_refresh_v1", "has_other_tenants_v1", "eph_quota_list_v1", "eph_config_page_v1", "webhooks_sync_v1")...)
	cutDuring(func(env []string) { harness.StartSweeper(t, db, append(env, mesh[1]...)...) }, shared...)
	cutDuring(func(env []string) { harness.StartMaintainer(t, db, env...) }, shared[0])
}
