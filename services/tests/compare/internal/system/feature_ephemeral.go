package system

import (
	"context"
	"fmt"

	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const ephemeralPath = "/api/v1/ephemeral/"

// ephemeralClient is an ephemeral queue, and one of its producers or consumers.
type ephemeralClient struct {
	client *queenClient
	last   []gjson.Result // the messages of the last pop
}

// startEphemeral runs the load on the routes of ephemeral queues.
func startEphemeral(_ context.Context, q *queenClient) (workload.Queue, error) {
	return &ephemeralClient{client: q}, nil
}

func (e *ephemeralClient) Producer(context.Context, int) (workload.Producer, error) { return e, nil }

func (e *ephemeralClient) Consumer(context.Context, int) (workload.Consumer, error) {
	return &ephemeralClient{client: e.client}, nil
}

func (e *ephemeralClient) Push(ctx context.Context, partition int, payloads [][]byte) error {
	messages := joined(len(payloads), func(i int) string { return `{"payload":` + string(payloads[i]) + "}" })
	_, err := e.client.post(ctx, ephemeralPath+"push", `{"queue":%q,"partition":%q,"messages":[%s]}`, queueName, partitionName(partition), messages)
	return err
}

func (e *ephemeralClient) Receive(ctx context.Context) (payloads [][]byte, err error) {
	res, err := e.client.get(ctx, fmt.Sprintf("%spop?queue=%s&group=%s&batch=%d&wait=true", ephemeralPath, queueName, groupName, e.client.load.PopBatch))
	if err != nil {
		return nil, err
	}
	e.last = res.Get("messages").Array()
	for _, m := range e.last {
		payloads = append(payloads, []byte(m.Get("payload").Raw))
	}
	return payloads, nil
}

func (e *ephemeralClient) Ack(ctx context.Context) error {
	acks := joined(len(e.last), func(i int) string { return `{"id":` + e.last[i].Get("id").Raw + "}" })
	res, err := e.client.post(ctx, ephemeralPath+"ack", `{"queue":%q,"group":%q,"acks":[%s]}`, queueName, groupName, acks)
	if err != nil {
		return err
	}
	return expectAll([]byte(res.Get("results").Raw), "outcome", `"acked"`, len(e.last))
}
