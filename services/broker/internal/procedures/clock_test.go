package procedures_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// dateAhead makes columns look as if the clock had been ahead when they were written.
func (b *bench) dateAhead(by, table string, columns ...string) {
	b.t.Helper()
	for _, c := range columns {
		b.Exec(`UPDATE queen.`+table+` SET `+c+` = `+c+` + $1::text::interval`, by)
	}
}

func (b *bench) dateLogAhead(by string) {
	b.t.Helper()
	b.dateAhead(by, "log_partitions", "last_write_at")
	b.dateAhead(by, "log_segments", "created_at")
	b.dateAhead(by, "log_txns", "created_at")
}

func (b *bench) repairTimes(witness time.Time) int {
	b.t.Helper()
	groups, _, err := b.store.RepairGroupTimes(b.t.Context(), 100)
	require.NoError(b.t, err)
	others, err := b.store.RepairDeadlines(b.t.Context(), 100, witness)
	require.NoError(b.t, err)
	return groups + others
}

// requireIn checks that the time which a query selects is about d from now.
func (b *bench) requireIn(d time.Duration, query string) {
	b.t.Helper()
	var at time.Time
	b.One([]any{&at}, query)
	require.WithinDuration(b.t, time.Now().Add(d), at, time.Minute, query)
}

func TestClockSetBackKeepsDelays(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.Push(segment("delay", "p", 1), segment("window", "p", 1))
	b.option("delay", "delayed_processing", 600)
	b.option("window", "window_buffer", 600)
	check := func(fetched int, want []span, why string) {
		t.Helper()
		for _, queue := range []string{"delay", "window"} {
			p := popArgs("g", 10)
			p.AutoAck = true
			require.Equal(t, want, b.specific(queue, "p", p), "%s: %s", queue, why)
		}
		require.EqualValues(t, fetched, b.Count(`SELECT count(*) FROM queen.log_fetch_v3($1, '{delay}', '{p}', '{0}', NULL, '{9999}', 1, 9999, 9999, 9, TRUE)
			WHERE r_kind = 'segment'`, store.DefaultTenant()), why)
	}
	b.dateLogAhead("9 minutes")
	check(0, nil, "a step that is smaller than the delay releases nothing")
	b.dateLogAhead("2 minutes")
	check(1, []span{{"p", 0, 0}}, "a larger one does not hide the message")

	b.dateLogAhead("1 day")
	b.Push(segment("delay", "p", 2), segment("window", "p", 2))
	check(1, nil, "a later message in a bundle has its delay")
	b.dateAhead("-10 minutes", "log_segments", "clock_at")
	require.EqualValues(t, 1, b.Count(`SELECT r_base FROM queen.log_newest_visible_v1(queen.log_partition_id_v1($1, 'delay', 'p'), 'g', now())`,
		store.DefaultTenant()), "for a group that conflates")
	check(2, []span{{"p", 1, 1}}, "and no more")
	b.Queued(segment("delay", "p", 3))
	b.Queued(segment("window", "p", 3))
	check(2, nil, "so has one that is pushed alone")
}

func TestClockSetBackKeepsTheDedupWindow(t *testing.T) {
	t.Parallel()
	for _, others := range [][]store.PushSegment{nil, {segment("q", "other", 9)}} {
		b := setup(t)
		push := func(id uint64) any {
			return b.Push(append([]store.PushSegment{segment("q", "p", id)}, others...)...)[0].Status
		}
		push(1)
		b.dateAhead("1 day", "log_partitions", "last_write_at")
		require.EqualValues(t, store.PushDuplicate, push(1), "an id from before the jump")
		require.EqualValues(t, store.PushQueued, push(2))
		require.EqualValues(t, store.PushDuplicate, push(2))
		b.dateAhead("-61 minutes", "log_txns", "clock_at")
		require.EqualValues(t, store.PushQueued, push(2), "a later id leaves the window on time")
	}
}

