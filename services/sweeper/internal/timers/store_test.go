package timers

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

func TestTimersDue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	empty := b.due(10)
	require.Equal(t, Due{Now: empty.Now}, empty)
	none, err := b.calls.TimersDue(t.Context(), nil, 10)
	require.NoError(t, err)
	require.Equal(t, Due{Now: none.Now}, none, "without shards nothing is seen")

	at := func(offset string, cap int) (out map[string]any) {
		return b.Document(`SELECT queen.log_timers_due_v1(ARRAY(SELECT g::smallint FROM generate_series(0, 63) AS g), '2030-01-01T00:00:00Z'::timestamptz + $1::text::interval, $2)`, offset, cap)
	}
	b.Exec(`INSERT INTO queen.log_timers (queue, timer_key, deliver_at, txn, message_id, payload)
		SELECT 'q', 'k' || g, '2030-01-01T00:00:00Z'::timestamptz + g * INTERVAL '1 second', 't', gen_random_uuid(), '' FROM generate_series(0, 4) AS g`)
	require.Equal(t, map[string]any{"now": "2029-12-31T23:59:59.999500Z", "nextInMs": 1., "due": 0., "dueCapped": false, "lateMs": 0.}, at("-500 us", 2000), "never too early")
	require.Equal(t, map[string]any{"now": "2030-01-01T00:00:00.000000Z", "nextInMs": 0., "due": 1., "dueCapped": false, "lateMs": 0.}, at("0", 2000))
	require.Equal(t, map[string]any{"now": "2030-01-01T00:00:02.500000Z", "nextInMs": -2500., "due": 3., "dueCapped": false, "lateMs": 2500.}, at("2.5 s", 4))
	require.Equal(t, map[string]any{"now": "2030-01-01T00:01:00.000000Z", "nextInMs": -60000., "due": 4., "dueCapped": true, "lateMs": 60000.}, at("1 minute", 4))
	require.Equal(t, 5., at("1 minute", 5)["due"])
	b.Exec(`UPDATE queen.log_timers SET claimed_until = '2030-01-01T01:00:00Z' WHERE timer_key = 'k0'`)
	require.Equal(t, []any{-59000., 4.}, []any{at("1 minute", 5)["nextInMs"], at("1 minute", 5)["due"]}, "a held one is not due")

	b.Exec(`DELETE FROM queen.log_timers`)
	b.timers(schedule("late", -90_000), schedule("soon", 90_000))
	due := b.due(10)
	require.Equal(t, 1, due.Due)
	require.InDelta(t, -90, due.Next.Seconds(), 30)
	require.InDelta(t, 90, due.Late.Seconds(), 30)
	var shard int16
	b.One([]any{&shard}, `SELECT shard FROM queen.log_timers WHERE timer_key = 'late'`)
	others, err := b.calls.TimersDue(t.Context(), sharding.From(int(shard) + 1)[:63], 10)
	require.NoError(t, err)
	require.Zero(t, others.Due, "of another shard")
}

// Claims are limited in bytes because a sweeper holds the payloads in memory.
func TestTimersClaimIsBoundedInBytes(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	for name, perTenant := range map[string]int{"earliest": 0, "shares of tenants": 7} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			insert := func(key string, mebibytes int) {
				b.Exec(`INSERT INTO queen.log_timers (queue, timer_key, "partition", deliver_at, txn, message_id, payload)
					VALUES ('q', $1::text, $1::text, now() - INTERVAL '1 minute', 't', gen_random_uuid(), convert_to(repeat('x', $2::int * 1048576), 'UTF8'))`, key, mebibytes)
			}
			claim := func() []int {
				claimed, err := b.calls.TimersClaim(t.Context(), TimerClaim{
					Shards: sharding.From(0), Lease: time.Minute, Rows: 200, PerTenant: perTenant,
				})
				require.NoError(t, err)
				var sizes []int
				for _, c := range claimed {
					sizes = append(sizes, len(c.Payload)>>20)
				}
				return sizes
			}
			for _, key := range []string{"a", "b", "c", "d"} {
				insert(key, 16)
			}
			require.Equal(t, []int{16, 16}, claim(), "32 MiB are allowed")
			require.Equal(t, []int{16, 16}, claim(), "the rest can be claimed at once")
			require.Empty(t, claim())
			insert("large", 33)
			require.Equal(t, []int{33}, claim(), "one goes alone")
			for i := range 8 {
				insert(fmt.Sprint("small", i), 0)
			}
			require.Len(t, claim(), 8)
		})
	}
}

