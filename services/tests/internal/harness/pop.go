package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Message is one delivered message.
type Message struct {
	ID              string          `json:"id"`
	TransactionID   string          `json:"transactionId"`
	Offset          int64           `json:"offset"`
	TraceID         *string         `json:"traceId"`
	Data            json.RawMessage `json:"data"`
	Headers         json.RawMessage `json:"headers,omitempty"`
	ReplayOf        json.RawMessage `json:"replayOf,omitempty"`
	ProducerSub     *string         `json:"producerSub"`
	CreatedAt       string          `json:"createdAt"`
	PartitionID     string          `json:"partitionId"`
	Partition       string          `json:"partition"`
	LeaseID         string          `json:"leaseId"`
	ConsumerGroup   string          `json:"consumerGroup"`
	Ordered         *bool           `json:"ordered,omitempty"`
	DeliveryAttempt int             `json:"deliveryAttempt"`
	Attempt         int             `json:"attempt,omitempty"`
	Suspect         bool            `json:"suspect,omitempty"`
}

// Popped is the response to one pop. It is empty after a 204.
type Popped struct {
	Response          `json:"-"`
	Success           bool      `json:"success"`
	Queue             string    `json:"queue"`
	Partition         string    `json:"partition"`
	PartitionID       string    `json:"partitionId"`
	LeaseID           string    `json:"leaseId"`
	ConsumerGroup     string    `json:"consumerGroup"`
	Messages          []Message `json:"messages"`
	PartitionsClaimed int       `json:"partitionsClaimed"`
}

// PopPath returns the path of a pop from a queue, with the given query string.
func PopPath(queue, query string) string {
	return "/api/v1/pop/queue/" + url.PathEscape(queue) + "?" + query
}

// PopPartitionPath returns the path of a pop from one partition.
func PopPartitionPath(queue, partition, query string) string {
	return "/api/v1/pop/queue/" + url.PathEscape(queue) + "/partition/" + url.PathEscape(partition) + "?" + query
}

// TryPop sends a pop to a path. Any status other than 200 and 204 is an error.
func (c *Client) TryPop(ctx context.Context, path string) (Popped, error) {
	a, err := c.callAgain(ctx, http.MethodGet, path, nil)
	if err != nil {
		return Popped{}, err
	}
	p := Popped{Response: a}
	switch a.Status {
	case http.StatusNoContent:
		return p, nil
	case http.StatusOK:
		return p, decode(a, &p)
	default:
		return p, fmt.Errorf("GET %s returned %s", path, a)
	}
}

func (c *Client) pop(t testing.TB, path string) Popped {
	t.Helper()
	p, err := c.TryPop(t.Context(), path)
	require.NoError(t, err)
	return p
}

// popTimeout is how long Pop retries while nothing is delivered. A broker picks partitions from
// memory, and may not know yet what another broker stored or what the test changed in the database.
const popTimeout = 5 * time.Second

// hintTime is how long Pop waits for hints to reach all brokers, so that a test can expect
// everything it has written.
const hintTime = 100 * time.Millisecond

// Pop pops from whichever partitions of a queue the broker chooses. Use it when messages are
// expected, and RequireNone when they are not.
func (c *Client) Pop(t testing.TB, queue, query string) Popped {
	t.Helper()
	if len(c.urls) > 1 {
		time.Sleep(hintTime)
	}
	for deadline := time.Now().Add(popTimeout); ; time.Sleep(pollEvery) {
		p := c.pop(t, PopPath(queue, query))
		if p.Status != http.StatusNoContent || strings.Contains(query, "wait=true") || time.Now().After(deadline) {
			return p
		}
	}
}

// RequireNone requires that no broker has anything to deliver.
func (c *Client) RequireNone(t testing.TB, path string) {
	t.Helper()
	for range c.urls {
		c.pop(t, path).RequireEmpty(t)
	}
}

// PopPartition pops from one partition.
func (c *Client) PopPartition(t testing.TB, queue, partition, query string) Popped {
	t.Helper()
	return c.pop(t, PopPartitionPath(queue, partition, query))
}

// Discover pops by namespace or task.
func (c *Client) Discover(t testing.TB, query string) Popped {
	t.Helper()
	return c.pop(t, "/api/v1/pop?"+query)
}

// RequireEmpty requires that nothing was delivered.
func (p Popped) RequireEmpty(t testing.TB) {
	t.Helper()
	require.Equal(t, http.StatusNoContent, p.Status, "nothing to deliver: %s", p.Response)
}

// Payloads returns the delivered JSON texts in order.
func (p Popped) Payloads() []string {
	out := make([]string, len(p.Messages))
	for i, m := range p.Messages {
		out[i] = string(m.Data)
	}
	return out
}

// IDs returns the delivered transaction ids in order.
func (p Popped) IDs() []string {
	out := make([]string, len(p.Messages))
	for i, m := range p.Messages {
		out[i] = m.TransactionID
	}
	return out
}

// Partitions returns the distinct partition names in order of appearance.
func (p Popped) Partitions() []string {
	var out []string
	seen := map[string]bool{}
	for _, m := range p.Messages {
		if !seen[m.Partition] {
			seen[m.Partition] = true
			out = append(out, m.Partition)
		}
	}
	return out
}

// Acks builds an ack with the given status for every delivered message.
func (p Popped) Acks(status string) []Ack {
	out := make([]Ack, len(p.Messages))
	for i, m := range p.Messages {
		out[i] = m.Ack(status)
	}
	return out
}

// Ack builds an ack for the message under its lease.
func (m Message) Ack(status string) Ack {
	return Ack{TransactionID: m.TransactionID, PartitionID: m.PartitionID, Status: status, LeaseID: m.LeaseID}
}