func TestClockSetBackHidesNoPartition(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.Queued(segment("shop.a", "old", 1))
	p := popArgs("g", 10)
	p.SubMode, p.AutoAck = "new", true
	require.Empty(t, b.discover("shop", "", p))
	require.Zero(t, b.repairTimes(time.Now()))
	b.dateAhead("1 hour", "consumer_groups_metadata", "created_at", "subscription_timestamp")
	b.dateAhead("1 hour", "consumer_watermarks", "last_empty_scan_at", "updated_at")

	b.Push(segment("shop.a", "first", 1), segment("shop.a", "second", 1))
	require.Equal(t, []span{{"first", 0, 0}}, b.specific("shop.a", "first", p), "a first contact before the repair")
	require.Equal(t, 3, b.repairTimes(time.Now()))
	require.Equal(t, []span{{"second", 0, 0}}, b.discover("shop", "", p))
	b.Queued(segment("shop.b", "third", 1))
	require.Equal(t, []span{{"third", 0, 0}}, b.discover("shop", "", p))

	b.dateLogAhead("1 hour")
	p.Group = "after"
	require.Empty(t, b.discover("shop", "", p), "the messages of the jump are not new")
	_, err := b.store.Subscribe(t.Context(), p.Tenant, p.Group, time.Now().Add(time.Hour))
	require.NoError(t, err)
	require.Zero(t, b.repairTimes(time.Now()))
	b.Queued(segment("shop.a", "fourth", 1))
	require.Empty(t, b.discover("shop", "", p), "an operator's start may lie ahead")

	p.Group, p.SubFrom, p.SubFromAge = "waiting", time.Now().Add(time.Hour).Format(time.RFC3339), time.Minute
	require.Equal(t, []span{{"fourth", 0, 0}}, b.specific("shop.a", "fourth", p), "a pop that began to wait during the jump")
}

func TestClockSetBackRestartsLeasesAndRetryDelays(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.Queued(segment("q", "p", 1)).PartitionID
	require.NotEmpty(t, b.wildcard("q", popArgs("leased", 1)))
	require.NotEmpty(t, b.wildcard("q", popArgs("waiting", 1)))
	b.dateAhead("-2 days", "log_consumers", "lease_acquired_at")
	b.Exec(`SELECT queen.log_renew_lease_v1('w-leased', 600)`)
	b.Exec(`UPDATE queen.log_consumers SET worker_id = NULL, batch_end = NULL, lease_expires_at = NULL, failed_at = now(),
		retry_at = now() + interval '20 minutes' WHERE consumer_group = 'waiting'`)
	require.Zero(t, b.repairTimes(time.Now()))
	b.dateAhead("1 day", "log_consumers", "lease_acquired_at", "lease_expires_at", "failed_at", "retry_at")
	b.Exec(`UPDATE queen.log_consumers SET lease_renewal = tstzrange(lower(lease_renewal) + '1 day', upper(lease_renewal) + '1 day')`)

	release := b.hold(`SELECT FROM queen.log_consumers WHERE partition_id = $1 FOR UPDATE`, pid)
	require.Zero(t, b.repairTimes(time.Now()), "a locked cursor is left for later")
	release()
	for _, want := range []int{1, 1, 0} {
		rows, err := b.store.RepairDeadlines(t.Context(), 1, time.Time{})
		require.NoError(t, err)
		require.Equal(t, want, rows)
	}
	b.requireIn(10*time.Minute, `SELECT lease_expires_at FROM queen.log_consumers WHERE worker_id = 'w-leased'`)
	b.requireIn(20*time.Minute, `SELECT max(retry_at) FROM queen.log_consumers`)
	b.requireIn(0, `SELECT moved_at FROM queen.consumer_groups_metadata WHERE consumer_group = 'waiting'`)
}

func TestClockSetBackMovesTimersOnlyWithAWitness(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("claimed", 0), schedule("later", 600_000))
	require.Len(t, b.claim(10), 1)
	b.Exec(`UPDATE queen.log_timers SET claimed_until = now() + interval '5 minutes' WHERE timer_key = 'claimed'`)
	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") VALUES (gen_random_uuid(), 'g', 0)`)
	b.dateAhead("1 hour", "log_timers", "deliver_at", "claimed_until", "created_at", "updated_at")
	b.dateAhead("1 hour", "log_dlq", "failed_at")

	require.Equal(t, 1, b.repairTimes(time.Time{}))
	b.requireIn(5*time.Minute, `SELECT visible_at FROM queen.log_timers WHERE timer_key = 'claimed'`)
	require.Zero(t, b.repairTimes(time.Now().Add(time.Hour)), "it is the database that is behind")
	require.Equal(t, 2, b.repairTimes(time.Now()))
	b.requireIn(10*time.Minute, `SELECT visible_at FROM queen.log_timers WHERE timer_key = 'later'`)
	b.requireIn(0, `SELECT failed_at FROM queen.log_dlq`)
	require.Zero(t, b.repairTimes(time.Now()))
}

