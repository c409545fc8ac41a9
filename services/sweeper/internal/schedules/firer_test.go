package schedules

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// fixture is a Firer on a database whose time the test sets.
type fixture struct {
	*testing.T
	db    *pgdb.DB
	firer *Firer
	log   *logtest.Recorder
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	db := pgtest.New(t)
	log, recorder := logtest.NewRecorder()
	f := &fixture{T: t, db: db, log: recorder}
	f.firer = New(Deps{DB: db, Log: log, Meter: noop.NewMeterProvider().Meter("")})
	return f
}

// lines returns the one text column of a statement.
func (f *fixture) lines(sql string, args ...any) (out []string) {
	f.Helper()
	require.NoError(f, f.db.Do(f.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, sql, args...)
		if err == nil {
			out, err = pgx.CollectRows(rows, pgx.RowTo[string])
		}
		return err
	}))
	return out
}

// add inserts schedules. query yields their key, cron, timezone, every_ms, next_at and payload.
func (f *fixture) add(query string, args ...any) {
	f.Helper()
	f.lines(`INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, cron, timezone, every_ms, next_at, payload)
		SELECT '`+store.DefaultTenant().String()+`', 'q', k, c, z, e::bigint, n::timestamptz, p FROM (`+query+`) AS s (k, c, z, e, n, p)`, args...)
}

// fireAt runs one step at a time in RFC 3339, or at the real time for "".
func (f *fixture) fireAt(now string) int {
	f.Helper()
	f.firer.now = time.Time{}
	if now != "" {
		require.NoError(f, f.firer.now.UnmarshalText([]byte(now)))
	}
	fired, _, err := f.firer.FireDue(f.Context())
	require.NoError(f, err)
	return fired
}

// staged removes the staged messages and returns their transaction ids.
func (f *fixture) staged() []string {
	f.Helper()
	return f.lines(`WITH s AS (DELETE FROM queen.log_staged RETURNING id, txn) SELECT substr(txn, length('schedule:') + 1) FROM s ORDER BY id`)
}

// timing says when a schedule fires.
type timing struct {
	cron, zone string
	everyMs    int64
	paused     bool
}

// put stores a schedule as a broker does, which has computed the instant next from the time from. It returns the status.
func (f *fixture) put(key string, s timing, from, next time.Time) (status string, now time.Time) {
	f.Helper()
	sqltest.On(f, f.db).One([]any{&status, &now}, `SELECT r_status, r_now FROM queen.log_schedule_put_v1(
		$1, 'q', $2, 'p', NULLIF($3, ''), NULLIF($4, ''), NULLIF($5::BIGINT, 0), $6, '1', FALSE, NULL, NULL, $7, $8, TRUE)`,
		store.DefaultTenant(), key, s.cron, s.zone, s.everyMs, s.paused, from, next)
	return status, now
}

func TestAScheduleWaitsForAnEarlierOneOfItsPartition(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(`SELECT k, NULL, NULL, 86400000, '2030-01-01Z'::timestamptz + n * INTERVAL '1 s', '1'::bytea
		FROM unnest('{first,second,other}'::text[]) WITH ORDINALITY AS u (k, n)`)
	f.lines(`UPDATE queen.log_schedules SET "partition" = 'other' WHERE schedule_key = 'other'`)
	const now = "2030-01-01T00:01:00Z"
	require.NoError(t, Database{f.db}.FireSchedules(t.Context(), time.Date(2030, 1, 1, 0, 1, 0, 0, time.UTC), 1, func(due []DueSchedule) []ScheduleFire {
		require.Equal(t, 1, f.fireAt(now), "while another sweeper holds the first")
		return plan(due)
	}))
	require.Equal(t, 1, f.fireAt(now))
	require.Equal(t, []string{"other:2030-01-01T00:00:03.000Z", "first:2030-01-01T00:00:01.000Z", "second:2030-01-01T00:00:02.000Z"}, f.staged())
}

