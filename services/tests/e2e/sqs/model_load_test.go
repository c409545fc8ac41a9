package sqs_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/assert"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// modelLoad makes concurrent random calls on a redrivePair, and records the history of each message.
type modelLoad struct {
	t      *testing.T
	db     *harness.Database
	fifo   bool
	queues redrivePair

	draining             atomic.Bool  // consumers delete everything at once
	waiting              atomic.Int64 // messages that were sent and never received
	unknown, deadLetters atomic.Int64

	mu       sync.Mutex                 // protects messages and their lists of deliveries
	messages map[string]*messageHistory // by body
}

func newModelLoad(t *testing.T, s *stack, fifo bool) *modelLoad {
	return &modelLoad{t: t, db: s.DB, fifo: fifo, queues: newRedrivePair(t, s.api, fifo), messages: map[string]*messageHistory{}}
}

// call makes a request on a broker that is running. An error code that is not listed fails the test.
func (l *modelLoad) call(request func() error, rejections ...string) timedCall {
	c := timedCall{began: wallClock()}
	err := request()
	for tries := 0; errors.Is(err, syscall.ECONNREFUSED) && tries < 100; tries++ {
		err = request()
	}
	c.ended = wallClock()
	failure, responded := errors.AsType[smithy.APIError](err)
	switch {
	case err == nil:
		c.outcome = callSucceeded
	case responded && slices.Contains(rejections, failure.ErrorCode()):
		c.outcome = callRejected
	default:
		if responded {
			assert.Contains(l.t, []string{"ServiceUnavailable", "RequestThrottled"}, failure.ErrorCode(), err)
		}
		c.outcome = callUnknown
		l.unknown.Add(1)
	}
	return c
}

// startSenders gives each group of a FIFO queue one sender, so that the order of its messages is known.
func (l *modelLoad) startSenders(ctx context.Context, running *sync.WaitGroup, seeds *rand.Rand) {
	for sender := range 2 {
		random, groups := rand.New(rand.NewPCG(seeds.Uint64(), 0)), numbered(fmt.Sprintf("g%d-", sender), 12)
		running.Go(func() {
			last := map[string]*messageHistory{}
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				if l.waiting.Load() < 100 {
					l.send(random, []string{oneOf(random, groups...), oneOf(random, groups...)}, last)
				}
			}
		})
	}
}

// send sends one batch. last holds the newest message of each group.
func (l *modelLoad) send(random *rand.Rand, groups []string, last map[string]*messageHistory) {
	q := l.queues[inSource]
	in, batch := sqs.SendMessageBatchInput{QueueUrl: &q.url}, map[string]*messageHistory{}
	l.mu.Lock()
	for range 1 + random.IntN(6) {
		h := &messageHistory{body: "m" + strconv.Itoa(len(l.messages))}
		entry := types.SendMessageBatchRequestEntry{Id: &h.body, MessageBody: &h.body}
		if group := oneOf(random, groups...); l.fifo {
			entry.MessageGroupId, entry.MessageDeduplicationId = &group, &h.body
			h.previous, last[group] = last[group], h
		} else {
			entry.DelaySeconds = oneOf[int32](random, 0, 0, 0, 1)
		}
		h.due = wallClock().Add(time.Duration(entry.DelaySeconds) * time.Second)
		in.Entries, l.messages[h.body], batch[h.body] = append(in.Entries, entry), h, h
	}
	l.mu.Unlock()
	var out *sqs.SendMessageBatchOutput
	request := func() (err error) { out, err = q.api.SendMessageBatch(l.t.Context(), &in); return err }
	for deadline := time.Now().Add(timeout); l.call(request).outcome != callSucceeded; {
		// Only deduplication makes a repeat safe.
		if !l.fifo || !assert.True(l.t, time.Now().Before(deadline), "a send keeps failing") {
			return
		}
	}
	assert.Len(l.t, out.Successful, len(batch))
	l.waiting.Add(int64(len(batch)))
	for _, sent := range out.Successful {
		batch[*sent.Id].id = *sent.MessageId
	}
}

