package soak

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// message holds the members of a delivered message that a consumer needs.
type message struct {
	TransactionID string  `json:"transactionId"`
	PartitionID   string  `json:"partitionId"`
	Partition     string  `json:"partition"`
	LeaseID       string  `json:"leaseId"`
	Attempt       int     `json:"deliveryAttempt"`
	Data          payload `json:"data"`
}

type ack struct {
	TransactionID string `json:"transactionId"`
	PartitionID   string `json:"partitionId"`
	LeaseID       string `json:"leaseId"`
	Status        string `json:"status"`
}

type ackResult struct {
	Success bool    `json:"success"`
	Error   *string `json:"error"`
}

// consumer pops and acknowledges for a group.
type consumer struct {
	cfg      *Config
	client   *client
	tally    *tally
	groupLog *groupLog
	group    string
	path     string
}

func newConsumer(cfg *Config, c *client, t *tally, b *groupLog, queue, group string) *consumer {
	q := url.Values{
		"consumerGroup": {group}, "subscriptionMode": {"all"}, "batch": {strconv.Itoa(cfg.Batch)}, "partitions": {strconv.Itoa(cfg.Claim)},
		"leaseSeconds": {strconv.Itoa(int(cfg.Lease / time.Second))}, "wait": {"true"}, "timeout": {strconv.FormatInt(cfg.Poll.Milliseconds(), 10)},
	}
	return &consumer{
		cfg: cfg, client: c, tally: t, groupLog: b, group: group,
		path: "/api/v1/pop/queue/" + url.PathEscape(queue) + "?" + q.Encode(),
	}
}

// run consumes until ctx ends.
func (c *consumer) run(ctx context.Context) {
	for ctx.Err() == nil {
		got, err := c.client.send(ctx, request{"pop", http.MethodGet, c.path, nil, http.StatusOK})
		if err != nil || got.status == http.StatusNoContent {
			sleep(ctx, pauseMin) // a stopping broker returns at once
			continue
		}
		arrived := time.Now()
		var popped struct {
			Messages []message `json:"messages"`
		}
		if err := json.Unmarshal(got.body, &popped); err != nil || len(popped.Messages) == 0 {
			c.tally.unexpectedly("pop unreadable", "%v: %.200s", err, got.body)
			continue
		}
		if deliveries, err := c.note(popped.Messages, got.sent, arrived); err != nil {
			c.tally.unexpectedly("pop unreadable", "%v", err)
		} else {
			c.settle(context.WithoutCancel(ctx), popped.Messages, deliveries)
		}
	}
}

// note passes each partition of a pop response to the group's log for checking.
func (c *consumer) note(messages []message, sent, arrived time.Time) ([]*delivery, error) {
	var out []*delivery
	for from := 0; from < len(messages); {
		to, numbers := from, []int(nil)
		for ; to < len(messages) && messages[to].Partition == messages[from].Partition; to++ {
			numbers = append(numbers, messages[to].Data.N)
			if messages[to].Attempt > 1 {
				c.tally.reclaimed.Add(1)
			}
		}
		partition, err := strconv.Atoi(strings.TrimPrefix(messages[from].Partition, partitionPrefix))
		if err != nil || partition < 0 || partition >= len(c.groupLog.partitions) {
			return nil, fmt.Errorf("%s: a partition that was never pushed to: %q", c.groupLog.name, messages[from].Partition)
		}
		out = append(out, c.groupLog.deliver(partition, numbers, sent, arrived))
		from = to
	}
	return out, nil
}

// settle acks all messages of a pop response. A delivery whose lease has expired meanwhile is
// redelivered.
func (c *consumer) settle(ctx context.Context, messages []message, deliveries []*delivery) {
	acks := make([]ack, len(messages))
	for i, m := range messages {
		acks[i] = ack{m.TransactionID, m.PartitionID, m.LeaseID, "completed"}
	}
	body, err := json.Marshal(map[string]any{"consumerGroup": c.group, "acknowledgments": acks})
	if err != nil {
		c.tally.unexpectedly("ack", "encode: %v", err)
		return
	}
	got, err := c.client.send(ctx, request{"ack", http.MethodPost, "/api/v1/ack/batch", body, http.StatusOK})
	if err != nil || got.lost > 0 {
		for _, d := range deliveries {
			c.groupLog.lose(d)
		}
	}
	var results []ackResult
	if err == nil {
		err = json.Unmarshal(got.body, &results)
	}
	if err != nil || len(results) != len(messages) {
		if err == nil || got.status != 0 {
			c.tally.unexpectedly("ack unreadable", "%v: %.200s", err, got.body)
		}
		return
	}
	at := 0
	for _, d := range deliveries {
		c.conclude(d, results[at:at+d.size], got.lost > 0)
		at += d.size
	}
}

// conclude records the outcome of the ack of one delivery.
func (c *consumer) conclude(d *delivery, results []ackResult, unsure bool) {
	for _, r := range results {
		if r.Success {
			continue
		}
		if held := time.Since(d.sent); held < c.groupLog.lease && !unsure {
			c.tally.unexpectedly("ack rejected", "%s: partition %d from %d after %v: %s", c.groupLog.name, d.partition, d.first, held, text(r.Error))
		}
		return
	}
	c.groupLog.acknowledge(d)
}

func text(s *string) string {
	if s == nil {
		return "no reason"
	}
	return *s
}
