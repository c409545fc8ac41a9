package clienttest_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/pkg/client/clienttest"
)

func TestRecorderKeepsTheTransactionOfAHandler(t *testing.T) {
	t.Parallel()
	var recorder clienttest.Recorder
	c := recorder.Client()
	message := clienttest.NewMessage(client.Outgoing{Payload: 7})
	result := clienttest.HandleMessage(t.Context(), func(ctx context.Context, d *client.Delivery[int]) error {
		_, err := c.Commit(ctx, client.Transaction{
			Acks:   []client.Ack{d.Ack(client.AckCompleted)},
			Pushes: []client.Outgoing{{Queue: "out", TransactionID: "t", Payload: d.Value, Headers: map[string]string{"a": "b"}}},
			Keys:   []client.KeyOp{client.KeyPut{Namespace: "orders", Key: "7", Value: "paid", TTL: time.Hour}},
			Timers: []client.TimerOp{client.TimerCancel{Queue: "reminders", Key: "order-7"}},
		})
		return err
	}, message)
	require.Equal(t, clienttest.Result{Status: client.AckCompleted}, result)

	sent := []clienttest.Sent{{Queue: "out", Partition: "Default", TransactionID: "t", Payload: json.RawMessage("7"), Headers: map[string]string{"a": "b"}}}
	require.Equal(t, sent, recorder.Messages())
	require.Len(t, recorder.Transactions(), 1)
	tx := recorder.Transactions()[0]
	require.Equal(t, sent, tx.Messages)
	require.Equal(t, []client.Ack{message.Ack(client.AckCompleted)}, tx.Acks)
	require.Contains(t, string(tx.Keys[0]), `"paid"`)
	require.Contains(t, string(tx.Timers[0]), `"order-7"`)
}

func TestRecorderTakesAProducerAndRejectsOtherCalls(t *testing.T) {
	t.Parallel()
	var recorder clienttest.Recorder
	c := recorder.Client()
	producer, err := c.NewProducer(client.ProducerConfig{})
	require.NoError(t, err)
	require.NoError(t, producer.Produce(t.Context(), client.Outgoing{Queue: "out", Payload: json.RawMessage(`[ 1 ]`), Delay: time.Hour}, nil))
	require.NoError(t, producer.Close(t.Context()))
	require.Len(t, recorder.Messages(), 1)
	require.Equal(t, `[ 1 ]`, string(recorder.Messages()[0].Payload))
	require.Equal(t, time.Hour, recorder.Messages()[0].Delay)

	_, err = c.Pop(t.Context(), client.PopOptions{Queue: "out"})
	require.ErrorIs(t, err, client.ErrInvalid)
	require.ErrorContains(t, err, "only pushes and transactions")
}
