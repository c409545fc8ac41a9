package sqs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wakeup"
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
		ask := Claim{Count: valueOr(req.MaxMessages, 1), Seconds: valueOr(req.VisibilityTimeout, q.visibility)}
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
func (q *queue) deliver(ctx context.Context, call *entry.Call, req *ReceiveRequest, claimed []ClaimedMessage) ([]Received, error) {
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
			MessageID: m.frame.MessageID.String(), ReceiptHandle: formatHandle(q.ID, m.Handle), Body: m.Body, MD5OfBody: checksum([]byte(m.Body)),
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

const (
	// pollEvery is how late a waiting receive can notice that a delay or a visibility timeout has ended.
	pollEvery = 250 * time.Millisecond
	// waitWeight is how many parked pops a waiting receive counts as. Unlike them, it keeps its goroutines and buffers.
	waitWeight = 4
)

// waitingQueues holds the queues that the poll must check.
type waitingQueues struct {
	mu       sync.Mutex // protects receives
	receives map[*queue]int
}

func (w *waitingQueues) add(q *queue, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.receives[q] += n; w.receives[q] == 0 {
		delete(w.receives, q)
	}
}

func (w *waitingQueues) topics() map[uuid.UUID]signal.Topic {
	w.mu.Lock()
	defer w.mu.Unlock()
	topics := make(map[uuid.UUID]signal.Topic, len(w.receives))
	for q := range w.receives {
		topics[q.ID] = q.topic()
	}
	return topics
}

func (q *queue) topic() signal.Topic {
	return signal.Topic{Tenant: q.Tenant, Queue: q.Name, Class: store.SQSGroup}
}

// Poll returns the poll for waiting receives, for signal.RunPolls.
func (s *Service) Poll() signal.Poll {
	return signal.Poll{Name: "SQS receives", Every: pollEvery, Run: s.poll}
}

// poll wakes a receive of each queue that has a visible message.
func (s *Service) poll(ctx context.Context) error {
	topics := s.waiting.topics()
	if len(topics) == 0 {
		return nil
	}
	ready, err := s.database().SQSReady(ctx, slices.Collect(maps.Keys(topics)))
	for _, id := range ready {
		s.Hub.Found(topics[id])
	}
	return err
}

// await claims messages, and waits for some until the deadline. It checks once more then, for a timeout that has ended since the last poll.
func (q *queue) await(ctx context.Context, ask Claim, deadline time.Time) ([]ClaimedMessage, error) {
	woken := make(chan struct{}, 1)
	waiter := q.Hub.Register(q.topic(), signal.SleeperFunc(func() { wakeup.Send(woken) }))
	defer waiter.Close()
	for {
		last := !time.Now().Before(deadline)
		c, err := q.take(ctx, ask)
		if len(c.messages) > 0 {
			if waiter.Served(); c.more {
				waiter.Pass()
			}
		}
		if err != nil || len(c.messages) > 0 || last || q.closed() {
			return c.messages, err
		}
		if !waiter.Rest() {
			if err := q.sleep(ctx, woken, deadline); err != nil || q.closed() {
				return nil, err
			}
		}
	}
}

func (q *queue) sleep(ctx context.Context, woken <-chan struct{}, deadline time.Time) error {
	if !q.Pops.CountAsParked(waitWeight) {
		return limits.ErrOverloaded
	}
	defer q.Pops.UncountAsParked(waitWeight)
	key := collector.Queue(q.Tenant, q.Name)
	defer q.Counters.Unpark(key, q.Counters.Park(key))
	q.metrics.waiting.Add(ctx, 1)
	defer q.metrics.waiting.Add(ctx, -1)
	q.waiting.add(q, 1)
	defer q.waiting.add(q, -1)
	sleep(ctx, woken, time.Until(deadline))
	return ctx.Err()
}

// closed reports whether the broker is stopping.
func (s *Service) closed() bool {
	select {
	case <-s.Hub.Done():
		return true
	default:
		return false
	}
}

func sleep(ctx context.Context, woken <-chan struct{}, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-woken:
	case <-time.After(d):
	}
}

// loaded is a claimed message with its content.
type loaded struct {
	ClaimedMessage
	content
	frame  segment.Frame // without payload and headers
	secret bool          // it is stored encrypted
}

func (m *loaded) sentMillis() int64 {
	return cmp.Or(m.meta.SentMillis, m.Segment.CreatedAt.UnixMilli())
}

// estimateSize takes all messages of a segment to be equally large.
func estimateSize(messages ...ClaimedMessage) (n int64) {
	for _, m := range messages {
		n += m.Segment.Size / (m.Segment.End - m.Segment.Base + 1)
	}
	return n
}

// damaged reports whether a segment can never be read. The claim has checked its key, so an unknown one is damage too.
func damaged(err error) bool {
	return errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrTooLarge) || errors.Is(err, envelope.ErrUnknownKey)
}

// load decodes claimed messages. It leaves out those that were deleted meanwhile, and damaged ones with the rest of their FIFO
// group. If the error reports damage, the other messages are returned with it.
func (q *queue) load(ctx context.Context, claimed []ClaimedMessage) (messages []loaded, damage error) {
	for len(claimed) > 0 {
		first, n := claimed[0], 1
		for n < len(claimed) && claimed[n].Segment == first.Segment && claimed[n].Offset == first.Offset+int64(n) {
			n++
		}
		run, err := q.loadRun(ctx, claimed[:n])
		switch claimed = claimed[n:]; {
		case err == nil:
			messages = append(messages, run...)
		case damaged(err):
			q.Logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyTenant, q.Tenant.String()), slog.String(logging.KeyQueue, q.Name),
				slog.String(logging.KeyPartition, first.Segment.Partition), slog.Int64(logging.KeyOffset, first.Offset), logging.Err(err))
			damage = err
			claimed = slices.DeleteFunc(slices.Clone(claimed), func(m ClaimedMessage) bool { return q.FIFO && m.PartitionID == first.PartitionID })
		case !errors.Is(err, deliver.ErrNotStored):
			return nil, dbcall.Failed("read segment", err)
		}
	}
	return messages, damage
}

// loadRun decodes consecutive messages of one segment.
func (q *queue) loadRun(ctx context.Context, run []ClaimedMessage) (messages []loaded, err error) {
	var opened []byte
	add := func(_ int, f segment.Frame) error {
		secret := f.Sealed
		if err := f.Open(q.Keys, &opened); err != nil {
			return err
		}
		messages = append(messages, loaded{run[len(messages)], decode(f.Payload, f.Headers), segment.Frame{
			MessageID: f.MessageID, TransactionID: strings.Clone(f.TransactionID), ProducerSub: strings.Clone(f.ProducerSub), TraceID: f.TraceID, HasTrace: f.HasTrace,
		}, secret})
		return nil
	}
	s := run[0].Segment
	start := int(run[0].Offset - s.Base)
	if s.Blob != nil {
		err = q.Reader.Unpack(s.Blob, start, len(run), add)
	} else {
		err = q.Pops.UnpackSlice(ctx, deliver.Slice{PartitionID: run[0].PartitionID, Segment: s.Segment, Size: s.Size, Start: start, Take: len(run)}, add)
	}
	return messages, err
}
