package harness

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// BuiltInDefaults is the setting that leaves the defaults of new queues as the product has them.
const BuiltInDefaults = "QUEEN_QUEUE_DEFAULTS="

// retryAtOnce lets new queues retry three times without a delay, unless a setup has its own defaults or database.
// Most tests fail a message only to get it again or to make a dead letter, which would otherwise take minutes.
func (d *Database) retryAtOnce(setup Setup) {
	if setup.Database == nil && !slices.ContainsFunc(setup.Env, func(kv string) bool { return strings.HasPrefix(kv, BuiltInDefaults) }) {
		d.env = append(d.env, BuiltInDefaults+`{"retryLimit":3,"retryDelay":0,"retryBackoff":1}`)
	}
}

// Configure sets a queue's options, given as a JSON object, and returns the response body.
func (c *Client) Configure(t testing.TB, queue, options string) map[string]any {
	t.Helper()
	body, err := json.Marshal(map[string]any{"queue": queue, "options": json.RawMessage(options)})
	require.NoError(t, err)
	a := c.Post(t, "/api/v1/configure", string(body))
	require.Equal(t, http.StatusOK, a.Status, a)
	object := a.Object(t)
	require.Equal(t, true, object["configured"])
	return object
}

// DeleteQueue deletes a queue and returns the response body.
func (c *Client) DeleteQueue(t testing.TB, queue string) map[string]any {
	t.Helper()
	a := c.Delete(t, "/api/v1/resources/queues/"+url.PathEscape(queue))
	require.Equal(t, http.StatusOK, a.Status, a)
	return a.Object(t)
}

// DeadLetter is one dead-lettered message.
type DeadLetter struct {
	ID            string          `json:"id"`
	TransactionID string          `json:"transactionId"`
	PartitionID   string          `json:"partitionId"`
	Queue         string          `json:"queue"`
	Partition     string          `json:"partition"`
	Offset        *int64          `json:"offset"`
	ConsumerGroup string          `json:"consumerGroup"`
	ErrorMessage  string          `json:"errorMessage"`
	RetryCount    int             `json:"retryCount"`
	Data          json.RawMessage `json:"data"`
	Headers       json.RawMessage `json:"headers,omitempty"`
	ReplayOf      json.RawMessage `json:"replayOf,omitempty"`
	ProducerSub   *string         `json:"producerSub"`
	CreatedAt     string          `json:"createdAt"`
	FailedAt      string          `json:"failedAt"`
}

// DLQ lists the dead letters of a queue. more is appended to the query.
func (c *Client) DLQ(t testing.TB, queue, more string) []DeadLetter {
	t.Helper()
	a := c.Get(t, "/api/v1/dlq?queue="+url.QueryEscape(queue)+more)
	require.Equal(t, http.StatusOK, a.Status, a)
	var page struct {
		Messages []DeadLetter `json:"messages"`
		Total    *int         `json:"total"`
	}
	a.Into(t, &page)
	require.NotNil(t, page.Messages, "messages is an array: %s", a)
	require.NotNil(t, page.Total, "total is present: %s", a)
	require.Len(t, page.Messages, *page.Total)
	return page.Messages
}
