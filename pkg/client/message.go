package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"time"
	"unicode/utf8"
)

// DefaultPartition is the partition of a message that names none.
const DefaultPartition = "Default"

// Outgoing is a message to send.
type Outgoing struct {
	// Queue is required. The first message creates the queue.
	Queue string
	// Partition is the unit of order, such as a user or an order. The default is DefaultPartition.
	Partition string
	// Unordered makes the message independent: it waits for no other, and holds up none. Its partition still counts
	// for shares, limits, pauses and deduplication.
	Unordered Unordered
	// TransactionID identifies the message within its partition: a second message with this id is a
	// duplicate. If it is empty, the SDK generates one before the first attempt.
	TransactionID string
	// Payload is encoded by encoding/json, which makes a []byte a base64 string. A json.RawMessage is
	// sent byte for byte.
	Payload any
	Headers map[string]string
	// Delay or DeliverAt makes the message wait. It takes its place in the partition when it is due, and holds
	// up no other. A sweeper must be running. [Client.Push], a [Producer] and [Client.SendTx] take them, and the
	// other calls reject them.
	Delay     time.Duration
	DeliverAt time.Time
}

// Message is a message that a pop delivered.
type Message struct {
	ID            string            `json:"id"`
	Queue         string            `json:"queue,omitempty"`
	Partition     string            `json:"partition"`
	PartitionID   string            `json:"partitionId"`
	Unordered     Unordered         `json:"ordered,omitempty"`
	TransactionID string            `json:"transactionId"`
	Offset        int64             `json:"offset"`
	Data          json.RawMessage   `json:"data"`
	Headers       map[string]string `json:"headers,omitempty"`
	CreatedAt     time.Time         `json:"createdAt"`
	TraceID       string            `json:"traceId,omitempty"`
	// ReplayOf is set if the message is a replayed dead letter.
	ReplayOf *ReplayOf `json:"replayOf,omitempty"`
	// ProducerSub is the subject of the sender's token.
	ProducerSub string `json:"producerSub,omitempty"`
	Group       string `json:"consumerGroup"`
	LeaseID     string `json:"leaseId,omitempty"`
	// DeliveryAttempt counts the deliveries of a batch that began with the same message, from 1.
	DeliveryAttempt int `json:"deliveryAttempt"`
	// Attempt counts the attempts of this message, from 1. It rises with each retry that the message uses, and
	// with each crash that maxDeliveries counts against it.
	Attempt int `json:"attempt,omitempty"`
	// Suspect reports that the message may have crashed a consumer, in a queue with maxDeliveries. A [Consumer]
	// handles it alone in its queue.
	Suspect bool `json:"suspect,omitempty"`

	// claim is set if a Consumer delivered the message.
	claim claimPosition
	batch []*Message
}

// Decode decodes the payload into value, like json.Unmarshal. But an interface gets an integer beyond 2^53 as a
// json.Number, because a float64 would round it.
func (m *Message) Decode(value any) error {
	if err := decodeJSON(m.Data, value); err != nil {
		return fmt.Errorf("decode the payload: %w", err)
	}
	return nil
}

// pushItem is a checked message with its id and its encoded payload. It shares no map with the caller.
type pushItem struct {
	queue, partition, transactionID string
	payload                         json.RawMessage
	headers                         map[string]string
	unordered                       Unordered
	// generatedID reports that neither the caller nor OnSend chose the transaction id.
	generatedID bool
	delay       time.Duration // never negative
	deliverAt   time.Time
}

// rejectDelay returns an error for a delayed item, in a call that cannot delay it.
func (i pushItem) rejectDelay(call string) error {
	if i.delay > 0 || !i.deliverAt.IsZero() {
		return invalid("the message of %s cannot have a Delay or DeliverAt", call)
	}
	return nil
}