func TestTimersClaim(t *testing.T) {
	t.Parallel()
	b := setup(t)
	id := uuid.New()
	b.Exec(`SELECT queen.log_timers_apply_v1($1, $2, 'me')`, "["+strings.Join([]string{
		schedule("k2", -2000, `,"partition":"p","encrypted":true,"_messageId":"`+id.String()+`"`), schedule("k3", -1000), schedule("k1", -3000), schedule("later", 60_000),
	}, ",")+"]", store.DefaultTenant())
	b.Exec(`UPDATE queen.log_timers SET attempts = 2 WHERE timer_key = 'k2'`)
	claimed := b.claim(10)
	require.Equal(t, []string{"k1", "k2", "k3"}, timerKeys(claimed), "in the order in which they were due")
	got := claimed[1]
	require.InDelta(t, 2, got.Late.Seconds(), 30)
	require.NotEqual(t, uuid.Nil, got.Token)
	got.Late, got.Token = 0, uuid.Nil
	require.Equal(t, ClaimedTimer{
		TimerKey: TimerKey{Tenant: store.DefaultTenant(), Queue: "q", Key: "k2"}, Partition: "p", Txn: "txn-k2", MessageID: id,
		Payload: []byte(`{"key":"k2"}`), Encrypted: true, ProducerSub: "me", Attempts: 2,
	}, got)
	require.NotEqual(t, claimed[0].Token, claimed[2].Token, "every row has a token of its own")
	require.EqualValues(t, 3, b.Count(`SELECT count(*) FROM queen.log_timers WHERE claimed_until > now() + INTERVAL '30 s' AND claimed_until < now() + INTERVAL '61 s'
		AND visible_at = claimed_until AND updated_at > created_at`))
	require.Empty(t, b.claim(10), "what is held is not due")
	b.lapse()
	again := b.claim(2)
	require.Len(t, again, 2, "a lease that is over")
	require.NotEqual(t, claimed[0].Token, again[0].Token)

	none, err := b.calls.TimersClaim(t.Context(), TimerClaim{Lease: time.Second, Rows: 10})
	require.NoError(t, err)
	require.Empty(t, none, "no shards")
}

// This checks how a claim's rows are divided among shards and tenants.
func TestTimersClaimShares(t *testing.T) {
	t.Parallel()
	b := setup(t)
	// One shard holds 40 timers of one tenant, followed by 5 each of two others. Each has its own partition.
	fill := func(shard int) {
		b.Exec(`INSERT INTO queen.log_timers (tenant_id, queue, timer_key, "partition", deliver_at, txn, message_id, payload)
			SELECT CASE WHEN r <= 40 THEN $2 WHEN r <= 45 THEN $3 ELSE $4 END::uuid, 'q', key, key, now() - (1000 - r) * INTERVAL '1 second', 't', gen_random_uuid(), ''
			FROM (SELECT 'k' || g AS key, row_number() OVER (ORDER BY g) AS r FROM generate_series(1, 20000) AS g WHERE hashtextextended('k' || g, 0) & 63 = $1 LIMIT 50) AS x`,
			shard, someTenant, uuid.UUID{15: 2}, uuid.UUID{15: 3})
	}
	fill(3)
	fill(7)
	count := func(shards []int16, rows, perTenant int) (perShardTenant map[string]int, total int) {
		b.Exec(`UPDATE queen.log_timers SET claimed_until = NULL, claim_token = NULL`)
		claimed, err := b.calls.TimersClaim(t.Context(), TimerClaim{Shards: shards, Lease: time.Minute, Rows: rows, PerTenant: perTenant})
		require.NoError(t, err)
		perShardTenant = map[string]int{}
		for _, c := range claimed {
			var shard int
			b.One([]any{&shard}, `SELECT shard FROM queen.log_timers WHERE timer_key = $1`, c.Key)
			perShardTenant[fmt.Sprintf("%d/%s", shard, c.Tenant.String()[34:])]++
		}
		return perShardTenant, len(claimed)
	}
	shares, _ := count(sharding.From(0), 200, 0)
	require.Equal(t, map[string]int{"3/aa": 8, "7/aa": 8}, shares, "eight of a shard, the earliest")
	shares, _ = count(sharding.From(0), 640, 0)
	require.Equal(t, map[string]int{"3/aa": 10, "7/aa": 10}, shares, "or its share")
	shares, _ = count(sharding.From(0), 641, 0)
	require.Equal(t, map[string]int{"3/aa": 11, "7/aa": 11}, shares, "rounded up")
	shares, _ = count([]int16{3}, 48, 0)
	require.Equal(t, map[string]int{"3/aa": 40, "3/02": 5, "3/03": 3}, shares)
	shares, _ = count([]int16{3}, 12, 4)
	require.Equal(t, map[string]int{"3/aa": 4, "3/02": 4, "3/03": 4}, shares, "a tenant does not crowd out the others")
	shares, _ = count([]int16{3}, 10, 4)
	require.Equal(t, map[string]int{"3/aa": 4, "3/02": 4, "3/03": 2}, shares, "the earliest of what each may have")
	shares, _ = count([]int16{3}, 8, -5)
	require.Len(t, shares, 1, "no share of its own")
	_, total := count([]int16{3, 7}, 9, 1)
	require.Equal(t, 6, total, "one of each in each shard")
	shares, total = count([]int16{7, 3}, 8, 8)
	require.Equal(t, map[string]int{"3/aa": 4, "7/aa": 4}, shares, "the earliest of all shards, in whichever order they are given")
	require.Equal(t, 8, total)
	shares, _ = count([]int16{4, 5}, 100, 0)
	require.Empty(t, shares)
}

