package sqs

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/envelope"
	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/signal"
)

const (
	// retryFor is how long a failed database call is repeated. It is short, because the AWS SDKs retry too.
	retryFor = 2 * time.Second
	// conflictTimeout is how long a request is repeated while it meets locks or changes of its queue.
	conflictTimeout = 10 * time.Second

	expireEvery = 5 * time.Second
	expireRows  = 5000
)

// Deps holds the dependencies of a Service.
type Deps struct {
	Store *store.Store
	Admin *admin.Service
	// Pops shares its segment cache, its limit on waiting requests and its record of polls.
	Pops      *deliver.Service
	Packer    *segment.Packer
	Reader    *segment.Reader
	Keys      *envelope.Keyring
	Settings  *queues.Settings
	IDs       *produce.IDs
	Admission *limits.Admission
	Memory    *limits.Memory
	Backlog   *queues.Backlog
	Modes     *limits.Modes
	Hub       *signal.Hub
	Announcer *signal.Announcer
	Counters  *collector.Counters
	Meter     metric.Meter
	Logger    *slog.Logger
}

// Service is safe for concurrent use. Each method applies the entry rules to its Call and validates its parameters.
type Service struct {
	Deps
	region      string
	metrics     *metrics
	queues      *lru.Cache[queueKey, *queue]
	waiting     waitingQueues
	taskStarted chan struct{}
}

// New builds a Service whose ARNs name the given region.
func New(region string, deps Deps) (_ *Service, err error) {
	s := &Service{Deps: deps, region: region, waiting: waitingQueues{receives: map[*queue]int{}}, taskStarted: make(chan struct{}, 1)}
	if s.queues, err = lru.New[queueKey, *queue](queues.MaxQueues); err != nil {
		return nil, fmt.Errorf("create the cache of SQS queues: %w", err)
	}
	s.metrics, err = newMetrics(deps.Meter)
	return s, err
}

// Run works on move tasks and deletes expired deduplication ids, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var g errgroup.Group
	for _, loop := range []lifecycle.Loop{
		{Name: "SQS move tasks", Interval: time.Millisecond, RunOnce: s.runTask},
		{Name: "SQS deduplication ids", Interval: expireEvery, RunOnce: s.expireDedup},
	} {
		loop.Log = s.Logger
		g.Go(func() error { return loop.Run(ctx) })
	}
	return g.Wait()
}

func (s *Service) expireDedup(ctx context.Context) (err error) {
	for deleted := expireRows; deleted == expireRows && err == nil; {
		deleted, err = s.Store.SQSExpireDedup(ctx, expireRows)
	}
	return err
}

// inSlot makes a database call in an admission slot of its own. verb names it in errors.
func (s *Service) inSlot(ctx context.Context, class limits.Class, verb string, call func(context.Context) error) error {
	release, err := s.Admission.Acquire(ctx, class)
	if err != nil {
		return err
	}
	defer release()
	return dbcall.Failed(verb, dbcall.Retry(ctx, time.Now().Add(retryFor), call))
}

// manage makes a database call that may be slow, in a management slot.
func (s *Service) manage(ctx context.Context, verb string, call func(context.Context) error) error {
	_, err := s.Admin.Run(ctx, verb, nil, func(ctx context.Context) (store.RawJSON, error) {
		return nil, dbcall.Retry(ctx, time.Now().Add(retryFor), call)
	})
	return err
}