func TestLocalTimesThatAreSkippedOrRepeatedFireOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, c := range []struct{ cron, zone, instants string }{ // the first is the day before the change
		{"30 2 * * *", "Europe/Berlin", "2027-03-27T01:30 2027-03-28T01:00 2027-03-29T00:30"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-30T00:30 2027-10-31T00:30 2027-11-01T01:30"},
	} {
		instants := strings.Fields(c.instants)
		f.add(`SELECT 'k', $1::text, $2::text, NULL, $3::text, '1'`, c.cron, c.zone, instants[0]+"Z")
		for _, instant := range instants {
			at, err := time.Parse("2006-01-02T15:04", instant)
			require.NoError(t, err)
			require.Zero(t, f.fireAt(at.Add(-time.Microsecond).Format(time.RFC3339Nano)), "%v before %s", c, instant)
			f.fireAt(instant + ":00Z")
			f.fireAt(instant + ":00Z")
			require.Equal(t, []string{"k:" + instant + ":00.000Z"}, f.staged(), c)
		}
		f.lines(`DELETE FROM queen.log_schedules`)
	}
}

func TestMissedInstantsBecomeOneMessageAndAnIntervalDoesNotDrift(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(`VALUES ('cron', '*/5 * * * *', 'UTC', NULL, '2027-01-01T00:00:00Z', '1'), ('every', NULL, NULL, 7000, '2027-01-01T00:00:00.250Z', '1'),
		('paused', NULL, NULL, 1000, NULL, '1')`)
	require.Equal(t, 2, f.fireAt("2027-01-08T00:00:03Z"))
	require.Zero(t, f.fireAt("2027-01-08T00:00:07.249Z"))
	require.Equal(t, 1, f.fireAt("2027-01-08T00:00:07.250Z"))
	require.Equal(t, 2, f.fireAt("2027-01-08T00:05:00Z"))
	require.Equal(t, []string{
		"cron:2027-01-01T00:00:00.000Z", "every:2027-01-01T00:00:00.250Z", "every:2027-01-08T00:00:07.250Z",
		"every:2027-01-08T00:00:14.250Z", "cron:2027-01-08T00:05:00.000Z",
	}, f.staged())
}

func TestPutKeepsADueInstantOnlyWithTheSameTiming(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put := func(key string, s timing) {
		status, _ := f.put(key, s, time.Time{}, time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)) // right at any time of the database
		require.NotEqual(t, "stale", status)
	}
	same := timing{cron: "@daily", zone: "UTC"}
	for key, puts := range map[string][]timing{
		"same": {same, same}, "zone": {{cron: "@daily", zone: "Asia/Tokyo"}}, "interval": {{everyMs: 3_600_000}},
		"paused": {{cron: "@daily", zone: "UTC", paused: true}}, "resumed": {{cron: "@daily", zone: "UTC", paused: true}, same},
	} {
		f.add(`SELECT $1::text, '@daily', 'UTC', NULL, '2020-01-01Z', '1'`, key)
		for _, s := range puts {
			put(key, s)
		}
	}
	require.Equal(t, 1, f.fireAt(""))
	put("same", same)
	require.Zero(t, f.fireAt("2020-01-02T00:00:00Z"))
	require.Equal(t, []string{"same:2020-01-01T00:00:00.000Z"}, f.staged())
}

func TestPutRejectsAnInstantComputedFromAnotherClock(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		from := time.Now().Add(skew)
		status, now := f.put("k", timing{cron: "* * * * *", zone: "UTC"}, from, from.Add(time.Minute))
		require.Equal(t, "stale", status)
		require.WithinDuration(t, time.Now(), now, time.Minute)
	}
	require.Empty(t, f.lines(`SELECT schedule_key FROM queen.log_schedules`))
}

