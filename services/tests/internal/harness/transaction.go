package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// Transaction is one transaction request. Operations holds values from PushOp and AckOp.
type Transaction struct {
	Operations     []any    `json:"operations"`
	RequiredLeases []string `json:"requiredLeases,omitempty"`
}

// TxResult is the outcome of one flattened operation.
type TxResult struct {
	Index         int     `json:"index"`
	Type          string  `json:"type"`
	Success       bool    `json:"success"`
	TransactionID string  `json:"transactionId"`
	MessageID     string  `json:"messageId"`
	QueueName     string  `json:"queueName"`
	Duplicate     bool    `json:"duplicate"`
	DLQ           bool    `json:"dlq"`
	Applied       *bool   `json:"applied"`
	Error         *string `json:"error"`
}

// TxResponse is the response to a transaction.
type TxResponse struct {
	Response      `json:"-"`
	TransactionID string     `json:"transactionId"`
	Success       bool       `json:"success"`
	Reason        string     `json:"reason"`
	Code          string     `json:"code"`
	Error         string     `json:"error"`
	Results       []TxResult `json:"results"`
}

// PushOp builds a push operation with a list of items.
func PushOp(items ...Item) any {
	return map[string]any{"type": "push", "items": items}
}

// AckOp builds an ack operation.
func AckOp(ack Ack) any {
	return struct {
		Type string `json:"type"`
		Ack
	}{"ack", ack}
}

// TryTransact sends a transaction. Any status other than 200 is an error.
func (c *Client) TryTransact(ctx context.Context, tx Transaction) (TxResponse, error) {
	body, err := json.Marshal(tx)
	if err != nil {
		return TxResponse{}, err
	}
	a, err := c.callAgain(ctx, http.MethodPost, "/api/v1/transaction", body)
	if err != nil {
		return TxResponse{}, err
	}
	if a.Status != http.StatusOK {
		return TxResponse{}, fmt.Errorf("transaction returned %s", a)
	}
	response := TxResponse{Response: a}
	return response, decode(a, &response)
}

// Transact sends a transaction and requires that it was processed, whether or not it committed.
func (c *Client) Transact(t testing.TB, tx Transaction) TxResponse {
	t.Helper()
	response, err := c.TryTransact(t.Context(), tx)
	require.NoError(t, err)
	require.NotEmpty(t, response.TransactionID)
	return response
}

// Commit sends a transaction and requires that it committed.
func (c *Client) Commit(t testing.TB, tx Transaction) TxResponse {
	t.Helper()
	response := c.Transact(t, tx)
	require.True(t, response.Success, "%s", response.Response)
	for i, r := range response.Results {
		require.Equal(t, i, r.Index)
		require.True(t, r.Success)
	}
	return response
}

// Reject sends a transaction and requires that it was rolled back for the given reason.
func (c *Client) Reject(t testing.TB, reason string, tx Transaction) TxResponse {
	t.Helper()
	response := c.Transact(t, tx)
	require.False(t, response.Success, "%s", response.Response)
	require.Equal(t, reason, response.Reason, "%s", response.Response)
	require.NotEmpty(t, response.Error)
	require.Contains(t, string(response.Body), `"results":[]`, "a rolled back transaction has no results")
	return response
}

// TransactRaw sends a body as it is.
func (c *Client) TransactRaw(t testing.TB, body string) TxResponse {
	t.Helper()
	a := c.Post(t, "/api/v1/transaction", body)
	require.Equal(t, http.StatusOK, a.Status, a)
	response := TxResponse{Response: a}
	a.Into(t, &response)
	return response
}
