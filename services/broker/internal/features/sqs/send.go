package sqs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/segment"
)

// maxDelaySeconds is Amazon's limit.
const maxDelaySeconds = 900

var errMaintenance = ServiceUnavailable.Errorf("The broker is in maintenance mode and stores no messages.")

// Send stores one message.
func (s *Service) Send(ctx context.Context, call *entry.Call, queue string, m Outgoing) (Sent, error) {
	results, err := s.send(ctx, call, queue, []Outgoing{m}, nil)
	if err != nil {
		return Sent{}, err
	}
	return results[0], results[0].Err
}

// SendBatch stores the valid ones of some messages in one transaction, and returns a result for each.
func (s *Service) SendBatch(ctx context.Context, call *entry.Call, name string, batch []Outgoing) ([]Sent, error) {
	return s.send(ctx, call, name, batch, (*queue).checkBatch)
}

func (s *Service) send(ctx context.Context, call *entry.Call, name string, batch []Outgoing, check func(*queue, []Outgoing) error) (results []Sent, err error) {
	if err := enter(call, entry.SendSQS, name); err != nil {
		return nil, err
	}
	if s.Modes.PushMaintenance() {
		return nil, errMaintenance
	}
	err = s.withQueue(ctx, call.Tenant, name, func(q *queue) (err error) {
		if check != nil {
			if err := check(q, batch); err != nil {
				return cmp.Or(q.confirm(ctx), err)
			}
		}
		results, err = q.sendValid(ctx, call.Subject, batch)
		return err
	})
	return results, err
}

func (q *queue) sendValid(ctx context.Context, sender string, batch []Outgoing) ([]Sent, error) {
	maxDelay, err := q.maxDelayFor(ctx, batch)
	if err != nil {
		return nil, err
	}
	results := make([]Sent, len(batch))
	var (
		messages []message
		valid    []*Sent
	)
	for i := range batch {
		o := &batch[i]
		if results[i].Err = q.checkMessage(o, maxDelay); results[i].Err != nil {
			continue
		}
		m, err := q.newMessage(sender, o)
		if err != nil {
			return nil, err
		}
		results[i] = Sent{
			MD5OfBody: checksum([]byte(o.Body)), MD5OfAttributes: attributesChecksum(o.Attributes), MD5OfSystemAttributes: attributesChecksum(o.SystemAttributes),
		}
		messages, valid = append(messages, m), append(valid, &results[i])
	}
	if len(messages) < len(batch) {
		if err := q.confirm(ctx); err != nil || len(messages) == 0 {
			return results, err
		}
	}
	if err := q.Backlog.Admit(ctx, q.Tenant, func(yield func(string, int) bool) { yield(q.Name, len(messages)) }, nil); err != nil {
		return nil, err
	}
	stored, err := q.sends.do(ctx, messages)
	if err != nil {
		return nil, err
	}
	for i, sent := range stored {
		if valid[i].MessageID = sent.ID.String(); q.FIFO {
			valid[i].SequenceNumber = strconv.FormatInt(sent.Sequence, 10)
		}
	}
	q.count(collector.Counts{PushRequests: 1})
	return results, nil
}

// maxDelay returns the longest delay in a queue with a retention period.
func (s *Service) maxDelay(retention int) int {
	if s.Config.SQS.LongDelays {
		return max(retention, maxDelaySeconds)
	}
	return maxDelaySeconds
}

func (s *Service) allowedDelays(maxDelay int) string {
	if s.Config.SQS.LongDelays {
		return fmt.Sprintf("it must be from 0 to %d, because a delay above %d must end within the queue's %s", maxDelay, maxDelaySeconds, attrRetention)
	}
	return fmt.Sprintf("it must be from 0 to %d, unless the brokers have QUEEN_SQS_LONG_DELAYS", maxDelay)
}

// maxDelayFor reads the retention period if a message needs it, because a native call changes it without a new revision.
func (q *queue) maxDelayFor(ctx context.Context, batch []Outgoing) (int, error) {
	if !q.Config.SQS.LongDelays || !slices.ContainsFunc(batch, func(o Outgoing) bool { return valueOr(o.DelaySeconds, 0) > maxDelaySeconds }) {
		return q.maxDelay(q.retention), nil
	}
	stored, err := q.find(ctx, q.Tenant, q.Name)
	if err != nil {
		return 0, err
	}
	return q.maxDelay(rulesOf(stored.Attributes).retention), nil
}

