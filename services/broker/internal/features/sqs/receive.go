package sqs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

const maxWaitSeconds = 20

// Receive hides messages and returns them, after waiting if the request or the queue says so.
func (s *Service) Receive(ctx context.Context, call *entry.Call, name string, req ReceiveRequest) (received []Received, err error) {
	if err := cmp.Or(enter(call, entry.ConsumeSQS, name),
		checkRange("MaxNumberOfMessages", req.MaxMessages, 1, MaxBatch), checkRange("VisibilityTimeout", req.VisibilityTimeout, 0, maxVisibilitySeconds),
		checkRange("WaitTimeSeconds", req.WaitTimeSeconds, 0, maxWaitSeconds), checkID("ReceiveRequestAttemptId", optional(req.AttemptID)),
	); err != nil {
		return nil, err
	}
	began := time.Now()
	err = s.withQueue(ctx, call.Tenant, name, func(q *queue) error {
		defer q.Pops.Consumers.End(q.Pops.Consumers.Begin(store.PollTarget{Tenant: q.Tenant, Group: store.SQSGroup, Queue: q.Name}))
		ask := store.SQSRequest{Count: valueOr(req.MaxMessages, 1), Seconds: valueOr(req.VisibilityTimeout, q.visibility)}
		if q.FIFO {
			ask.AttemptID = req.AttemptID
		}
		claimed, err := q.await(ctx, ask, began.Add(time.Duration(valueOr(req.WaitTimeSeconds, q.wait))*time.Second))
		if err != nil {
			return err
		}
		// With an attempt id, the client can ask for the same messages again, or may have them from an earlier request.
		if received, err = q.deliver(ctx, call, &req, claimed); err != nil && ask.AttemptID == "" && !damaged(err) {
			q.release(ctx, claimed, undoReceive)
		}
		return err
	})
	return received, err
}

// deliver builds the response for claimed messages.
func (q *queue) deliver(ctx context.Context, call *entry.Call, req *ReceiveRequest, claimed []store.SQSMessage) ([]Received, error) {
	if len(claimed) == 0 {
		q.count(collector.Counts{PopRequests: 1, PopEmpty: 1})
		return nil, nil
	}
	if err := cmp.Or(ctx.Err(), call.Response.Reserve(ctx, limits.Copies*estimateSize(claimed...))); err != nil {
		return nil, err
	}
	// Damaged messages stay hidden, so they do not hold up the queue. They are an error only if no other message remains.
	messages, err := q.load(ctx, claimed)
	if err != nil && len(messages) == 0 {
		return nil, err
	}
	received := make([]Received, len(messages))
	counts := collector.Counts{PopRequests: 1, PopMessages: int64(len(messages))}
	for i := range messages {
		m := &messages[i]
		attributes := selectAttributes(m.Attributes, req.AttributeNames)
		received[i] = Received{
			MessageID: m.frame.MessageID.String(), ReceiptHandle: formatHandle(q.ID, m.SQSHandle), Body: m.Body, MD5OfBody: checksum([]byte(m.Body)),
			SystemAttributes: q.systemAttributes(m, req.SystemAttributeNames), Attributes: attributes, MD5OfAttributes: attributesChecksum(attributes),
		}
		age := max(time.Since(m.Segment.CreatedAt).Microseconds(), 0)
		counts.LagMicros, counts.MaxLagMicros = counts.LagMicros+age, max(counts.MaxLagMicros, age)
	}
	q.count(counts)
	q.metrics.received.Add(counts.PopMessages)
	return received, nil
}

// systemAttributes returns those that a receive asks for. Clients also send the names of queue attributes, which select nothing.
func (q *queue) systemAttributes(m *loaded, names []string) map[string]string {
	if len(names) == 0 {
		return nil
	}
	attributes := map[string]string{
		"SenderId":                         cmp.Or(m.frame.ProducerSub, Account),
		"SentTimestamp":                    strconv.FormatInt(m.sentMillis(), 10),
		"ApproximateFirstReceiveTimestamp": strconv.FormatInt(m.FirstReceived.UnixMilli(), 10),
		"ApproximateReceiveCount":          strconv.Itoa(int(m.ReceiveCount)),
		"MessageGroupId":                   q.groupOf(m),
		traceHeader:                        m.meta.Trace,
	}
	if q.FIFO {
		attributes["MessageDeduplicationId"] = cmp.Or(m.meta.DeduplicationID, m.frame.TransactionID)
		attributes["SequenceNumber"] = strconv.FormatInt(m.Segment.Sequence+m.Offset, 10)
	}
	if m.meta.Source != "" {
		attributes["DeadLetterQueueSourceArn"] = q.arn(m.meta.Source)
	}
	all := slices.Contains(names, allNames)
	maps.DeleteFunc(attributes, func(name, value string) bool { return value == "" || !all && !slices.Contains(names, name) })
	return attributes
}

// groupOf returns the group of a message, or "". In a FIFO queue, a native message has one too.
func (q *queue) groupOf(m *loaded) string {
	if q.FIFO {
		return m.Segment.Partition
	}
	return m.meta.GroupID
}
