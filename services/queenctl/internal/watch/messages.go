package watch

import (
	"context"
	"errors"
	"net/url"
	"strconv"

	"github.com/queenmq/queen/pkg/client"
)

// maxWindow is the most messages whose details one request reads.
const maxWindow = 500

// address identifies a stored message. The transaction id is needed because offsets start at 0 again
// in a partition that is created anew.
type address struct {
	queue, partition, transactionID string
	offset                          int64
}

// details are the members that a popped message has and a fetched one lacks.
type details struct {
	ID          string `json:"id"`
	PartitionID string `json:"partitionId"`
	TraceID     string `json:"traceId"`
	ProducerSub string `json:"producerSub"`
}

// Messages turns records into messages as a pop would have delivered them.
type Messages struct {
	client *client.Client
	ahead  map[address]details
	// window is the number of offsets that the next request covers. It follows the number found, because
	// a page that reaches past the end of its partition is filled with older messages.
	window int64
}

// NewMessages returns a Messages for one read.
func NewMessages(c *client.Client) *Messages { return &Messages{c, map[address]details{}, 1} }

// Of returns the message of a record. Its ids are empty if it has been deleted meanwhile.
func (m *Messages) Of(ctx context.Context, r *client.Record) (*client.Message, error) {
	at := address{r.Queue, r.Partition, r.TransactionID, r.Offset}
	if _, known := m.ahead[at]; !known {
		if err := m.readFrom(ctx, at); err != nil && !errors.Is(err, client.ErrNotFound) {
			return nil, err
		}
	}
	d := m.ahead[at]
	delete(m.ahead, at)
	return &client.Message{
		ID: d.ID, PartitionID: d.PartitionID, TraceID: d.TraceID, ProducerSub: d.ProducerSub,
		Queue: r.Queue, Partition: r.Partition, TransactionID: r.TransactionID, Offset: r.Offset,
		Data: r.Data, Headers: r.Headers, CreatedAt: r.CreatedAt, ReplayOf: r.ReplayOf, DeliveryAttempt: 1, Attempt: 1,
	}, nil
}

// readFrom reads the details of a window of offsets. Pages have the newest message first.
func (m *Messages) readFrom(ctx context.Context, from address) error {
	var found int64
	for start := new(from.offset + m.window - 1); start != nil && *start >= from.offset; {
		var page struct {
			Messages []struct {
				details
				TransactionID string `json:"transactionId"`
				Offset        int64  `json:"offset"`
			} `json:"messages"`
			NextStart *int64 `json:"nextStart"`
		}
		err := m.client.Do(ctx, client.Request{Path: "/api/v1/partitions/messages", Query: url.Values{
			"queue": {from.queue}, "partition": {from.partition},
			"start": {strconv.FormatInt(*start, 10)}, "limit": {strconv.FormatInt(*start-from.offset+1, 10)},
		}}, &page)
		if err != nil {
			return err
		}
		for _, row := range page.Messages {
			if row.Offset >= from.offset {
				m.ahead[address{from.queue, from.partition, row.TransactionID, row.Offset}] = row.details
				found++
			}
		}
		start = page.NextStart
	}
	m.window = min(2*found+1, maxWindow)
	return nil
}