func TestSweepersShareABacklogInBoundedSteps(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	n := longtest.Pick(2*stepRows+1, 100_000)
	f.add(`SELECT 'k' || g, '0 0 1 1 *', 'Europe/Berlin', NULL, '2020-01-01Z', '1' FROM generate_series(1, $1::int) AS g`, n)
	require.Equal(t, stepRows, f.fireAt("2020-01-01T00:00:00Z"))
	var (
		sweepers errgroup.Group
		total    atomic.Int64
	)
	for range 3 {
		sweepers.Go(func() error {
			for {
				fired, _, err := f.firer.FireDue(t.Context())
				if total.Add(int64(fired)); fired == 0 {
					return err
				}
			}
		})
	}
	require.NoError(t, sweepers.Wait())
	require.EqualValues(t, n-stepRows, total.Load())
	require.Equal(t, []string{fmt.Sprint(n, n, n)}, f.lines(`SELECT concat_ws(' ', count(*), count(DISTINCT txn), count(DISTINCT message_id)) FROM queen.log_staged`))
}

func TestAStepIsBoundedInBytes(t *testing.T) {
	t.Parallel()
	sized := func(sizes ...int) (due []DueSchedule) {
		for _, size := range sizes {
			due = append(due, DueSchedule{EveryMs: 1000, Bytes: size})
		}
		return due
	}
	require.Len(t, plan(sized(stepBytes-1, 1, 1)), 2)
	require.Len(t, plan(sized(stepBytes+1, 1)), 1)
}

func TestASchedulesFailureIsReportedAndHoldsNothingUp(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(`SELECT 'zone' || g, '@daily', 'Mars/Olympus', NULL, '2020-01-01Z', '1' FROM generate_series(1, $1::int) AS g
		UNION ALL VALUES ('sealed', '@daily', 'UTC', NULL, '2020-01-01T00:00:00.5Z', '1'), ('sound', '@daily', 'UTC', NULL, '2020-01-01T00:00:00.5Z', '1')`, stepRows)
	f.lines(`UPDATE queen.log_schedules SET key_id = 'feed' WHERE schedule_key = 'sealed'`)
	failures := func() []string {
		return f.lines(`SELECT DISTINCT last_error FROM queen.log_schedules WHERE last_error IS NOT NULL ORDER BY 1`)
	}

	require.Equal(t, 1, f.fireAt("2020-01-01T00:00:01Z")+f.fireAt("2020-01-01T00:00:01Z"))
	require.Contains(t, f.log.String(), "Mars/Olympus")
	require.Len(t, failures(), 1, "the sealed one is left to a sweeper that has the key")
	require.Zero(t, f.fireAt("2020-01-01T00:00:03Z")+f.fireAt("2020-01-01T00:00:03Z"))
	require.Contains(t, failures()[0], "needs the encryption key feed")

	f.lines(`UPDATE queen.log_schedules SET timezone = 'UTC', key_id = NULL`)
	require.Equal(t, stepRows+1, f.fireAt("2020-01-01T00:00:05Z")+f.fireAt("2020-01-01T00:00:05Z"))
	require.Contains(t, f.staged(), "zone1:2020-01-01T00:00:00.000Z")
	require.Empty(t, failures())
}

func TestTheSwitchStopsFiringAndTheProbe(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(`SELECT 'k', '@daily', 'UTC', NULL, '2020-01-01Z', '1'`)
	const probe = `SELECT COALESCE(queen.iso_ms_v1(queen.log_schedules_next_v1()), 'none')`
	require.NoError(t, store.New(f.db).SetFlags(t.Context(), map[store.Flag]bool{store.FlagTimersFire: false}))
	require.Equal(t, []string{"none"}, f.lines(probe))
	require.Zero(t, f.fireAt(""))
	require.NoError(t, store.New(f.db).SetFlags(t.Context(), map[store.Flag]bool{store.FlagTimersFire: true}))
	require.Equal(t, []string{"2020-01-01T00:00:00.000Z"}, f.lines(probe))
	require.Equal(t, 1, f.fireAt(""))
}

func TestEveryKeyGivesAValidTransactionID(t *testing.T) {
	t.Parallel()
	const instant, longest = ":1970-01-01T00:00:00.000Z", 990
	key := strings.Repeat("k", longest)
	require.Equal(t, "schedule:"+key+instant, transactionID(key, time.Unix(0, 0)))
	for _, key := range []string{key + "k", "a\tb"} {
		require.Regexp(t, "^schedule:[0-9a-f]{64}"+instant+"$", transactionID(key, time.Unix(0, 0)))
	}
}
