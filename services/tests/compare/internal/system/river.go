package system

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	// riverCooldown is the least time between two fetches. River's default of 100 ms would limit a
	// client to ten fetches per second.
	riverCooldown = 10 * time.Millisecond
	riverPoll     = 100 * time.Millisecond
	// riverWorkers limits the running jobs of a queue, and with them the size of a fetch.
	riverWorkers = 1000
)

// River returns River, which is a library and runs inside the driver.
func River() System { return System{start: startRiver} }

// riverQueue is one client with many workers. A worker passes its job to a consumer, and returns
// when that has acknowledged it.
type riverQueue struct {
	client *river.Client[pgx.Tx]
	jobs   map[string]chan riverJob // by queue
	load   workload.Load
}

type riverJob struct {
	payload []byte
	done    chan struct{}
}

func startRiver(ctx context.Context, in *Instance) (workload.Queue, error) {
	if _, err := in.startPostgres(ctx); err != nil {
		return nil, err
	}
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, module := range build.Deps {
			if module.Path == "github.com/riverqueue/river" {
				in.Version = module.Version + " " + in.Version
			}
		}
	}
	quiet, driver := slog.New(slog.DiscardHandler), riverpgxv5.New(in.Servers.Database)
	migrator, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: quiet})
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, fmt.Errorf("create River's tables: %w", err)
	}
	q := &riverQueue{jobs: map[string]chan riverJob{}, load: in.load}
	config := &river.Config{Logger: quiet, Workers: river.NewWorkers(), Queues: map[string]river.QueueConfig{}}
	river.AddWorker(config.Workers, river.WorkFunc(q.work))
	if !in.load.Defaults {
		config.FetchCooldown, config.FetchPollInterval = riverCooldown, riverPoll
	}
	for i := range max(in.load.Queues, 1) {
		name := nthQueue(i)
		q.jobs[name], config.Queues[name] = make(chan riverJob, riverWorkers), river.QueueConfig{MaxWorkers: riverWorkers}
	}
	if q.client, err = river.NewClient(driver, config); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	in.onStop(func() {
		ctx, cancel := context.WithTimeout(ctx, process.StopGrace)
		defer cancel()
		_ = q.client.StopAndCancel(ctx)
	})
	return q, q.client.Start(ctx)
}

func (q *riverQueue) work(ctx context.Context, job *river.Job[riverArgs]) error {
	done := make(chan struct{})
	q.jobs[job.Queue] <- riverJob{job.Args, done} // the channel has room for every worker
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// riverArgs makes a payload the arguments of a job, unchanged.
type riverArgs []byte

func (riverArgs) Kind() string { return queueName }

func (a riverArgs) MarshalJSON() ([]byte, error) { return a, nil }

func (a *riverArgs) UnmarshalJSON(text []byte) error {
	*a = slices.Clone(text)
	return nil
}

func (q *riverQueue) Producer(context.Context, int) (workload.Producer, error) { return q, nil }

func (q *riverQueue) Push(ctx context.Context, partition int, payloads [][]byte) error {
	options := &river.InsertOpts{Queue: nthQueue(q.load.QueueOf(partition))}
	if len(payloads) == 1 {
		_, err := q.client.Insert(ctx, riverArgs(payloads[0]), options)
		return err
	}
	jobs := make([]river.InsertManyParams, len(payloads))
	for i, payload := range payloads {
		jobs[i] = river.InsertManyParams{Args: riverArgs(payload), InsertOpts: options}
	}
	n, err := q.client.InsertManyFast(ctx, jobs)
	if err != nil {
		return err
	}
	return expectCount(n, len(jobs))
}

func (q *riverQueue) Consumer(_ context.Context, i int) (workload.Consumer, error) {
	jobs := q.jobs[nthQueue(q.load.QueueOfConsumer(i))]
	return &riverConsumer{deliveries[riverJob]{in: jobs, limit: q.load.PopBatch, payload: func(j riverJob) []byte { return j.payload }}}, nil
}

type riverConsumer struct{ deliveries[riverJob] }

func (c *riverConsumer) Ack(context.Context) error {
	for _, job := range c.last {
		close(job.done)
	}
	return nil
}