func TestTimersFire(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("q", "p", 2))
	b.timers(schedule("a", -3000, `,"partition":"p"`), schedule("b", -2000, `,"partition":"new"`), schedule("c", -1000, `,"partition":"p"`),
		`{"op":"schedule","queue":"born.here","timerKey":"d","delayMs":-500,"txn":"t","payload":""}`, schedule("later", 60_000))
	segs := bundled(b.claim(10))
	require.Len(t, segs, 3)
	results := b.fire(segs...)
	for i, v := range results {
		require.True(t, v.Fired)
		var partition, queue string
		b.One([]any{&partition, &queue}, `SELECT p.name, q.name FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id WHERE p.id = $1`, v.PartitionID)
		require.Equal(t, []string{segs[i].Partition, segs[i].Queue}, []string{partition, queue})
		require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_segments s JOIN queen.log_txns x USING (partition_id, base_offset)
			WHERE s.partition_id = $1 AND s.base_offset = $2 AND s.created_at = $3 AND s.blob = $4 AND x.hashes = $5 AND s.end_offset = s.base_offset + $6 - 1`,
			v.PartitionID, v.BaseOffset, v.CreatedAt, segs[i].Blob, segs[i].Hashes, len(segs[i].Keys)))
	}
	require.Equal(t, int64(2), results[0].BaseOffset, "behind what was pushed")
	require.Equal(t, []byte("a;c;"), segs[0].Blob)
	var namespace, task string
	b.One([]any{&namespace, &task}, `SELECT namespace, task FROM queen.queues WHERE name = 'born.here'`)
	require.Equal(t, []string{"born", "here"}, []string{namespace, task})
	require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_timers`), "the delivered ones leave no trace")
	require.Equal(t, int64(3), b.Queued(sqltest.Fresh("q", "p", 1)).BaseOffset-1, "and pushes go on behind them")
	require.Empty(t, b.fire())
	require.Equal(t, "absent", b.timers(cancel("a"))[0]["status"])
}

// A timer is delivered even if its id is already in the dedup window.
func TestTimersAreNotDeduplicated(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for range 2 {
		b.timers(schedule("a", -1000))
		require.True(t, b.fire(bundled(b.claim(1))...)[0].Fired)
	}
	require.Equal(t, []string{"a", "a"}, b.delivered())
}

