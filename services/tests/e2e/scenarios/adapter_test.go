package scenarios

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/pkg/client"
)

// goAdapter is the adapter of the Go SDK.
type goAdapter struct {
	settings
	client   *client.Client
	producer *client.Producer
	inboxes  sync.Map   // from the id of a call to its chan step
	writing  sync.Mutex // protects stdout
}

func runGoAdapter(given string) (status int) {
	var a goAdapter
	if err := a.run(given); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func (a *goAdapter) run(given string) (err error) {
	if err := json.Unmarshal([]byte(given), &a.settings); err != nil {
		return err
	}
	// This also keeps a signal from ending the process before Consume listens.
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	go a.read()
	before := goleak.IgnoreCurrent()
	config := client.Config{URLs: a.URLs}
	if a.Token != "" {
		config.Token = client.StaticToken(a.Token)
	}
	if a.client, err = client.New(config); err != nil {
		return err
	}
	if a.producer, err = a.client.NewProducer(client.ProducerConfig{}); err != nil {
		return err
	}
	ended := make(chan error)
	for _, c := range a.Consumers {
		go func() { ended <- a.consume(ctx, c) }()
	}
	a.write(event{Kind: "ready"})
	for range a.Consumers {
		if err := <-ended; err != nil {
			return err
		}
	}
	<-ctx.Done()
	err = a.producer.Close(context.Background())
	a.client.Close()
	if len(a.Consumers) > 0 && a.Consumers[0].Stubborn {
		return err
	}
	return errors.Join(err, goleak.Find(before))
}

func (a *goAdapter) consume(ctx context.Context, c consumer) error {
	if c.Validate {
		return consumeAs[int](ctx, a, c)
	}
	return consumeAs[json.RawMessage](ctx, a, c)
}

func consumeAs[T any](ctx context.Context, a *goAdapter, c consumer) error {
	config := client.ConsumerConfig{
		Queue: c.Queue, Group: c.Group, Concurrency: c.Concurrency,
		Lease: time.Duration(c.LeaseSeconds) * time.Second, HandlerTimeout: time.Duration(c.TimeoutMs) * time.Millisecond,
	}
	if c.BackoffMs > 0 {
		config.Backoff = func(int) time.Duration { return time.Duration(c.BackoffMs) * time.Millisecond }
	}
	handle := func(ctx context.Context, batch []*client.Delivery[T]) error {
		var messages []*client.Message
		for _, d := range batch {
			messages = append(messages, d.Message)
		}
		if c.Stubborn {
			ctx = context.WithoutCancel(ctx)
		}
		return a.handle(ctx, messages)
	}
	if !c.Batch {
		return client.Consume(ctx, a.client, config, func(ctx context.Context, d *client.Delivery[T]) error {
			return handle(ctx, []*client.Delivery[T]{d})
		})
	}
	batches, err := client.NewBatchConsumer(a.client, config, handle)
	if err != nil {
		return err
	}
	return batches.Run(ctx)
}

func (a *goAdapter) write(e event) {
	a.writing.Lock()
	defer a.writing.Unlock()
	_ = json.NewEncoder(os.Stdout).Encode(e)
}

func (a *goAdapter) read() {
	for lines := json.NewDecoder(os.Stdin); ; {
		var s step
		if lines.Decode(&s) != nil {
			os.Exit(1)
		}
		if inbox, ok := a.inboxes.Load(s.ID); ok {
			inbox.(chan step) <- s
		} else if s.Op == opPush {
			go func() { a.write(event{ID: s.ID, Kind: "result", Result: a.push(outgoing(s)...)}) }()
		}
	}
}

func outgoing(s step) (messages []client.Outgoing) {
	for _, m := range s.Items {
		messages = append(messages, client.Outgoing{
			Queue: s.Queue, Partition: m.Partition, TransactionID: m.TransactionID, Headers: m.Headers, Payload: json.RawMessage(m.Text),
		})
	}
	return messages
}

func (a *goAdapter) push(messages ...client.Outgoing) string {
	statuses := make([]string, len(messages))
	var pending sync.WaitGroup
	for i, m := range messages {
		pending.Add(1)
		done := func(result client.PushResult, err error) {
			statuses[i] = describe(err, string(result.Status))
			pending.Done()
		}
		if err := a.producer.Produce(context.Background(), m, done); err != nil {
			done(client.PushResult{}, err)
		}
	}
	pending.Wait()
	return strings.Join(statuses, " ")
}

// describe returns the protocol's name for an error, or success without one.
func describe(err error, success string) string {
	for name, target := range map[string]error{
		invalid: client.ErrInvalid, outcomeUnknown: client.ErrOutcomeUnknown, leaseLost: client.ErrLeaseLost, timedOut: client.ErrHandlerTimeout,
	} {
		if errors.Is(err, target) {
			return name
		}
	}
	if err != nil {
		return err.Error()
	}
	return success
}

func (a *goAdapter) handle(ctx context.Context, messages []*client.Message) error {
	call, inbox := event{ID: rand.Text(), Kind: "call"}, make(chan step, 1)
	for _, m := range messages {
		call.Messages = append(call.Messages, message{m.Queue, m.Partition, string(m.Data), m.TransactionID, m.Headers, m.Group, int(m.Offset), m.Attempt})
	}
	a.inboxes.Store(call.ID, inbox)
	defer a.inboxes.Delete(call.ID)
	a.write(call)
	var tx pgx.Tx
	for {
		var s step
		select {
		case s = <-inbox:
		case <-ctx.Done():
			a.write(event{ID: call.ID, Kind: "cancelled", Result: describe(context.Cause(ctx), "")})
			if string(messages[0].Data) == quits {
				return nil
			}
			return context.Cause(ctx)
		}
		var result string
		var err error
		last := messages[len(messages)-1-s.Back]
		switch s.Op {
		case opForward:
			result = a.forward(s.Queue, last)
		case opTransaction:
			result = a.transact(ctx, s, last)
		case opBegin:
			if tx == nil {
				connection, err := pgx.Connect(ctx, a.Database)
				if err != nil {
					return err
				}
				defer connection.Close(ctx) //nolint:gocritic // A call has one connection.
				if tx, err = connection.Begin(ctx); err != nil {
					return err
				}
			}
			result = describe(a.begin(ctx, tx, s.Queue, last), "begun")
		case opCommit:
			_, err = tx.Exec(ctx, cmp.Or(s.SQL, "COMMIT"))
			result = describe(err, "committed")
		default:
			return end(s)
		}
		a.write(event{ID: call.ID, Kind: "result", Result: result})
	}
}

func end(s step) error {
	reason := errors.New(cmp.Or(s.Error, s.Op))
	switch s.Op {
	case opFail:
		return reason
	case opPanic:
		panic(s.Error)
	case opRetryAfter:
		return client.RetryAfter(time.Duration(s.DelayMs)*time.Millisecond, reason)
	case opGiveUp:
		return client.GiveUp(reason)
	}
	return nil
}

func (a *goAdapter) forward(queue string, m *client.Message) string {
	a.push(client.Outgoing{Queue: queue, Payload: m.Data})
	var value any
	if err := m.Decode(&value); err != nil {
		return invalid
	}
	return a.push(client.Outgoing{Queue: queue, Payload: value})
}

func (a *goAdapter) transact(ctx context.Context, s step, m *client.Message) string {
	result, err := a.client.Commit(ctx, client.Transaction{
		Acks: []client.Ack{m.Ack(client.AckCompleted)}, Pushes: outgoing(s),
		Keys: []client.KeyOp{client.KeyIncr{Namespace: s.Queue, Key: "count", Forever: true}},
	})
	if result.ResponseLost {
		return "response lost"
	}
	return describe(err, "committed")
}

func (a *goAdapter) begin(ctx context.Context, tx pgx.Tx, queue string, m *client.Message) error {
	if _, err := tx.Exec(ctx, "BEGIN; SAVEPOINT begun"); err != nil {
		return err
	}
	ackErr := a.client.AckTx(ctx, client.Pgx(tx), m)
	_, insertErr := tx.Exec(ctx, `INSERT INTO effects (payload) VALUES ($1)`, string(m.Data))
	_, sendErr := a.client.SendTx(ctx, client.Pgx(tx), client.Outgoing{Queue: queue, Payload: m.Data})
	return errors.Join(ackErr, insertErr, sendErr)
}