// prepare applies OnSend and the defaults to a message, and checks what JSON could not carry.
// Beside an error, the item still has its queue and partition.
func (c *Client) prepare(ctx context.Context, m Outgoing) (pushItem, error) {
	rejected := func() pushItem { return pushItem{queue: m.Queue, partition: m.Partition, unordered: m.Unordered} }
	if cause, ok := m.Payload.(payloadError); ok {
		return rejected(), inputError(cause)
	}
	m.Headers = maps.Clone(m.Headers)
	if m.Partition == "" {
		m.Partition = DefaultPartition
	}
	generated := ""
	if m.TransactionID == "" {
		generated = rand.Text()
		m.TransactionID = generated
	}
	if c.config.OnSend != nil {
		if m.Headers == nil {
			m.Headers = map[string]string{}
		}
		if err := c.config.OnSend(context.WithValue(ctx, clientKey{}, c), &m); err != nil {
			return rejected(), err
		}
	}
	if m.Queue == "" {
		return rejected(), invalid("the message has no queue")
	}
	// encoding/json would replace invalid bytes, and so give different names the same partition.
	valid := utf8.ValidString(m.Queue) && utf8.ValidString(m.Partition) && utf8.ValidString(m.TransactionID)
	for name, value := range m.Headers {
		valid = valid && utf8.ValidString(name) && utf8.ValidString(value)
	}
	if !valid {
		return rejected(),
			invalid("the queue, partition, transaction id and headers of a message must be valid UTF-8")
	}
	if m.Delay > 0 && !m.DeliverAt.IsZero() {
		return rejected(), invalid("a message can have a Delay or a DeliverAt, but not both")
	}
	payload, err := encodePayload(m.Payload)
	return pushItem{
		queue: m.Queue, partition: m.Partition, transactionID: m.TransactionID, payload: payload, headers: m.Headers, unordered: m.Unordered,
		generatedID: generated != "" && m.TransactionID == generated, delay: max(m.Delay, 0), deliverAt: m.DeliverAt,
	}, err
}

// prepareAll prepares the messages of a push.
func (c *Client) prepareAll(ctx context.Context, messages []Outgoing) ([]pushItem, error) {
	return convertEach("message", messages, func(m Outgoing) (pushItem, error) { return c.prepare(ctx, m) })
}

// prepareUndelayed is prepareAll for a call that cannot delay a message.
func (c *Client) prepareUndelayed(ctx context.Context, call string, messages []Outgoing) ([]pushItem, error) {
	return convertEach("message", messages, func(m Outgoing) (pushItem, error) {
		item, err := c.prepare(ctx, m)
		return item, cmp.Or(err, item.rejectDelay(call))
	})
}

// encodePayload encodes a value of the caller, whose raw JSON needs a check.
func encodePayload(value any) (json.RawMessage, error) {
	if raw, ok := value.(json.RawMessage); ok && (!json.Valid(raw) || !utf8.Valid(raw)) {
		return nil, invalid("the payload is not valid JSON in UTF-8")
	}
	payload, err := marshal(value)
	if err != nil {
		return nil, invalid("encode the payload: %w", err)
	}
	return payload, nil
}

// appendJSON appends the item as the API takes it. It is written by hand because encoding/json
// would reformat the payload.
func (i pushItem) appendJSON(b []byte) []byte {
	b = appendString(append(b, `{"queue":`...), i.queue)
	b = appendString(append(b, `,"partition":`...), i.partition)
	b = appendString(append(b, `,"transactionId":`...), i.transactionID)
	if i.unordered {
		b = append(b, `,"ordered":false`...)
	}
	switch {
	case i.delay > 0:
		b = strconv.AppendInt(append(b, `,"delayMs":`...), roundUp(i.delay, time.Millisecond), 10)
	case !i.deliverAt.IsZero():
		b = appendString(append(b, `,"deliverAt":`...), i.deliverAt.UTC().Format(time.RFC3339Nano))
	}
	return appendContent(append(b, ','), i.headers, i.payload)
}

// appendItems appends the items as a JSON array.
func appendItems(b []byte, items []pushItem) []byte {
	b = append(b, '[')
	for i, item := range items {
		if i > 0 {
			b = append(b, ',')
		}
		b = item.appendJSON(b)
	}
	return append(b, ']')
}

// appendContent appends the headers and the payload as the last members of an object, and ends it.
func appendContent(b []byte, headers map[string]string, payload json.RawMessage) []byte {
	if len(headers) > 0 {
		encoded, _ := json.Marshal(headers) // strings always encode
		b = append(append(append(b, `"headers":`...), encoded...), ',')
	}
	return append(append(append(b, `"payload":`...), payload...), '}')
}

// appendString appends valid UTF-8 as a JSON string.
func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < ' ':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}