// If a timer is no longer held, nothing in its segment is fired.
func TestTimersFireStale(t *testing.T) {
	t.Parallel()
	cases := map[string]string{
		"the lease is over":         `UPDATE queen.log_timers SET claimed_until = now() WHERE timer_key = 'b'`,
		"another lease":             `UPDATE queen.log_timers SET claim_token = gen_random_uuid() WHERE timer_key = 'b'`,
		"no lease":                  `UPDATE queen.log_timers SET claim_token = NULL WHERE timer_key = 'b'`,
		"cancelled":                 `DELETE FROM queen.log_timers WHERE timer_key = 'b'`,
		"rescheduled after a lapse": `UPDATE queen.log_timers SET claim_token = NULL, claimed_until = NULL, deliver_at = now() + INTERVAL '1 h' WHERE timer_key = 'b'`,
	}
	for name, change := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.timers(schedule("a", -3000, `,"partition":"x"`), schedule("b", -2000, `,"partition":"x"`), schedule("c", -1000, `,"partition":"y"`))
			segs := bundled(b.claim(10))
			b.Exec(change)
			results := b.fire(segs...)
			require.Equal(t, []bool{false, true}, []bool{results[0].Fired, results[1].Fired})
			require.Equal(t, []string{"c"}, b.delivered())
			require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_partitions WHERE name = 'x'`), "a stale segment provisions nothing")
			require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_timers WHERE timer_key = 'a' AND claim_token IS NULL AND claimed_until <= now()`), "the rest is due at once")
			require.Contains(t, timerKeys(b.claim(10)), "a")
			require.Equal(t, FireResult{}, results[0])
		})
	}
}

func TestTimersFireArguments(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("a", -1000), schedule("b", -1000, `,"partition":"p"`))
	claimed := b.claim(10)
	before := b.timerDump()
	good := bundled(claimed)
	change := func(fn func(segs []FireSegment) []FireSegment) []FireSegment {
		return fn(append([]FireSegment{}, good...))
	}
	cases := map[string][]FireSegment{
		"bad segment": change(func(s []FireSegment) []FireSegment { s[0].Hashes = s[0].Hashes[1:]; return s }),
		"the count is below 1": change(func(s []FireSegment) []FireSegment {
			s[0].Keys, s[0].Tokens, s[0].Hashes = nil, nil, nil
			return s
		}),
		"misaligned arrays": change(func(s []FireSegment) []FireSegment { s[0].Tokens = nil; return s }),
		"two segments of one partition": change(func(s []FireSegment) []FireSegment {
			s[1].Partition = s[0].Partition
			return s
		}),
		"a timer is named twice": {{
			Tenant: good[0].Tenant, Queue: "q", Partition: "x", Keys: []string{"a", "a"}, Tokens: []uuid.UUID{claimed[0].Token, claimed[0].Token},
			Hashes: make([]byte, 32),
		}},
	}
	for text, segs := range cases {
		_, err := b.calls.TimersFire(t.Context(), segs)
		require.ErrorContains(t, err, "QFIRE ", text)
		require.ErrorContains(t, err, text)
		require.Equal(t, "22023", sqltest.SQLState(t, err), text)
		require.Equal(t, before, b.timerDump(), text)
	}
	raw := func(counts, segOf string) error {
		return b.Try(fmt.Sprintf(`SELECT queen.log_timers_fire_v1(ARRAY['%s'::uuid], ARRAY['q'], ARRAY['p'], %s, ARRAY['0123456789abcdef'::bytea], ARRAY[''::bytea],
			ARRAY['a'], %s, ARRAY[gen_random_uuid()])::text`, store.DefaultTenant(), counts, segOf))
	}
	require.ErrorContains(t, raw(`ARRAY[1]`, `ARRAY[0]`), "QFIRE a timer refers to an unknown segment")
	require.ErrorContains(t, raw(`ARRAY[1]`, `ARRAY[2]`), "QFIRE a timer refers to an unknown segment")
	require.ErrorContains(t, raw(`ARRAY[1]`, `ARRAY[NULL]::int[]`), "QFIRE a timer refers to an unknown segment")
	require.ErrorContains(t, raw(`ARRAY[NULL]::int[]`, `ARRAY[1]`), "QFIRE bad segment")
	require.ErrorContains(t, raw(`ARRAY[0]`, `ARRAY[1]`), "QFIRE bad segment")
	require.ErrorContains(t, b.Try(`SELECT queen.log_timers_fire_v1(ARRAY['00000000-0000-0000-0000-000000000001'::uuid], ARRAY['q'], ARRAY['p'], ARRAY[1],
		ARRAY['0123456789abcdef'::bytea], ARRAY[''::bytea], '{}', '{}', '{}')::text`), "QFIRE no timers")
	require.ErrorContains(t, b.Try(`SELECT queen.log_timers_fire_v1(ARRAY['00000000-0000-0000-0000-000000000001'::uuid], ARRAY['q'], ARRAY['p'], ARRAY[2],
		ARRAY['0123456789abcdef0123456789abcdef'::bytea], ARRAY[''::bytea], ARRAY['a'], ARRAY[1], ARRAY[gen_random_uuid()])::text`), "QFIRE a segment has different numbers")
	require.ErrorContains(t, b.Try(`SELECT queen.log_timers_fire_v1('{}', '{}', '{}', '{}', '{}', '{}', ARRAY['a'], ARRAY[1], ARRAY[gen_random_uuid()])::text`), "QFIRE a timer refers to an unknown segment")
	for _, v := range b.fire(good...) {
		require.True(t, v.Fired)
	}
}

