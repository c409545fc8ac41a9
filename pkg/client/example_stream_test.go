package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// This counts the messages of each partition exactly once, and pushes each new total.
func ExampleClient_CommitCycle() {
	ctx := context.Background()
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	query, err := c.RegisterStreamQuery(ctx, client.StreamQuery{Name: "count-clicks", SourceQueue: "clicks", ConfigHash: "v1"})
	if err != nil {
		log.Fatal(err)
	}
	for {
		batch, err := c.Pop(ctx, client.PopOptions{Queue: "clicks", Group: "counter", Wait: time.Minute})
		if err != nil {
			log.Fatal(err)
		}
		if len(batch.Messages) == 0 {
			continue
		}
		first := batch.Messages[0]
		rows, err := c.StreamState(ctx, query.QueryID, first.PartitionID, client.StateFilter{Keys: []string{"total"}})
		total := 0
		if len(rows) > 0 {
			err = json.Unmarshal(rows[0].Value, &total)
		}
		if err != nil {
			log.Fatal(err)
		}
		total += len(batch.Messages)
		_, err = c.CommitCycle(ctx, client.Cycle{
			QueryID: query.QueryID,
			Source:  batch.Messages,
			State:   []client.StateOp{{Key: "total", Value: total}},
			Push:    []client.Outgoing{{Queue: "click-totals", Partition: first.Partition, Payload: total}},
		})
		// After a lost lease, the next pop delivers whatever was not committed.
		if err != nil && !errors.Is(err, client.ErrLeaseLost) {
			log.Fatal(err)
		}
	}
}
