package compat_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// TestThePreviousReleaseServesBesideTheNewVersion follows an installation through a rolling
// upgrade and a rollback. In most phases the sweeper and the maintainer of only one
// version run, so that it is known which one did the work.
func TestThePreviousReleaseServesBesideTheNewVersion(t *testing.T) {
	t.Parallel()
	released := previous()
	for name, c := range map[string]struct{ owner, grantAgain bool }{
		"as the owner":      {owner: true},
		"as a runtime role": {grantAgain: true},
		"as a runtime role that migrate does not name": {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, mesh := harness.NewDatabaseFor(t, c.owner), harness.Mesh(t, 4)
			if !c.owner {
				released.Migrate(t, db, true)
			}
			old := released.start(t, db, mesh[:2])
			// From here on the release holds statements that it prepared against the old schema.
			exchange(t, old.broker, old.broker, "before")

			upgraded := &stack{}
			underTraffic(t, old.broker, func() {
				if !c.owner {
					current.Migrate(t, db, c.grantAgain)
				}
				upgraded.broker = current.StartBroker(t, db, slices.Concat(settings, mesh[2])...)
			})
			bothWays := func(phase string) {
				exchange(t, old.broker, upgraded.broker, phase+"-old-to-new")
				exchange(t, upgraded.broker, old.broker, phase+"-new-to-old")
			}
			bothWays("old-workers")

			upgraded.startWorkers(t, current, mesh[3])
			bothWays("all-workers")
			old.stopWorkers(t)
			bothWays("new-workers")

			const applied = `SELECT string_agg(f::text, ' ' ORDER BY name) FROM queen.schema_files f`
			schema := harness.Value[string](t, db, applied)
			upgraded.stopWorkers(t)
			old.broker.Terminate(t)
			old.broker.Restart(t)
			old.maintainer.Restart(t)
			old.sweeper.Restart(t)
			bothWays("restarted")
			require.Equal(t, schema, harness.Value[string](t, db, applied), "the release leaves a newer schema alone")

			requireNoSchemaErrors(t, released, old)
			requireNoSchemaErrors(t, current, upgraded)
		})
	}
}

// requireNoSchemaErrors finds failures of background work, which no response shows.
// SQLSTATE class 42 is a missing function, column or privilege; 0A000 is a prepared
// statement whose result type has changed.
func requireNoSchemaErrors(t *testing.T, v version, s *stack) {
	t.Helper()
	for service, log := range s.logs() {
		require.Empty(t, source{log}.find(`(.*SQLSTATE (?:42|0A000).*)`), "log of the %s of %s", service, v.name)
	}
}

// underTraffic runs upgrade while a client pushes, pops and acknowledges without a pause.
// Each of its requests must succeed.
func underTraffic(t *testing.T, b *harness.Broker, upgrade func()) {
	t.Helper()
	ctx := t.Context()
	running, stop := context.WithCancel(ctx)
	failure := make(chan error, 1)
	go func() {
		var err error
		for n := 0; err == nil && running.Err() == nil; n++ {
			err = roundTrip(ctx, b, strconv.Itoa(n))
		}
		failure <- err
	}()
	defer func() {
		stop()
		require.NoError(t, <-failure, "traffic during the upgrade")
	}()
	upgrade()
}

func roundTrip(ctx context.Context, b *harness.Broker, number string) error {
	if _, err := b.TryPush(ctx, items("traffic", "p", number, number)...); err != nil {
		return err
	}
	popped, err := b.TryPop(ctx, harness.PopPartitionPath("traffic", "p", "batch=10"))
	if err != nil {
		return err
	}
	if !slices.Equal(popped.Payloads(), []string{number}) {
		return fmt.Errorf("pushed %s and popped %s", number, popped.Response)
	}
	results, err := b.TryAck(ctx, "", popped.Acks("completed")...)
	if err == nil && !results[0].Success {
		return fmt.Errorf("ack of %s: %s", number, results[0].ErrorText())
	}
	return err
}

// exchange writes through one broker and reads through another. It needs a running sweeper and
// maintainer. name must be unique in the database; it prefixes the queue and key names.
func exchange(t *testing.T, from, to *harness.Broker, name string) {
	t.Helper()
	t.Log("exchange", name)
	exchangeMessages(t, from, to, name)
	exchangeTransaction(t, from, to, name+"-transaction")
	awaitRetention(t, from, to, name+"-retention")
}

