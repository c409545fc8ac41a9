package audit

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

const queueStream = "stream-source"

// startStream runs a query that numbers its output by a count in its state. A cycle that is lost,
// repeated or applied in part therefore shows in the sink.
func (l *Load) startStream(ctx context.Context) {
	l.inst.Load().DB.Exec(l.t, `INSERT INTO queen_streams.quota (tenant_id) VALUES ($1)`, l.tenant.ID)
	query, err := l.either().RegisterStreamQuery(ctx, client.StreamQuery{Name: "count", SourceQueue: queueStream, ConfigHash: "1"})
	require.NoError(l.t, err)
	source, sink := &sequence{queue: queueStream, partition: "events"}, l.newSequence(queuePlain, "counted")
	l.write(ctx, func(p payload) {
		l.record(sink, p, l.retry(ctx, source.name(), func() error {
			_, err := l.either().Push(ctx, source.message(p))
			return err
		}))
	})
	l.consumers.Go(func() {
		for rest(ctx) {
			if messages, payloads := l.pop(ctx, l.either(), queueStream, "count"); len(messages) > 0 {
				l.retry(ctx, sink.name(), func() error { return l.cycle(ctx, query.QueryID, messages, payloads, sink) })
			}
		}
	})
}

func (l *Load) cycle(ctx context.Context, query string, messages []*client.Message, payloads []payload, sink *sequence) error {
	const key = "count"
	count := 0
	rows, err := l.either().StreamState(ctx, query, messages[0].PartitionID, client.StateFilter{Keys: []string{key}})
	if len(rows) > 0 {
		err = json.Unmarshal(rows[0].Value, &count)
	}
	if err != nil {
		return err
	}
	cycle := client.Cycle{QueryID: query, Source: messages, State: []client.StateOp{{Key: key, Value: count + len(messages)}}}
	for i, p := range payloads {
		cycle.Push = append(cycle.Push, sink.message(payload{N: count + i, Began: p.Began}))
	}
	if _, err := l.either().CommitCycle(ctx, cycle); !errors.Is(err, client.ErrLeaseLost) {
		return err
	}
	return nil
}