func (l *modelLoad) startConsumers(ctx context.Context, running *sync.WaitGroup, seeds *rand.Rand) {
	for _, in := range []int{inSource, inSource, inSource, inSource, inDeadLetters, inDeadLetters} {
		random := rand.New(rand.NewPCG(seeds.Uint64(), 0))
		running.Go(func() {
			var kept []*recordedDelivery
			for ctx.Err() == nil {
				work := slices.Concat(kept, l.receive(random, in))
				random.Shuffle(len(work), func(i, j int) { work[i], work[j] = work[j], work[i] })
				kept = slices.DeleteFunc(work, func(d *recordedDelivery) bool { return !l.handle(random, d) })
			}
		})
	}
}

// receive uses a short timeout, because only that returns the messages of a lost response.
func (l *modelLoad) receive(random *rand.Rand, in int) (deliveries []*recordedDelivery) {
	q := l.queues[in]
	request := sqs.ReceiveMessageInput{
		QueueUrl: &q.url, MaxNumberOfMessages: 1 + random.Int32N(10), VisibilityTimeout: oneOf[int32](random, 1, 1, 2),
		WaitTimeSeconds: random.Int32N(2), MessageSystemAttributeNames: []types.MessageSystemAttributeName{"ApproximateReceiveCount"},
	}
	var out *sqs.ReceiveMessageOutput
	c := l.call(func() (err error) { out, err = q.api.ReceiveMessage(l.t.Context(), &request); return err })
	if c.seconds = request.VisibilityTimeout; c.outcome != callSucceeded {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, m := range out.Messages {
		h := l.messages[*m.Body]
		count, _ := strconv.Atoi(m.Attributes["ApproximateReceiveCount"])
		if !assert.Positive(l.t, count, "ApproximateReceiveCount") || !assert.NotNil(l.t, h, "%s was never sent", *m.Body) {
			continue
		}
		if len(h.deliveries) == 0 {
			l.waiting.Add(-1)
		}
		if in == inDeadLetters {
			l.deadLetters.Add(1)
		}
		d := &recordedDelivery{in: in, count: count, message: m, receive: c, behind: bodiesOf(out.Messages[:i])}
		h.deliveries, deliveries = append(h.deliveries, d), append(deliveries, d)
	}
	return deliveries
}

// handle deletes, changes or abandons a delivery. It reports whether to use the handle again later,
// when it may have expired or been superseded.
func (l *modelLoad) handle(random *rand.Rand, d *recordedDelivery) (keep bool) {
	q := l.queues[d.in]
	switch n := random.IntN(100); {
	case n < 45 || l.draining.Load():
		d.deletion = l.call(func() error { return q.tryDelete(l.t, d.message) }, "InvalidParameterValue")
		return false
	case n < 90:
		seconds := oneOf[int32](random, 0, 0, 0, 0, 0, 0, 1, 3)
		c := l.call(func() error { return q.tryChange(l.t, d.message, seconds) }, "InvalidParameterValue", "AWS.SimpleQueueService.MessageNotInflight")
		c.seconds = seconds
		d.changes = append(d.changes, c)
		return seconds > 0 || random.IntN(4) == 0
	default:
		return n < 97
	}
}

// resumeRedrives ends the 30 seconds for which a killed broker has hidden the messages that it was
// moving. No consumer hides a message for that long.
func (l *modelLoad) resumeRedrives() {
	l.db.Exec(l.t, `UPDATE queen.sqs_messages SET visible_at = now() WHERE (partition_id, last_offset) IN (
		SELECT partition_id, last_offset FROM queen.sqs_messages
		WHERE visible_at > clock_timestamp() + INTERVAL '5 seconds' AND receive_count >= $2 AND partition_id IN `+partitionsOfQueue+` FOR UPDATE SKIP LOCKED)`,
		l.queues[inSource].name, modelMaxReceives)
}

func (l *modelLoad) empty() bool {
	return l.queues[inSource].counts(l.t) == counts{} && l.queues[inDeadLetters].counts(l.t) == counts{}
}
