package e2e_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestOldSnapshotWithoutASessionIsReported(t *testing.T) {
	t.Parallel()
	for name, hold := range map[string]string{
		"prepared transaction": `BEGIN; SELECT pg_current_xact_id(); PREPARE TRANSACTION 'forgotten'`,
		"replication slot":     `SELECT pg_create_logical_replication_slot('forgotten', 'pgoutput')`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
			s.Kill()
			s.DB.Exec(t, `ALTER SYSTEM SET max_prepared_transactions = 1`)
			s.DB.Exec(t, `ALTER SYSTEM SET wal_level = logical`)
			require.NoError(t, s.Server.Restart(t.Context(), pglocal.ModeFast))
			s.DB.Pool.Reset()
			s.DB.Exec(t, hold)
			s.DB.Exec(t, `SELECT pg_current_xact_id()`)

			m := harness.StartMaintainer(t, s.DB)
			harness.Eventually(t, time.Minute, "the age grows", func() bool {
				// The series is absent until the first sample.
				age := harness.Families(t, m.Client)["queen_postgres_oldest_snapshot_seconds"].GetMetric()
				return len(age) == 1 && age[0].GetGauge().GetValue() > 8
			})
		})
	}
}

func TestQueueIsSlowWhileAnOldSnapshotKeepsItsVersions(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
	exchange := func(queue string) {
		sent := s.PushEach(t, queue, "p", 2)
		for len(sent) > 0 {
			got := s.Pop(t, queue, "consumerGroup=g&subscriptionMode=all&batch=1&wait=true&timeout=60000")
			require.Equal(t, sent[:1], got.IDs())
			s.AckOK(t, "g", got.Acks("completed")...)
			sent = sent[1:]
		}
	}
	exchangeUntil := func(slowQueues float64) {
		for deadline := time.Now().Add(5 * time.Minute); s.Each[0].Metric(t, "queen_slow_queues") != slowQueues; {
			require.True(t, time.Now().Before(deadline), "there are not %v slow queues", slowQueues)
			for range 10 {
				exchange("hot")
			}
		}
	}
	exchange("hot")

	dump, err := s.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	_, err = dump.Exec(t.Context(), `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT FROM queen.queues`)
	require.NoError(t, err)
	// Four of these versions fill a page.
	s.DB.Exec(t, `DO $$ DECLARE r TID := (SELECT ctid FROM queen.log_consumers); BEGIN
		SET LOCAL enable_seqscan = off;
		FOR i IN 1..4400 LOOP
			UPDATE queen.log_consumers SET last_error = repeat('x', 1700) WHERE ctid = r RETURNING ctid INTO r;
		END LOOP;
	END $$`)
	exchangeUntil(1)
	for range 5 {
		exchange("hot")
		exchange("quiet")
	}

	require.NoError(t, dump.Rollback(t.Context()))
	s.DB.Exec(t, `VACUUM queen.log_consumers`)
	exchangeUntil(0)
	exchange("hot")
}
