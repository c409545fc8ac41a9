package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// QueueRoute is the management route that describes the measured queue.
const QueueRoute = "/api/v1/resources/queues/" + queueName

// authenticate checks that the brokers require a token, and gives the client one.
func (s queenStack) authenticate(ctx context.Context, q *queenClient) error {
	if q.configure(ctx, "") == nil {
		return errors.New("the broker accepts a request without a token")
	}
	cmd := exec.CommandContext(ctx, s.binaries[broker], "token", "--role", "admin", "--subject", groupName)
	cmd.Env = s.env
	token, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("create a token: %w", err)
	}
	q.token = strings.TrimSpace(string(token))
	return nil
}

// startEncrypted checks that a stored message needs a key.
func startEncrypted(ctx context.Context, q *queenClient) (workload.Queue, error) {
	if err := q.createPartitions(ctx, 0, 1, completed); err != nil {
		return nil, err
	}
	if err := q.db.QueryRow(ctx, "SELECT FROM queen.encryption_keys_v1()").Scan(); err != nil {
		return nil, fmt.Errorf("find the key of a stored message: %w", err)
	}
	return q, nil
}

// startFilled pushes Load.Stored messages, whose ids are then in the dedup window.
func startFilled(ctx context.Context, q *queenClient) (workload.Queue, error) {
	return q, q.fill(ctx, q.load.Stored)
}

// startSpool turns push maintenance on, so that pushes go to the spool.
func startSpool(ctx context.Context, q *queenClient) (workload.Queue, error) {
	q.status = `"buffered"`
	return q, q.setMaintenance(ctx, true)
}

func (q *queenClient) setMaintenance(ctx context.Context, on bool) error {
	_, err := q.post(ctx, "/api/v1/system/maintenance", `{"enabled":%t}`, on)
	return err
}

// startHeld fails a message in each of Load.Stored further partitions.
func startHeld(ctx context.Context, q *queenClient) (workload.Queue, error) {
	if err := q.createPartitions(ctx, q.load.Partitions, q.load.Stored, failed); err != nil {
		return nil, err
	}
	return q, q.vacuum(ctx)
}

// startRetries has one client fail a message with Load.Delay and pop it again. Requests take the
// brokers in turn, so the pop waits on another broker than the one that took the ack.
func startRetries(ctx context.Context, q *queenClient) (workload.Queue, error) {
	if err := q.fill(ctx, 1); err != nil {
		return nil, err
	}
	c := q.consumer(queueName, 1, 1)
	c.outcome = fmt.Sprintf(`%s,"delayMs":%d`, failed, q.load.Delay.Milliseconds())
	receive := func(ctx context.Context) error {
		payloads, err := c.Receive(ctx)
		if err != nil {
			return err
		}
		return expectCount(len(payloads), 1)
	}
	return q.producing(func(ctx context.Context, _, _ int, _ [][]byte) error {
		if err := c.Ack(ctx); err != nil {
			return err
		}
		return receive(ctx)
	}), receive(ctx)
}

// startBigSegments gives each client a partition with one segment of Load.Stored messages, which it
// pops one by one. It uses autoAck, so that the cost of acks does not hide that of pops.
func startBigSegments(ctx context.Context, q *queenClient) (workload.Queue, error) {
	pops := make([]int, q.load.Producers)
	for client := range pops {
		if err := (&queenProducer{client: q}).Push(ctx, client, fillers(q.load.Stored)); err != nil {
			return nil, err
		}
	}
	return q.producing(func(ctx context.Context, client, _ int, _ [][]byte) error {
		group := pops[client] / q.load.Stored // at the end of the segment, a new group starts over
		pops[client]++
		_, err := q.popPartition(ctx, client, fmt.Sprintf("autoAck=true&consumerGroup=%s-%d", groupName, group))
		return err
	}), nil
}

// startReads requests Load.Route.
func startReads(_ context.Context, q *queenClient) (workload.Queue, error) {
	return q.producing(func(ctx context.Context, _, _ int, _ [][]byte) error {
		return q.call(ctx, http.MethodGet, q.load.Route, nil, new(bytes.Buffer))
	}), nil
}