// A firing that fails at its last step is rolled back completely.
func TestTimersFireIsAllOrNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("a", -1000), schedule("b", -1000, `,"partition":"p"`))
	segs := bundled(b.claim(10))
	before := b.timerDump()
	b.Exec(`CREATE FUNCTION queen.refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION 'no' USING ERRCODE = '53100'; END $$`)
	b.Exec(`CREATE TRIGGER refuse BEFORE DELETE ON queen.log_timers FOR EACH ROW EXECUTE FUNCTION queen.refuse()`)
	_, err := b.calls.TimersFire(t.Context(), segs)
	require.Equal(t, sqlcall.Transient, sqlcall.Classify(err))
	require.False(t, sqlcall.Ambiguous(err))
	require.Equal(t, before, b.timerDump())
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.queues`))
	require.Empty(t, b.delivered())
}

func TestTimersFail(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("a", -3000), schedule("b", -2000), schedule("c", -1000))
	claimed := b.claim(10)
	state := func(key string) (attempts int, text *string, backoff float64, held bool) {
		b.One([]any{&attempts, &text, &backoff, &held}, `SELECT attempts, last_error, EXTRACT(EPOCH FROM claimed_until - updated_at)::float8, claim_token IS NOT NULL
			FROM queen.log_timers WHERE timer_key = $1`, key)
		return attempts, text, backoff, held
	}
	stolen := claimed[2]
	stolen.Token = uuid.New()
	out := b.fail(TimerFailure{Backoff: 90 * time.Second, Error: "bo\x00om", MaxAttempts: 2}, claimed[0], claimed[1], stolen)
	require.Equal(t, Failed{Failed: 2, Exhausted: []ExhaustedTimer{}}, out)
	attempts, text, backoff, held := state("a")
	require.Equal(t, []any{1, "boom", 90., false}, []any{attempts, *text, backoff, held})
	attempts, text, _, held = state("c")
	require.Equal(t, []any{0, (*string)(nil), true}, []any{attempts, text, held}, "held by another sweeper")
	require.Empty(t, b.claim(10), "in its backoff")
	require.Equal(t, Failed{Exhausted: []ExhaustedTimer{}}, b.fail(TimerFailure{MaxAttempts: 2}, claimed[0]), "a second time")

	b.Exec(`UPDATE queen.log_timers SET claimed_until = NULL`)
	claimed = b.claim(10)
	out = b.fail(TimerFailure{Error: "again", Transient: true, MaxAttempts: 2}, claimed...)
	require.Equal(t, Failed{Failed: 3, Exhausted: []ExhaustedTimer{}}, out, "not counted")
	attempts, _, backoff, _ = state("a")
	require.Equal(t, []any{1, 0.}, []any{attempts, backoff})
	claimed = b.claim(10)
	require.Len(t, claimed, 3, "no backoff")
	out = b.fail(TimerFailure{Error: "last", Backoff: -5, MaxAttempts: 2}, claimed...)
	require.Equal(t, Failed{Failed: 3, Exhausted: []ExhaustedTimer{
		{TimerKey: claimed[0].TimerKey, Attempts: 2}, {TimerKey: claimed[1].TimerKey, Attempts: 2},
	}}, out)
	require.Equal(t, Failed{Exhausted: []ExhaustedTimer{}}, b.fail(TimerFailure{}))
	require.ErrorContains(t, b.Try(`SELECT queen.log_timers_fail_v1('{}', '{}', ARRAY['k'], '{}')::text`), "QTIMERFAIL ")
}

func TestTimersDeadLetter(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("a", -3000, `,"partition":"p"`), schedule("b", -2000), schedule("c", -1000), schedule("d", -1000))
	b.Exec(`UPDATE queen.log_timers SET attempts = 2 WHERE timer_key <> 'c'`)
	b.Exec(`UPDATE queen.log_timers SET claim_token = gen_random_uuid(), claimed_until = now() + INTERVAL '1 h' WHERE timer_key = 'd'`)
	key := func(key string) TimerKey { return TimerKey{Tenant: store.DefaultTenant(), Queue: "q", Key: key} }
	peeked := b.peek("a")
	for name, want := range map[string]bool{"a": true, "d": false, "c": false, "none": false} {
		archived, err := b.calls.TimerDeadLetter(t.Context(), TimerLetter{TimerKey: key(name), Payload: []byte(`{"x":1}`), Error: "poi\x00son"}, 2)
		require.NoError(t, err)
		require.Equal(t, want, archived, "%s: d is held, c has too few attempts", name)
	}
	var partition, group, text, txn, payload, id string
	var off, retries int64
	b.One([]any{&partition, &group, &off, &id, &txn, &payload, &text, &retries}, `SELECT p.name, d.consumer_group, d."offset", d.message_id::text, d.transaction_id, d.payload::text, d.error, d.retry_count
		FROM queen.log_dlq d JOIN queen.log_partitions p ON p.id = d.partition_id`)
	require.Equal(t, []any{"p", store.TimerGroup, int64(-1), peeked["messageId"], "txn-a", `{"x": 1}`, "poison", int64(2)}, []any{partition, group, off, id, txn, payload, text, retries})
	require.EqualValues(t, 3, b.Count(`SELECT count(*) FROM queen.log_timers`))

	require.Equal(t, "rescheduled", b.timers(schedule("b", 0))[0]["status"])
	counts, err := b.deadLetter(2, key("b"), key("b"))
	require.NoError(t, err)
	require.Equal(t, [2]int{0, 2}, counts, "a reschedule gives new attempts")
	counts, err = b.deadLetter(2)
	require.NoError(t, err)
	require.Zero(t, counts)
	require.ErrorContains(t, b.Try(`SELECT queen.log_timers_dlq_v1('{}', '{}', ARRAY['k'], '{}', '{}')::text`), "QTIMERDLQ ")
	require.Equal(t, "22023", sqltest.SQLState(t, b.Try(`SELECT queen.log_timers_dlq_v1('{}', '{}', ARRAY['k'], '{}', '{}')::text`)))
}

// Dead-lettering accepts any payload, and the original bytes can be recovered.
func TestTimersOfAnyContentAreDeadLettered(t *testing.T) {
	t.Parallel()
	b := setup(t)
	payloads := []string{
		`{"plain":true}`, ``, `no json`, "\x00\xff", `"\u0000"`, `"\ud800"`, `{"$raw":"eA=="}`, `1e99999`, `1e200000`,
		strings.Repeat("[", 9000) + strings.Repeat("]", 9000), `"` + strings.Repeat("x", 100_000) + `"`,
	}
	for i, p := range payloads {
		key := fmt.Sprint("k", i)
		b.timers(schedule(key, 0))
		letter := TimerLetter{TimerKey: TimerKey{Tenant: store.DefaultTenant(), Queue: "q", Key: key}, Payload: []byte(p), Error: "e"}
		archived, err := b.calls.TimerDeadLetter(t.Context(), letter, 0)
		require.NoError(t, err)
		require.True(t, archived)
		text, err := b.Query(`SELECT payload::text FROM queen.log_dlq WHERE transaction_id = $1`, "txn-"+key)
		require.NoError(t, err)
		if got := string(store.DecodeSnapshot([]byte(text))); got != p {
			require.JSONEq(t, p, got, "%.30s", p)
		}
	}
}

// The partition cannot be deleted while a timer's dead letter is being written to it.
func TestTimersDeadLetterHoldsThePartition(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("a", 0))
	b.Queued(sqltest.Fresh("q", "Default", 1))
	archive := `SELECT queen.log_timers_dlq_v1(ARRAY['00000000-0000-0000-0000-000000000001'::uuid], ARRAY['q'], ARRAY['a'], ARRAY['1'::jsonb], ARRAY['e'], 0)`
	got := make(chan error, 1)
	b.WhileRunning(archive, func() {
		go func() {
			err := b.Try(`SELECT queen.delete_queue_v1($1)`, "q")
			got <- err
		}()
	})
	require.NoError(t, <-got)
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_dlq`), "the deletion also removed the dead letter")
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_timers`))
}
