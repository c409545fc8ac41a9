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
	"runtime"
	"slices"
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
	// runners has the worker, or else the consumers.
	runners []runner
	inboxes sync.Map   // from the id of a call to its chan step
	writing sync.Mutex // protects stdout
}

type runner interface {
	Run(context.Context) error
	Stop(context.Context) error
	StopAndCancel(context.Context) error
	Health() client.WorkerHealth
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
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM)
	ready, stopping := make(chan struct{}), make(chan struct{})
	go a.read(ready)
	go func() {
		<-ready
		a.stopAt(signals, stopping)
	}()
	before := goleak.IgnoreCurrent()
	config := client.Config{URLs: a.URLs, WorkerName: a.WorkerName}
	if a.Token != "" {
		config.Token = client.StaticToken(a.Token)
	}
	if a.client, err = client.New(config); err != nil {
		return err
	}
	if a.producer, err = a.client.NewProducer(client.ProducerConfig{}); err != nil {
		return err
	}
	var worker *client.Worker
	if a.WorkerConcurrency > 0 {
		worker = client.NewWorker(a.client, client.WorkerConfig{Concurrency: a.WorkerConcurrency})
		a.runners = []runner{worker}
	}
	for _, c := range a.Consumers {
		add := addAs[json.RawMessage]
		if c.Validate {
			add = addAs[int]
		}
		if err := add(a, worker, c); err != nil {
			return err
		}
	}
	ended := make(chan error)
	for _, r := range a.runners {
		go func() { ended <- r.Run(context.Background()) }()
	}
	close(ready)
	a.write(event{Kind: "ready"})
	for range a.runners {
		if err := <-ended; err != nil {
			return err
		}
	}
	<-stopping
	err = a.producer.Close(context.Background())
	a.client.Close()
	if len(a.Consumers) > 0 && a.Consumers[0].Stubborn {
		return err
	}
	return errors.Join(err, goleak.Find(before))
}

// stopAt takes a step of the stop at each signal. Cancelled handlers get 5 seconds, as in the other SDKs.
func (a *goAdapter) stopAt(signals <-chan os.Signal, stopping chan<- struct{}) {
	ended, end := context.WithCancel(context.Background())
	end()
	<-signals
	for _, r := range a.runners {
		_ = r.Stop(ended)
	}
	close(stopping)
	<-signals
	grace, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	var cancelling sync.WaitGroup
	for _, r := range a.runners {
		cancelling.Go(func() { _ = r.StopAndCancel(grace) })
	}
	cancelling.Wait()
}

// addAs adds a consumer to the worker, or to the adapter if that is nil.
func addAs[T any](a *goAdapter, worker *client.Worker, c consumer) (err error) {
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
	single := func(ctx context.Context, d *client.Delivery[T]) error { return handle(ctx, []*client.Delivery[T]{d}) }
	var own *client.Consumer
	switch job := (client.JobType[T]{Queue: c.Queue, Consumer: config}); {
	case worker != nil && c.Batch:
		return client.HandleBatch(worker, job, handle)
	case worker != nil:
		return client.Handle(worker, job, single)
	case c.Batch:
		own, err = client.NewBatchConsumer(a.client, config, handle)
	default:
		own, err = client.NewConsumer(a.client, config, single)
	}
	a.runners = append(a.runners, own)
	return err
}

func (a *goAdapter) write(e event) {
	a.writing.Lock()
	defer a.writing.Unlock()
	_ = json.NewEncoder(os.Stdout).Encode(e)
}

func (a *goAdapter) read(ready <-chan struct{}) {
	<-ready
	for lines := json.NewDecoder(os.Stdin); ; {
		var s step
		if lines.Decode(&s) != nil {
			os.Exit(1)
		}
		if inbox, ok := a.inboxes.Load(s.ID); ok {
			inbox.(chan step) <- s
		} else {
			go func() { a.write(event{ID: s.ID, Kind: "result", Result: a.take(s)}) }()
		}
	}
}

// take takes a step that needs no call.
func (a *goAdapter) take(s step) string {
	job := client.JobType[string]{Queue: s.Queue, Unordered: client.Unordered(s.Unordered)}
	switch s.Op {
	case opPush:
		return a.push(outgoing(s)...)
	case opIncr:
		_, err := a.client.IncrKey(context.Background(), client.KeyIncr{Namespace: s.Queue, Key: "count", Forever: true})
		return describe(err, "done")
	case opWait:
		state, err := a.client.Wait(context.Background(), s.Queue, s.Group, client.WaitOptions{Timeout: time.Duration(s.DelayMs) * time.Millisecond})
		return describe(err, string(state))
	case opTimer:
		_, err := a.client.SetTimer(context.Background(), client.TimerSet{Key: "k", Message: job.Message(s.Op)})
		return describe(err, "done")
	case opSchedule:
		schedule, err := a.client.SetSchedule(context.Background(), client.ScheduleSet{Key: "k", Every: time.Second, Message: job.Message(s.Op)})
		return describe(err, fmt.Sprint("ordered: ", !schedule.Unordered))
	case opJob:
		pushed, err := a.client.Push(context.Background(), job.Message(s.Op))
		if err != nil {
			return err.Error()
		}
		state, err := a.client.Wait(context.Background(), s.Queue, s.Group, client.WaitOptions{Message: &pushed[0]})
		return describe(err, string(state))
	case opHealth:
		if slices.ContainsFunc(a.runners, func(r runner) bool { return !r.Health().OK }) {
			return "unhealthy"
		}
		return "healthy"
	}
	return "the call has ended"
}

func outgoing(s step) (messages []client.Outgoing) {
	for _, m := range s.Items {
		messages = append(messages, client.Outgoing{
			Queue: s.Queue, Partition: m.Partition, TransactionID: m.TransactionID, Headers: m.Headers, Payload: json.RawMessage(m.Text),
			Unordered: client.Unordered(s.Unordered),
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
	if client.Temporary(err) {
		return unavailable
	} else if err != nil {
		return err.Error()
	}
	return success
}

func (a *goAdapter) handle(ctx context.Context, messages []*client.Message) error {
	call, inbox := event{ID: rand.Text(), Kind: "call"}, make(chan step, 1)
	for _, m := range messages {
		call.Messages = append(call.Messages, message{m.Queue, m.Partition, string(m.Data), m.TransactionID, m.Headers, m.Group, int(m.Offset), m.Attempt, m.Unordered})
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
	case opExit:
		runtime.Goexit()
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
	_, sendErr := a.client.SendTx(ctx, client.Pgx(tx), client.Outgoing{Queue: queue, Unordered: m.Unordered, Payload: m.Data})
	return errors.Join(ackErr, insertErr, sendErr)
}
