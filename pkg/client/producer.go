package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// The defaults of [ProducerConfig].
const (
	DefaultMaxBatchMessages    = 1000
	DefaultMaxBatchBytes       = 1 << 20
	DefaultMaxBufferedMessages = 10_000
	DefaultMaxBufferedBytes    = 64 << 20
	DefaultMaxRequests         = 4
	DefaultDeliveryTimeout     = 2 * time.Minute
)

// Errors of a [Producer], for errors.Is.
var (
	// ErrBufferFull means that [Producer.TryProduce] found no room, and did not accept the message.
	ErrBufferFull = errors.New("the producer's buffer is full")
	// ErrProducerClosed means that the producer was closed before the message was confirmed.
	ErrProducerClosed = errors.New("the producer is closed")
	// ErrDeliveryTimeout means that the message was not confirmed within the delivery timeout. It may
	// be stored all the same. The error of the last attempt is wrapped beside it.
	ErrDeliveryTimeout = errors.New("the delivery timeout has passed")
)

// ProducerConfig configures a [Producer]. Zero values take the defaults. The size of a message is
// that of its payload, its names and its headers.
type ProducerConfig struct {
	// MaxBatchMessages and MaxBatchBytes limit one request. A larger message is sent alone.
	MaxBatchMessages, MaxBatchBytes int
	// MaxBufferedMessages and MaxBufferedBytes limit the messages that have no result yet, over all
	// queues. One queue can take nine tenths of the room that the others leave. A message above
	// MaxBufferedBytes is rejected with ErrTooLarge.
	MaxBufferedMessages, MaxBufferedBytes int
	// MaxRequests limits the requests under way. A partition is in only one of them at a time.
	// A request that has taken a second no longer counts for other queues than its own.
	MaxRequests int
	// DeliveryTimeout is how long a message is retried after it has entered the buffer. An attempt
	// that is under way can outlast it by up to Config.Timeout. Keep it below the queue's dedup
	// window, because a later retry could store a second copy.
	DeliveryTimeout time.Duration
	// StopPartitionOnFailure rules out gaps. When a message fails, the later ones of its partition are
	// not sent, and fail with ErrPartitionStopped until [Producer.ResumePartition]. That includes a
	// message that the SDK or OnSend rejects. It does not include one that stays outside the buffer
	// because of ErrBufferFull or its context: offer that one again.
	//
	// A broker can store the items behind a failed one, so a request then has only one message of each
	// partition. A message's DeliveryTimeout starts when the one before it has its result.
	StopPartitionOnFailure bool
}

// Producer sends messages in batches. It is safe for concurrent use.
//
// A message is sent at once if a request is free, and those that arrive meanwhile form the next
// batch. Every attempt carries the same transaction id, so a retry stores no second copy. Lost
// connections, 5xx and 429 responses and failed items are retried until the delivery timeout.
//
// The messages of a partition are stored in the order in which the producer accepted them: while
// one is being retried, the later ones wait. A message that fails for good fails alone, and the
// later ones are still sent. Where that gap is not acceptable, set
// [ProducerConfig.StopPartitionOnFailure]. An unordered message neither waits for others nor stops them.
//
// The messages of a full queue wait in the buffer. Other queues go on, because no queue can take the
// whole buffer.
type Producer struct {
	client *Client
	config ProducerConfig
	// aborted ends when Close stops waiting for results.
	aborted    context.Context
	abort      context.CancelFunc
	closing    chan struct{}
	goroutines sync.WaitGroup

	// mu protects the fields below, the entries of queues, and a partition's records and next.
	mu sync.Mutex
	// partitions has only the partitions with buffered messages. Each of them is either in ready, in
	// a batch, delayed, or held by its queue.
	partitions map[partitionKey]*producerPartition
	ready      partitionList
	fullQueues map[string]*delayedPartitions
	stopped    stoppedPartitions
	// senders counts the goroutines that send, and idleSenders those of them without a batch.
	senders, idleSenders int
	buffered             bufferUsage
	// queues has only the queues with buffered messages or waiting callers.
	queues map[string]*producerQueue
	// freed is closed and replaced whenever room has been freed.
	freed chan struct{}
	// accepted and reported count the messages that entered the buffer, and whose callback has returned.
	accepted, reported uint64
	flushes            []*flushWaiter
	// outage is the temporary error of the last request, or nil if that got through.
	outage error
	// lost counts the failed messages without a callback since the last flush.
	lost      int
	firstLoss error
	closed    bool
}

