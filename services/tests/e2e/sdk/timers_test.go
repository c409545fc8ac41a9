package sdk

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// reminder is a message with everything that a timer or a schedule must carry.
func reminder(queue string) client.Outgoing {
	return client.Outgoing{
		Queue: queue, Partition: "ann", Payload: json.RawMessage(`{"id":18446744073709551615}`), Headers: map[string]string{"kind": "reminder"},
	}
}

func requireReminder(t *testing.T, m *client.Message) {
	t.Helper()
	got := client.Outgoing{Queue: m.Queue, Partition: m.Partition, Payload: m.Data, Headers: m.Headers}
	require.Equal(t, reminder(m.Queue), got)
}

func TestTimersAndSchedulesFire(t *testing.T) { //nolint:tparallel // the subtests share their setup
	t.Parallel()
	c, ctx := connect(t, harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1}).Broker), t.Context()

	t.Run("a timer that was replaced", func(t *testing.T) {
		timer := client.TimerSet{Key: "cart/7", Delay: time.Hour, Message: reminder("timers")}
		_, err := c.SetTimer(ctx, timer)
		require.NoError(t, err)
		waiting, err := c.GetTimer(ctx, "timers", timer.Key)
		require.NoError(t, err)
		require.WithinDuration(t, waiting.CreatedAt.Add(time.Hour), waiting.DeliverAt, time.Minute)

		timer.Delay = time.Millisecond
		set, err := c.SetTimer(ctx, timer)
		require.NoError(t, err)
		require.Equal(t, client.TimerRescheduled, set.Status)
		fired := popOne(t, c, "timers")
		requireReminder(t, fired)
		require.Equal(t, set.MessageID, fired.ID)
		_, err = c.GetTimer(ctx, "timers", timer.Key)
		require.ErrorIs(t, err, client.ErrNotFound)
	})

	t.Run("a transaction that sets one timer and cancels another", func(t *testing.T) {
		_, err := c.SetTimer(ctx, client.TimerSet{Key: "old", Delay: time.Hour, Message: reminder("committed")})
		require.NoError(t, err)
		result, err := c.Commit(ctx, client.Transaction{Timers: []client.TimerOp{
			client.TimerCancel{Queue: "committed", Key: "old"}, client.TimerSet{Key: "new", Message: reminder("committed")},
		}})
		require.NoError(t, err)
		require.Equal(t, client.TimerCancelled, result.Timers[0].Status)
		requireReminder(t, popOne(t, c, "committed"))
		cancelled, err := c.CancelTimer(ctx, "committed", "old")
		require.NoError(t, err)
		require.Equal(t, client.TimerAbsent, cancelled.Status)
	})

	t.Run("a timer without a key", func(t *testing.T) {
		_, err := c.SetTimer(ctx, client.TimerSet{Message: reminder("timers")})
		require.ErrorIs(t, err, client.ErrInvalid)
		require.ErrorContains(t, err, "no Key")
	})

	t.Run("a schedule that was resumed", func(t *testing.T) {
		paused, err := c.SetSchedule(ctx, client.ScheduleSet{Key: "tick", Every: time.Second, Paused: true, Message: reminder("ticks")})
		require.NoError(t, err)
		require.Zero(t, paused.NextAt)
		_, err = c.ResumeSchedule(ctx, "ticks", "tick")
		require.NoError(t, err)
		for range 2 {
			fired := popOne(t, c, "ticks")
			requireReminder(t, fired)
			_, err = c.Ack(ctx, fired.Ack(client.AckCompleted))
			require.NoError(t, err)
		}
		deleted, err := c.DeleteSchedule(ctx, "ticks", "tick")
		require.NoError(t, err)
		require.True(t, deleted.Deleted)
	})
}
