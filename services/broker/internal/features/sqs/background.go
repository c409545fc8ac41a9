package sqs

import (
	"context"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	expireEvery = 5 * time.Second
	expireRows  = 5000
)

// Run works on move tasks, deletes what has expired and merges the counts, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var g errgroup.Group
	for _, loop := range []lifecycle.Loop{
		{Name: "SQS move tasks", Interval: time.Millisecond, RunOnce: s.runTask},
		{Name: "SQS deduplication ids", Interval: expireEvery, RunOnce: s.Admitted(s.expireDedup)},
		{Name: "SQS retention periods", Interval: expireEvery, RunOnce: s.Admitted((&expiry{db: sqlcall.ForAll(s.DB.DB)}).run)},
		{Name: "SQS counts", Interval: expireEvery, RunOnce: s.Admitted(s.mergeCounts)},
	} {
		loop.Log = s.Logger
		g.Go(func() error { return loop.Run(ctx) })
	}
	return g.Wait()
}

func (s *Service) expireDedup(ctx context.Context) (err error) {
	for deleted := expireRows; deleted == expireRows && err == nil; {
		deleted, err = s.database().SQSExpireDedup(ctx, expireRows)
	}
	return err
}

func (s *Service) mergeCounts(ctx context.Context) (err error) {
	for merged := true; merged && err == nil; {
		err = sqlcall.ForAll(s.DB.DB).Row(ctx, "merge SQS counts", `SELECT queen.sqs_merge_counts_v1()`, nil, &merged)
	}
	return err
}

// expiry ends the messages of the queues that have a retention period of their own (invariant sqs-retention).
type expiry struct {
	db sqlcall.Caller
	// next has the position in each queue. Native groups can keep any number of partitions, so a run reads
	// further only while it finds expired messages.
	next map[uuid.UUID]expiryPosition
}

type expiryPosition struct {
	at *time.Time
	id *uuid.UUID
}

func (e *expiry) run(ctx context.Context) error {
	var due []uuid.UUID
	if err := e.db.Row(ctx, "list expiring SQS queues", `SELECT queen.sqs_expiring_v1()`, nil, &due); err != nil {
		return err
	}
	next, failed := map[uuid.UUID]expiryPosition{}, error(nil)
	for _, queue := range due {
		p, until := e.next[queue], time.Now().Add(expireEvery/time.Duration(len(due)))
		for expired := true; expired; expired = expired && time.Now().Before(until) {
			err := e.db.Row(ctx, "expire SQS messages", `SELECT * FROM queen.sqs_expire_step_v1($1, $2, $3)`, []any{queue, p.at, p.id}, &p.at, &p.id, &expired)
			if err != nil {
				if !sqlcall.Locked(err) {
					failed = err
				}
				break
			}
		}
		next[queue] = p
	}
	e.next = next
	return failed
}