func exchangeMessages(t *testing.T, from, to *harness.Broker, queue string) {
	t.Helper()
	from.Configure(t, queue, `{"leaseTime":3600,"retryLimit":1,"retryDelay":0,"deadLetterQueue":true,"dlqAfterMaxRetries":true}`)
	payloads := []string{noise(5000), repetitive(50_000), `{"n":1}`, `{"n":2}`}
	pushed := items(queue, "p", "m", payloads...)
	for _, segment := range [][]harness.Item{pushed[:1], pushed[1:2], pushed[2:]} {
		from.PushQueued(t, segment...)
	}
	require.Equal(t, "duplicate", to.Push(t, pushed[0])[0].Status)

	// Both brokers respect a lease from either, and either can ack it.
	popped := pop(t, to, queue, "consumerGroup=g&batch=1")
	require.Equal(t, payloads[:1], popped.Payloads())
	from.PopPartition(t, queue, "p", "consumerGroup=g").RequireEmpty(t)
	require.Equal(t, 1, from.Extend(t, popped.LeaseID, `{"seconds":7200}`).Renewed)
	to.AckOK(t, "g", popped.Acks("completed")...)

	popped = to.PopPartition(t, queue, "p", "consumerGroup=g&batch=2")
	require.Equal(t, payloads[1:3], popped.Payloads())
	from.AckOK(t, "g", popped.Acks("completed")...)

	// Both brokers share one retry count for a message.
	for attempt, b := range []*harness.Broker{from, to} {
		popped = b.PopPartition(t, queue, "p", "consumerGroup=g")
		require.Equal(t, payloads[3:], popped.Payloads())
		require.Equal(t, attempt+1, popped.Messages[0].DeliveryAttempt)
		require.Equal(t, attempt == 1, b.AckOK(t, "g", popped.Acks("failed")...)[0].DLQ)
	}
	deadLetters := from.DLQ(t, queue, "")
	require.Len(t, deadLetters, 1)
	require.JSONEq(t, payloads[3], string(deadLetters[0].Data))
	post(t, from, "/api/v1/dlq/"+deadLetters[0].ID+"/replay", `{}`)
	require.JSONEq(t, payloads[3], string(pop(t, to, queue, "consumerGroup=g&autoAck=true").Messages[0].Data))
	require.Len(t, get(t, to, "/api/v1/messages?queue="+queue)["messages"], len(payloads)+1)
}

// exchangeTransaction commits an ack, a push, a key and two timers together.
func exchangeTransaction(t *testing.T, from, to *harness.Broker, queue string) {
	t.Helper()
	to.PushQueued(t, items(queue, "p", "in", `"input"`)...)
	input := to.PopPartition(t, queue, "p", "leaseSeconds=3600")
	response := from.TransactRaw(t, fmt.Sprintf(`{
		"operations":[{"type":"ack","transactionId":"in-0","partitionId":%q,"leaseId":%q,"status":"completed"},
			{"type":"push","items":[{"queue":%[3]q,"partition":"p","payload":"output"}]}],
		"kv":[{"op":"incr","ns":"exchange","key":%[3]q,"delta":1,"forever":true}],
		"timers":[%s,%s]}`,
		input.PartitionID, input.LeaseID, queue, timer(queue+"-timers", "due", 0, `"fired"`), timer(queue+"-timers", "later", oneDayMs, `"never"`)))
	require.True(t, response.Success, response.Response)

	require.Equal(t, []string{`"output"`}, to.PopPartition(t, queue, "p", "batch=10").Payloads())
	require.EqualValues(t, 2, apply(t, to, "/api/v1/kv", fmt.Sprintf(`{"op":"incr","ns":"exchange","key":%q,"delta":1,"forever":true}`, queue))["value"])
	require.EqualValues(t, 2, get(t, from, "/api/v1/kv/exchange/"+queue)["value"])
	require.Equal(t, "cancelled", apply(t, to, "/api/v1/timers", fmt.Sprintf(`{"op":"cancel","queue":"%s-timers","timerKey":"later"}`, queue))["status"])
	require.Equal(t, []string{`"fired"`}, pop(t, to, queue+"-timers", "batch=10").Payloads())
}

// awaitRetention waits until the maintainer has deleted a segment that is past its
// retention, and then deletes the queue.
func awaitRetention(t *testing.T, from, to *harness.Broker, queue string) {
	t.Helper()
	db := from.DB
	from.Configure(t, queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	from.PushQueued(t, items(queue, "p", "expired", "1")...)
	partition := db.PartitionID(t, queue, "p")
	db.Exec(t, `UPDATE queen.log_segments SET created_at = now() - interval '2 hours' WHERE partition_id = $1`, partition)
	db.Exec(t, `UPDATE queen.log_partitions SET oldest_live_at = now() - interval '2 hours' WHERE id = $1`, partition)
	harness.Eventually(t, timeout, "retention of "+queue, func() bool {
		return harness.Value[int](t, db, `SELECT count(*) FROM queen.log_segments WHERE partition_id = $1`, partition) == 0
	})
	to.DeleteQueue(t, queue)
	require.False(t, db.HasQueue(t, queue))
}
