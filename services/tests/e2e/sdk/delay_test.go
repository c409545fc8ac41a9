package sdk

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestEveryCallHonoursOrRejectsADelay(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1}).Broker
	c, ctx := connect(t, b), t.Context()
	producer, err := c.NewProducer(client.ProducerConfig{})
	require.NoError(t, err)
	application := b.DB.Application(t, harness.DefaultTenant).URL()

	inAnHour := time.Now().Add(time.Hour)
	for _, m := range []client.Outgoing{{Queue: "later", Delay: time.Hour}, {Queue: "later", DeliverAt: inAnHour.In(time.FixedZone("", -3600))}} {
		_, err = c.Push(ctx, m)
		require.NoError(t, err)
		_, err = producer.Send(ctx, m)
		require.NoError(t, err)
		require.NoError(t, inPgx(ctx, application, func(tx client.Tx) error {
			_, err := c.SendTxAfter(ctx, tx, time.Minute, m)
			require.ErrorIs(t, err, client.ErrInvalid)
			_, err = c.SendTx(ctx, tx, m)
			return err
		}))
		_, err = c.Commit(ctx, client.Transaction{Pushes: []client.Outgoing{m}})
		require.ErrorIs(t, err, client.ErrInvalid)
		_, err = c.SetTimer(ctx, client.TimerSet{Key: "k", Message: m})
		require.ErrorIs(t, err, client.ErrInvalid)
	}
	require.NoError(t, producer.Close(ctx))
	due := harness.Value[[]time.Time](t, b.DB, `SELECT array_agg(deliver_at) FROM queen.log_staged_delayed`)
	require.Len(t, due, 6)
	for _, at := range due {
		require.WithinDuration(t, inAnHour, at, 10*time.Minute)
	}

	_, err = c.Push(ctx, client.Outgoing{Queue: "later", Delay: time.Hour, DeliverAt: inAnHour})
	require.ErrorIs(t, err, client.ErrInvalid)
	_, err = c.Push(ctx, client.Outgoing{Queue: "later", Payload: 1, Delay: time.Microsecond})
	require.NoError(t, err)
	require.Equal(t, "1", string(popOne(t, c, "later").Data))
}

func TestSendingAMessageAgainForLaterUnderItsIDLosesNothing(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1}).Broker
	c, ctx := connect(t, b), t.Context()
	application := b.DB.Application(t, harness.DefaultTenant).URL()
	job := client.Outgoing{Queue: "jobs", TransactionID: "job-1", Payload: "resize"}
	_, err := c.Push(ctx, job)
	require.NoError(t, err)
	require.NoError(t, inPgx(ctx, application, func(tx client.Tx) error {
		id, err := c.SendTxAfter(ctx, tx, time.Minute, job)
		require.NoError(t, err)
		require.NotEmpty(t, id)
		id, err = c.SendTxAfter(ctx, tx, time.Minute, job)
		require.NoError(t, err)
		require.Empty(t, id, "the first one waits")
		return c.AckTx(ctx, tx, popOne(t, c, "jobs"))
	}))
	b.DB.Exec(t, `UPDATE queen.log_staged_delayed SET deliver_at = now()`)

	harness.Eventually(t, time.Minute, "it is a dead letter", func() bool { return len(b.DLQ(t, "jobs", "&consumerGroup=__send__")) == 1 })
	replayed := b.Post(t, "/api/v1/dlq/"+b.DLQ(t, "jobs", "")[0].ID+"/replay", `{}`)
	require.Equal(t, http.StatusOK, replayed.Status, replayed)
	require.Equal(t, `"resize"`, string(popOne(t, c, "jobs").Data))
}