// flushWaiter waits for the remaining messages with a sequence number up to last.
type flushWaiter struct {
	last, remaining uint64
	done            chan struct{}
}

// NewProducer returns a producer. Call [Producer.Close] before the program ends.
func (c *Client) NewProducer(config ProducerConfig) (*Producer, error) {
	for _, limit := range []struct {
		name     string
		value    *int
		fallback int
	}{
		{"MaxBatchMessages", &config.MaxBatchMessages, DefaultMaxBatchMessages},
		{"MaxBatchBytes", &config.MaxBatchBytes, DefaultMaxBatchBytes},
		{"MaxBufferedMessages", &config.MaxBufferedMessages, DefaultMaxBufferedMessages},
		{"MaxBufferedBytes", &config.MaxBufferedBytes, DefaultMaxBufferedBytes},
		{"MaxRequests", &config.MaxRequests, DefaultMaxRequests},
	} {
		if *limit.value < 0 {
			return nil, invalid("ProducerConfig.%s is %d; it must be positive, or zero for the default", limit.name, *limit.value)
		}
		*limit.value = cmp.Or(*limit.value, limit.fallback)
	}
	if config.DeliveryTimeout < 0 {
		return nil, invalid("ProducerConfig.DeliveryTimeout is %s; it must be positive, or zero for the default", config.DeliveryTimeout)
	}
	config.DeliveryTimeout = cmp.Or(config.DeliveryTimeout, DefaultDeliveryTimeout)

	p := &Producer{
		client: c, config: config, stopped: newStoppedPartitions(),
		closing: make(chan struct{}), freed: make(chan struct{}), queues: map[string]*producerQueue{},
		partitions: map[partitionKey]*producerPartition{}, fullQueues: map[string]*delayedPartitions{},
	}
	p.aborted, p.abort = context.WithCancel(context.Background())
	return p, nil
}

// Send sends a message and waits for its result. Concurrent calls share requests. The status is
// [Duplicate] also if an earlier attempt stored the message.
//
// If ctx ends after the message has entered the buffer, the message is still sent. The result then
// has its transaction id, as it has beside an error of the broker, so that it can be repeated safely.
func (p *Producer) Send(ctx context.Context, message Outgoing) (PushResult, error) {
	done := make(chan struct{})
	r, err := p.newRecord(ctx, message, func(PushResult, error) { close(done) })
	if err == nil {
		err = p.add(ctx, r)
	}
	if err != nil {
		return PushResult{}, err
	}
	select {
	case <-done:
		return r.result, r.err
	case <-ctx.Done():
		return PushResult{TransactionID: r.item.transactionID}, ctx.Err()
	}
}

// Produce puts a message into the buffer, and waits only while that is full. The context limits
// this wait and not the delivery.
//
// If Produce returns nil, the callback is called exactly once, in order within a partition and
// concurrently across partitions. It delays further sending while it runs, and of the producer's
// methods it may call only TryProduce and ResumePartition. If the callback is nil, a failure is
// logged, and the next Flush or Close returns an error.
func (p *Producer) Produce(ctx context.Context, message Outgoing, callback func(PushResult, error)) error {
	r, err := p.newRecord(ctx, message, callback)
	if err != nil {
		return err
	}
	return p.add(ctx, r)
}

// TryProduce is like Produce, but returns [ErrBufferFull] instead of waiting.
func (p *Producer) TryProduce(ctx context.Context, message Outgoing, callback func(PushResult, error)) error {
	r, err := p.newRecord(ctx, message, callback)
	if err != nil {
		return err
	}
	_, err = p.tryAdd(r, false)
	return err
}

