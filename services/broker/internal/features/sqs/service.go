package sqs

import (
	"context"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
)

const (
	// retryFor is how long a failed database call is repeated. It is short, because the AWS SDKs retry too.
	retryFor = 2 * time.Second
	// conflictTimeout is how long a request is repeated while it meets locks or changes of its queue.
	conflictTimeout = 10 * time.Second

	expireEvery = 5 * time.Second
	expireRows  = 5000
)

// Service is safe for concurrent use. Each method applies the entry rules to its Call and validates its parameters.
type Service struct {
	*core.Core
	Admin       *admin.Service
	region      string
	metrics     *metrics
	queues      *lru.Cache[queueKey, *queue]
	waiting     waitingQueues
	taskStarted chan struct{}
}

// New builds a Service. It shares the segment cache, the limit on waiting requests and the record of consumers with pops.
func New(c *core.Core, management *admin.Service) *Service {
	s := &Service{
		Core: c, Admin: management, region: c.Config.SQS.Region, metrics: newMetrics(c.Meter("sqs")),
		waiting: waitingQueues{receives: map[*queue]int{}}, taskStarted: make(chan struct{}, 1),
	}
	s.queues, _ = lru.New[queueKey, *queue](queues.MaxQueues) // it fails only for a size below 1
	return s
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
	_, err := s.Gate.Slots.Run(ctx, verb, nil, func(ctx context.Context) (store.RawJSON, error) {
		return nil, dbcall.Retry(ctx, time.Now().Add(retryFor), call)
	})
	return err
}
