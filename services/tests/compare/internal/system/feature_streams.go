package system

import (
	"context"
	"fmt"

	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const (
	maxStateRows = 10 // per step
	stateRow     = `{%s,"key":"%d-%d","value":{"acc":12345,"windowEnd":1772352000000}}`
)

// popPartition pops exactly one batch of the load from a partition.
func (q *queenClient) popPartition(ctx context.Context, partition int, query string) ([]gjson.Result, error) {
	res, err := q.get(ctx, fmt.Sprintf("/api/v1/pop/queue/%s/partition/%s?batch=%d&%s", queueName, partitionName(partition), q.load.Batch, query))
	if err != nil {
		return nil, err
	}
	messages := res.Get("messages").Array()
	return messages, expectCount(len(messages), q.load.Batch)
}

// commitFunc acknowledges the messages, writes the state and pushes the items in one request.
type commitFunc func(ctx context.Context, messages []gjson.Result, state, items string) (gjson.Result, error)

// startSteps has each client pop a batch from its own partition and commit one step. The step pushes
// as many messages back, so the load needs no other producer. write names the operation on state.
func startSteps(ctx context.Context, q *queenClient, write string, commit commitFunc) (workload.Queue, error) {
	return q.producing(func(ctx context.Context, client, _ int, payloads [][]byte) error {
		messages, err := q.popPartition(ctx, client, "consumerGroup="+groupName)
		if err != nil {
			return err
		}
		state := joined(min(len(payloads), maxStateRows), func(i int) string { return fmt.Sprintf(stateRow, write, client, i) })
		items := joined(len(payloads), func(i int) string {
			return fmt.Sprintf(`{"queue":%q,"partition":%q,"payload":%s}`, queueName, partitionName(client), payloads[i])
		})
		res, err := commit(ctx, messages, state, items)
		if err == nil && !res.Get("success").Bool() {
			return fmt.Errorf("the step was not committed: %.200s", res.Raw)
		}
		return err
	}), q.fill(ctx, q.load.Partitions*q.load.Batch)
}

// startStreams commits each step as a stream cycle.
func startStreams(ctx context.Context, q *queenClient) (workload.Queue, error) {
	query, err := q.post(ctx, "/streams/v1/queries", `{"name":%q,"source_queue":%q,"config_hash":"1"}`, groupName, queueName)
	if err != nil {
		return nil, err
	}
	return startSteps(ctx, q, `"type":"upsert"`, func(ctx context.Context, messages []gjson.Result, state, items string) (gjson.Result, error) {
		last := messages[len(messages)-1]
		return q.post(ctx, "/streams/v1/cycle", `{"query_id":%q,"partition_id":%q,"consumer_group":%q,"state_ops":[%s],"push_items":[%s],`+
			`"ack":{"transactionId":%q,"leaseId":%q,"status":"completed","count":%d}}`,
			query.Get("query_id"), last.Get("partitionId"), groupName, state, items, last.Get("transactionId"), last.Get("leaseId"), len(messages))
	})
}

// startTransactions commits each step as a transaction that keeps its state in keys.
func startTransactions(ctx context.Context, q *queenClient) (workload.Queue, error) {
	const put = `"op":"put","ns":"state","forever":true`
	return startSteps(ctx, q, put, func(ctx context.Context, messages []gjson.Result, state, items string) (gjson.Result, error) {
		common := fmt.Sprintf(`{"type":"ack","consumerGroup":%q,"partitionId":%q,"leaseId":%q,"transactionId":`,
			groupName, messages[0].Get("partitionId"), messages[0].Get("leaseId"))
		acks := joined(len(messages), func(i int) string { return common + messages[i].Get("transactionId").Raw + "}" })
		return q.post(ctx, "/api/v1/transaction", `{"kv":[%s],"operations":[{"type":"push","items":[%s]},%s]}`, state, items, acks)
	})
}