func (q *queue) newMessage(sender string, o *Outgoing) (m message, err error) {
	id, err := q.IDs.New()
	if err != nil {
		return m, fmt.Errorf("generate a message id: %w", err)
	}
	c := content{Body: o.Body, Attributes: o.Attributes, meta: metadata{
		GroupID: valueOr(o.GroupID, ""), DeduplicationID: valueOr(o.DeduplicationID, ""), Trace: o.trace(),
	}}
	m = message{Frame: segment.Frame{MessageID: id, TransactionID: id.String(), ProducerSub: sender}, partition: c.meta.GroupID, key: id}
	if q.FIFO {
		if o.DeduplicationID == nil {
			sum := sha256.Sum256([]byte(o.Body))
			c.meta.DeduplicationID = hex.EncodeToString(sum[:])
		}
		m.key = q.dedupKey(c.meta.GroupID, c.meta.DeduplicationID)
	} else if valueOr(o.DelaySeconds, q.delay) != q.delay {
		m.delay = o.DelaySeconds
	}
	m.Payload, m.Headers, err = c.encode()
	return m, err
}

func (q *queue) dedupKey(group, id string) uuid.UUID {
	if q.dedupByGroup {
		id = group + " " + id // neither can contain a space
	}
	sum := sha256.Sum256([]byte(id))
	return uuid.UUID(sum[:16])
}

// trace returns the AWSTraceHeader. Proxies set the request's header too, so one that is not valid must not fail the send.
func (o *Outgoing) trace() string {
	if own := o.SystemAttributes[traceHeader].StringValue; own != "" || len(o.RequestTrace) > maxTraceBytes || !validText(o.RequestTrace) {
		return own
	}
	return o.RequestTrace
}

// size returns the bytes that count against the limits.
func (o *Outgoing) size() int {
	n := len(o.Body)
	for name, a := range o.Attributes {
		n += len(name) + len(a.DataType) + len(a.StringValue) + len(a.BinaryValue)
	}
	return n
}

// checkBatch returns the errors that reject a batch as a whole.
func (q *queue) checkBatch(batch []Outgoing) error {
	total := 0
	for i := range batch {
		if err := q.requireIDs(&batch[i]); err != nil {
			return InvalidParameterValue.Errorf("%v", err)
		}
		total += batch[i].size()
	}
	if total > MaxMessageBytes {
		return BatchRequestTooLong.Errorf("The messages of the batch have %d bytes, and at most %d are allowed.", total, MaxMessageBytes)
	}
	return nil
}

func (q *queue) requireIDs(o *Outgoing) error {
	switch {
	case q.FIFO && o.GroupID == nil:
		return Missing("MessageGroupId")
	case q.FIFO && o.DeduplicationID == nil && !q.dedupByContent:
		return InvalidParameterValue.Errorf("The message needs a MessageDeduplicationId, unless the queue has ContentBasedDeduplication.")
	}
	return nil
}

func (q *queue) checkMessage(o *Outgoing, maxDelay int) error {
	switch {
	case o.Body == "":
		return Missing("MessageBody")
	case !validText(o.Body):
		return InvalidMessageContents.Errorf("The message body may contain only %s.", textCharacters)
	case o.size() > q.maxBytes:
		return InvalidParameterValue.Errorf("The message has %d bytes with its attributes, and the queue's MaximumMessageSize is %d bytes.", o.size(), q.maxBytes)
	case q.FIFO && valueOr(o.DelaySeconds, 0) > 0:
		return InvalidParameterValue.Errorf("Value %d for parameter DelaySeconds is invalid: in a FIFO queue, only the queue can have a delay.", *o.DelaySeconds)
	case valueOr(o.DelaySeconds, 0) < 0, valueOr(o.DelaySeconds, 0) > maxDelay:
		return InvalidParameterValue.Errorf("Value %d for parameter DelaySeconds is invalid: %s.", *o.DelaySeconds, q.allowedDelays(maxDelay))
	case !q.FIFO && o.DeduplicationID != nil:
		return InvalidParameterValue.Errorf("The parameter MessageDeduplicationId is valid only for FIFO queues.")
	}
	return cmp.Or(q.requireIDs(o), checkID("MessageGroupId", o.GroupID), checkID("MessageDeduplicationId", o.DeduplicationID),
		checkAttributes(o.Attributes), checkSystemAttributes(o.SystemAttributes))
}
