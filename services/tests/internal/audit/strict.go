package audit

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// strictPause is short, so that a failure usually finds calls in progress.
	strictPause = 40 * time.Millisecond
	// strictPop has a lease that outlasts the test, so a lost lease stops its partition for good.
	strictPop = "subscriptionMode=all&partitions=2&leaseSeconds=3600&wait=true&timeout=500&consumerGroup="
	// sharedGroup has a consumer on every broker.
	sharedGroup = "shared"
)

// Strict is a load of pushes and pops that repeats no request and fails its test at the first error.
// Message n of a partition must have offset n, and reach every group once, in order, at the first
// attempt.
type Strict struct {
	t       *testing.T
	db      *harness.Database
	clients []*harness.Client
	groups  []string
	streams map[string]*stream // by queue and partition; complete before the clients start

	ctx                context.Context // ends with the first error
	stop               context.CancelFunc
	finishing          atomic.Bool // no more pushes begin
	writers, consumers sync.WaitGroup
}

// stream is a partition with one producer.
type stream struct {
	queue, partition string
	pushed           atomic.Int64
	delivered        map[string]*atomic.Int64 // by group
}

// StartStrict runs the load through the brokers until Finish or the end of the test. The producers of
// the queue withIDs send transaction ids. The queue plain gets generated ids and has no dedup window.
func StartStrict(t *testing.T, brokers []*harness.Broker, withIDs, plain string) *Strict {
	t.Helper()
	l := &Strict{t: t, db: brokers[0].DB, groups: []string{sharedGroup}, streams: map[string]*stream{}}
	for i, b := range brokers {
		b.Configure(t, withIDs, `{}`)
		b.Configure(t, plain, `{"dedupWindowSeconds":0}`)
		// With autoAck only a group of one consumer can observe the order.
		l.clients, l.groups = append(l.clients, b.ForLoad()), append(l.groups, fmt.Sprint("auto-", i))
	}
	l.ctx, l.stop = context.WithCancel(t.Context())
	t.Cleanup(func() {
		l.writers.Wait()
		l.consumers.Wait()
	})
	queues := []string{withIDs, plain}
	for _, queue := range queues {
		for i, c := range l.clients {
			l.startProducer(queue, fmt.Sprint("broker-", i), queue == withIDs, c)
		}
		l.startProducer(queue, "roaming", queue == withIDs, l.clients...)
	}
	for _, queue := range queues {
		for i, c := range l.clients {
			for _, group := range []string{sharedGroup, l.groups[i+1]} {
				l.consumers.Go(func() {
					for l.proceed(l.consume(c, queue, group)) {
						time.Sleep(strictPause)
					}
				})
			}
		}
	}
	return l
}

// proceed ends the load at an error, and reports whether it still runs.
func (l *Strict) proceed(err error) bool {
	if err != nil && l.ctx.Err() == nil {
		l.t.Errorf("%s: %v", time.Now().Format(time.StampMilli), err)
		l.stop()
	}
	return l.ctx.Err() == nil
}

// call sends one request. The client's own methods would hide a 429 by repeating it.
func (l *Strict) call(c *harness.Client, method, path string, body []byte, result any) error {
	response, err := c.Call(l.ctx, method, path, body)
	switch {
	case err != nil, response.Status == http.StatusNoContent:
		return err
	case response.Status > http.StatusNoContent:
		return fmt.Errorf("%s%s returned %s", c.URL, path, response)
	}
	return json.Unmarshal(response.Body, result)
}

func (l *Strict) startProducer(queue, partition string, withIDs bool, clients ...*harness.Client) {
	s := &stream{queue: queue, partition: partition, delivered: map[string]*atomic.Int64{}}
	for _, group := range l.groups {
		s.delivered[group] = new(atomic.Int64)
	}
	l.streams[queue+"/"+partition] = s
	l.writers.Go(func() {
		for n := 0; !l.finishing.Load(); n++ {
			item := harness.Item{Queue: queue, Partition: partition, Payload: n}
			if withIDs {
				item.TransactionID = strconv.Itoa(n)
			}
			if !l.proceed(l.push(clients[n%len(clients)], item)) {
				return
			}
			s.pushed.Add(1)
			time.Sleep(strictPause)
		}
	})
}

func (l *Strict) push(c *harness.Client, item harness.Item) error {
	body, err := json.Marshal(map[string]any{"items": []harness.Item{item}})
	if err != nil {
		return err
	}
	var results []harness.PushResult
	if err := l.call(c, http.MethodPost, "/api/v1/push", body, &results); err != nil {
		return err
	}
	if len(results) != 1 || results[0].Status != "queued" {
		return fmt.Errorf("the push of %+v to %s returned %+v", item, c.URL, results)
	}
	return nil
}

// consume pops, checks and acknowledges one batch.
func (l *Strict) consume(c *harness.Client, queue, group string) error {
	var popped harness.Popped
	autoAck := group != sharedGroup
	if err := l.call(c, http.MethodGet, harness.PopPath(queue, fmt.Sprint(strictPop, group, "&autoAck=", autoAck)), nil, &popped); err != nil {
		return err
	}
	for _, m := range popped.Messages {
		want := l.streams[queue+"/"+m.Partition].delivered[group].Add(1) - 1
		if m.Offset != want || string(m.Data) != strconv.FormatInt(want, 10) || m.DeliveryAttempt != 1 {
			return fmt.Errorf("group %s expected message %d of %s/%s, and got message %s from offset %d at attempt %d",
				group, want, queue, m.Partition, m.Data, m.Offset, m.DeliveryAttempt)
		}
	}
	if autoAck || len(popped.Messages) == 0 {
		return nil
	}
	results, err := c.TryAck(l.ctx, group, popped.Acks("completed")...)
	if i := slices.IndexFunc(results, func(r harness.AckResult) bool { return !r.Success }); i >= 0 {
		return fmt.Errorf("an ack of %s was rejected: %s", queue, results[i].ErrorText())
	}
	return err
}

// AwaitProgress waits until every group has received, from every partition, a message whose push began
// after the call.
func (l *Strict) AwaitProgress() {
	l.t.Helper()
	l.awaitDelivery(2)
}

// awaitDelivery waits for the messages that are confirmed now, and for that many more.
func (l *Strict) awaitDelivery(more int64) {
	l.t.Helper()
	want := map[*stream]int64{}
	for _, s := range l.streams {
		want[s] = s.pushed.Load() + more
	}
	for s, n := range want {
		for group, delivered := range s.delivered {
			if !assert.Eventually(l.t, func() bool { return delivered.Load() >= n || l.ctx.Err() != nil }, time.Minute, strictPause) {
				l.t.Fatalf("group %s has %d of the %d messages of %s/%s, and its cursor is %+v",
					group, delivered.Load(), s.pushed.Load(), s.queue, s.partition, l.db.Cursor(l.t, s.queue, s.partition, group))
			}
		}
	}
	require.NoError(l.t, l.ctx.Err(), "the load has failed")
}

// Finish stops the load and requires that exactly the confirmed messages were stored and delivered.
func (l *Strict) Finish() {
	l.t.Helper()
	l.finishing.Store(true)
	l.writers.Wait()
	l.awaitDelivery(0)
	l.stop()
	for name, s := range l.streams {
		const stored = `SELECT last_offset + 1 FROM queen.log_partitions WHERE id = $1`
		require.Equal(l.t, s.pushed.Load(), harness.Value[int64](l.t, l.db, stored, l.db.PartitionID(l.t, s.queue, s.partition)), name)
	}
}