func TestClockSetBackReplansSchedules(t *testing.T) {
	t.Parallel()
	b := setup(t)
	put := func(s timers.ScheduleRecord) timers.SchedulePut {
		s.Queue, s.Partition, s.Payload = "q", "p", []byte("1")
		out, err := b.store.PutSchedule(t.Context(), store.DefaultTenant(), s, true)
		require.NoError(t, err)
		return out
	}
	// The first instant is half a day away, so that none passes during the test.
	first := time.Now().UTC().Add(12 * time.Hour).Truncate(time.Hour)
	second := first.Add(24 * time.Hour)
	daily := timers.ScheduleRecord{Key: "daily", Cron: "0 " + first.Format("15") + " * * *", Timezone: "UTC", Next: first}
	interval := timers.ScheduleRecord{Key: "interval", EveryMs: 600_000}
	put(daily)
	put(interval)
	put(timers.ScheduleRecord{Key: "paused", EveryMs: 1000, Paused: true})
	require.Zero(t, b.repairTimes(time.Now()))

	for last, want := range map[time.Time]time.Time{first.Add(-24 * time.Hour): first, first: second, second: first} {
		for _, replan := range []func(){
			func() { require.Equal(t, 2, b.repairTimes(time.Time{})) },
			func() {
				put(interval)
				if out := put(daily); out.Status == timers.ScheduleStale {
					require.True(t, out.Now.Equal(first), "the instant that was fired last is passed over")
					again := daily
					again.From, again.Next = out.Now, second
					put(again)
				}
			},
		} {
			b.Exec(`UPDATE queen.log_schedules SET last_at = $1`, last)
			b.dateAhead("72 hours", "log_schedules", "next_at", "planned_at")
			replan()
			b.requireIn(time.Until(want), `SELECT next_at FROM queen.log_schedules WHERE schedule_key = 'daily'`)
			b.requireIn(10*time.Minute, `SELECT next_at FROM queen.log_schedules WHERE schedule_key = 'interval'`)
			require.Zero(t, b.repairTimes(time.Now()))
		}
	}
}

func TestClockSetBackStopsNoReportOrPurge(t *testing.T) {
	t.Parallel()
	b := setup(t)
	tenant := store.DefaultTenant()
	b.Queued(segment("q", "p", 1))
	b.dateLogAhead("1 day")
	list, err := b.store.ListMessages(t.Context(), browse.MessageFilter{Scope: sqlcall.WholeTenant(tenant), Limit: 10})
	require.NoError(t, err)
	require.Len(t, object(t, list)["messages"], 1)

	b.Exec(`INSERT INTO queen.system_state (key, value) VALUES ('stats_refresh', '{"elapsedMs": 86400000}')`)
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_stats_clock_v1('stats_refresh', 3600000) WHERE r_wait > 0`), "the jump fell into the last run")

	b.Exec(`INSERT INTO queen.kv_usage (tenant_id, computed_at) VALUES ($1, now() + interval '1 day')`, tenant)
	require.Equal(t, 1, b.repairTimes(time.Time{}))
	b.requireIn(0, `SELECT computed_at FROM queen.kv_usage`)

	b.Exec(`SELECT queen.send('q', '1'), queen.send('q', '2', deliver_at => now() + interval '2 days')`)
	for table, kind := range map[string]admin.PurgeKind{"log_staged": admin.PurgeStaged, "log_staged_delayed": admin.PurgeDelayed} {
		b.dateAhead("1 day", table, "created_at")
		_, err = b.store.PurgeStep(t.Context(), admin.PurgeTarget{Tenant: tenant, Queue: "q"}, kind, admin.PurgeStep{})
		require.NoError(t, err)
		require.Zero(t, b.Count(`SELECT count(*) FROM queen.`+table))
	}
}
