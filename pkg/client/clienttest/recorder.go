package clienttest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// Sent is a message that was pushed.
type Sent struct {
	Queue, Partition, TransactionID string
	Payload                         json.RawMessage
	Headers                         map[string]string
	Unordered                       client.Unordered `json:"ordered,omitempty"`
	// Delay or DeliverAt is set if the message was delayed.
	Delay     time.Duration
	DeliverAt time.Time
}

// Transaction is the contents of a transaction.
type Transaction struct {
	Messages []Sent
	Acks     []client.Ack
	// Keys and Timers are the operations on keys and timers, in the JSON of the API.
	Keys, Timers []json.RawMessage
}

// Recorder stands in for a broker. It accepts and records every push and transaction, also those of
// a producer, and rejects all other calls with [client.ErrInvalid]. It keeps no other state: no
// message is a duplicate, and every operation on a key or a timer succeeds without a value.
// It is safe for concurrent use, and the zero value works.
type Recorder struct {
	mu           sync.Mutex // protects messages and transactions
	messages     []Sent
	transactions []Transaction
}

// Client returns a client that sends to the recorder. For one with other settings, such as OnSend,
// use the recorder as the Transport of [client.Config.HTTPClient].
func (r *Recorder) Client() *client.Client {
	c, _ := client.New(client.Config{HTTPClient: &http.Client{Transport: r}}) // This configuration is valid.
	return c
}

// Messages returns the messages of all pushes and transactions, in the order in which they were sent.
func (r *Recorder) Messages() []Sent {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.messages)
}

// Transactions returns the transactions in the order in which they were committed.
func (r *Recorder) Transactions() []Transaction {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.transactions)
}

type object = map[string]any

// RoundTrip implements http.RoundTripper.
func (r *Recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Body != nil {
		defer request.Body.Close()
	}
	if err := request.Context().Err(); err != nil {
		return nil, err
	}
	var result any
	var err error
	switch route := request.Method + " " + request.URL.Path; route {
	case "POST /api/v1/push":
		result, err = r.push(request.Body)
	case "POST /api/v1/transaction":
		result, err = r.commit(request.Body)
	default:
		err = fmt.Errorf("a clienttest.Recorder takes only pushes and transactions, not %s", route)
	}
	status := http.StatusOK
	if err != nil {
		status, result = http.StatusBadRequest, object{"error": err.Error()}
	}
	body, err := json.Marshal(result)
	if err != nil {
		return nil, fmt.Errorf("encode the response: %w", err)
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(body)), Request: request}, nil
}

func (r *Recorder) push(body io.Reader) (any, error) {
	var request struct {
		Items []struct {
			Sent
			DelayMs int64
		}
	}
	if err := json.NewDecoder(body).Decode(&request); err != nil {
		return nil, fmt.Errorf("decode the push: %w", err)
	}
	results := make([]client.PushResult, len(request.Items))
	sent := make([]Sent, len(request.Items))
	for i, m := range request.Items {
		m.Delay = time.Duration(m.DelayMs) * time.Millisecond
		sent[i] = m.Sent
		results[i] = client.PushResult{MessageID: newUUID(), TransactionID: m.TransactionID, Status: client.Queued}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, sent...)
	return results, nil
}

func (r *Recorder) commit(body io.Reader) (any, error) {
	var request struct {
		Operations []struct {
			Type string
			client.Ack
			DelayMs int64
			// A push has these members and TransactionID.
			Queue, Partition string
			Payload          json.RawMessage
			Headers          map[string]string
			Unordered        client.Unordered `json:"ordered"`
		}
		KV, Timers []json.RawMessage
	}
	if err := json.NewDecoder(body).Decode(&request); err != nil {
		return nil, fmt.Errorf("decode the transaction: %w", err)
	}
	tx := Transaction{Keys: request.KV, Timers: request.Timers}
	var results []object
	add := func(kind string, result object) {
		result["index"], result["type"] = len(results), kind
		results = append(results, result)
	}
	for _, op := range request.Operations {
		if op.Type == "ack" {
			op.Delay = time.Duration(op.DelayMs) * time.Millisecond
			tx.Acks = append(tx.Acks, op.Ack)
			dead := op.Status == client.AckDeadLetter || op.Status == client.AckUnprocessable
			add("ack", object{"success": true, "transactionId": op.TransactionID, "dlq": dead})
			continue
		}
		tx.Messages = append(tx.Messages, Sent{
			Queue: op.Queue, Partition: op.Partition, TransactionID: op.TransactionID, Payload: op.Payload, Headers: op.Headers, Unordered: op.Unordered,
		})
		add("push", object{"success": true, "transactionId": op.TransactionID, "messageId": newUUID(), "queueName": op.Queue})
	}
	for i := range tx.Keys {
		add("kv", object{"opIndex": i, "applied": true})
	}
	for i := range tx.Timers {
		add("timer", object{"opIndex": i, "ok": true})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages, r.transactions = append(r.messages, tx.Messages...), append(r.transactions, tx)
	return object{"transactionId": newUUID(), "success": true, "results": results}, nil
}