// Buffered returns the number and the size of the messages that have no result yet.
func (p *Producer) Buffered() (messages, size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.buffered.messages, p.buffered.bytes
}

// Flush waits until every message accepted before the call has its result and its callback has
// returned. It returns an error if messages without a callback have failed since the last Flush.
func (p *Producer) Flush(ctx context.Context) error {
	if err := p.awaitResults(ctx); err != nil {
		return err
	}
	return p.takeLosses()
}

// Close rejects further messages and flushes the others. If ctx ends first, those without a result
// fail with [ErrProducerClosed], although they may be stored. When Close returns, all callbacks have
// returned and the producer's goroutines have ended.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	if !p.closed {
		p.closed = true
		close(p.closing)
	}
	p.mu.Unlock()

	err := p.awaitResults(ctx)
	p.abort()
	p.goroutines.Wait()
	return errors.Join(err, p.takeLosses())
}

func (p *Producer) newRecord(ctx context.Context, message Outgoing, callback func(PushResult, error)) (*producerRecord, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// The caller may reuse its bytes while the message is still in the buffer.
	if raw, ok := message.Payload.(json.RawMessage); ok {
		message.Payload = json.RawMessage(bytes.Clone(raw))
	}
	item, err := p.client.prepare(ctx, message)
	size := len(item.queue) + len(item.partition) + len(item.transactionID) + len(item.payload)
	for name, value := range item.headers {
		size += len(name) + len(value)
	}
	if err == nil && size > p.config.MaxBufferedBytes {
		err = fmt.Errorf("%w: the message has %d bytes, and MaxBufferedBytes is %d", ErrTooLarge, size, p.config.MaxBufferedBytes)
	}
	if err != nil {
		if p.config.StopPartitionOnFailure && !bool(item.unordered) {
			p.stopAfterRejection(item.partitionKey(), err)
		}
		return nil, err
	}
	return &producerRecord{item: item, size: size, callback: callback}, nil
}

// report frees the room of records that have their result, and calls their callbacks.
func (p *Producer) report(records []*producerRecord) {
	p.free(records)
	var lost int
	var firstLoss error
	for _, r := range records {
		if p.client.sent(r.err, r.item); r.callback != nil {
			r.callback(r.result, r.err)
		} else if r.err != nil {
			lost, firstLoss = lost+1, cmp.Or(firstLoss, r.err)
		}
	}
	if lost > 0 {
		p.client.log.Error("queen: messages without a callback failed", "messages", lost, "error", firstLoss)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.lost, p.firstLoss = p.lost+lost, cmp.Or(p.firstLoss, firstLoss)
	p.reported += uint64(len(records))
	for _, w := range p.flushes {
		for _, r := range records {
			if r.sequence <= w.last {
				if w.remaining--; w.remaining == 0 {
					close(w.done)
				}
			}
		}
	}
}

// awaitResults waits for the messages accepted so far. Later ones do not prolong the wait.
func (p *Producer) awaitResults(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.accepted == p.reported {
		return nil
	}
	w := &flushWaiter{last: p.accepted, remaining: p.accepted - p.reported, done: make(chan struct{})}
	p.flushes = append(p.flushes, w)
	p.mu.Unlock()
	select {
	case <-w.done:
	case <-ctx.Done():
	}
	p.mu.Lock()
	p.flushes = slices.DeleteFunc(p.flushes, func(other *flushWaiter) bool { return other == w })
	if w.remaining > 0 {
		return fmt.Errorf("wait for the results of %d messages: %w", w.remaining, ctx.Err())
	}
	return nil
}

func (p *Producer) takeLosses() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost == 0 {
		return nil
	}
	err := fmt.Errorf("%d of the messages without a callback failed, the first with: %w", p.lost, p.firstLoss)
	p.lost, p.firstLoss = 0, nil
	return err
}
