package sweeper_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// quickAttempts makes failing timers exhaust their attempts quickly.
var quickAttempts = []string{
	"QUEEN_SWEEPER_MAX_ATTEMPTS=2", "QUEEN_SWEEPER_BACKOFF_MIN_MS=10", "QUEEN_SWEEPER_BACKOFF_MAX_MS=50", "QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS=10",
}

// breakPartition makes every insert into one partition raise an SQLSTATE.
func breakPartition(t *testing.T, db *harness.Database, partition, state string) {
	t.Helper()
	db.Exec(t, `CREATE FUNCTION public.reject() RETURNS trigger LANGUAGE plpgsql AS $f$
		BEGIN
			IF EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = NEW.partition_id AND p.name = '`+partition+`') THEN
				RAISE EXCEPTION 'the partition is broken' USING ERRCODE = '`+state+`';
			END IF;
			RETURN NEW;
		END $f$`)
	db.Exec(t, `CREATE TRIGGER reject BEFORE INSERT ON queen.log_segments FOR EACH ROW EXECUTE FUNCTION public.reject()`)
}

// A partition that permanently rejects messages does not affect the others. Each of its timers is
// dead-lettered when its attempts are exhausted.
func TestPoisonedPartitionIsIsolated(t *testing.T) {
	t.Parallel()
	c := own(t)
	breakPartition(t, c.DB, "poison", "22000")
	c.promise(t, c.backlog(t, 60, 6)...)
	poisoned := &fixture{Broker: c.Broker, queue: c.queue}
	results := poisoned.promise(t, schedule(c.queue, "p1", "poison", -1000), schedule(c.queue, "p2", "poison", -900))
	s := harness.StartSweeper(t, c.DB, quickAttempts...)
	c.fired(t)
	c.requireOnce(t)
	harness.Eventually(t, timeout, "both are dead", func() bool { return s.Metric(t, "queen_timers_dlq_total") == 2 })
	require.Positive(t, s.Metric(t, "queen_timers_isolations_total"))
	require.GreaterOrEqual(t, s.Metric(t, `queen_timers_fire_failures_total{class="permanent"}`), 4.0, "two attempts each")

	deadLetters := c.DLQ(t, c.queue, "&consumerGroup=__timer__")
	require.Len(t, deadLetters, 2)
	for i, l := range deadLetters {
		key := []string{"p1", "p2"}[i]
		if l.TransactionID != "txn-"+key {
			key = []string{"p2", "p1"}[i]
		}
		require.Equal(t, []any{"txn-" + key, "poison", "__timer__", 2, `"` + key + `"`},
			[]any{l.TransactionID, l.Partition, l.ConsumerGroup, l.RetryCount, string(l.Data)})
		require.Equal(t, results[slices.Index([]string{"p1", "p2"}, key)]["messageId"],
			harness.Value[string](t, c.DB, `SELECT message_id::text FROM queen.log_dlq WHERE id = $1::uuid`, l.ID))
		require.Contains(t, l.ErrorMessage, "the partition is broken")
		a := c.Post(t, "/api/v1/messages/"+l.PartitionID+"/"+l.TransactionID+"/retry", `{}`)
		require.GreaterOrEqual(t, a.Status, 400, "there is nothing to replay into: %s", a)
		require.Less(t, a.Status, 500, a)
	}
	require.Len(t, c.DLQ(t, c.queue, ""), 2)
}
