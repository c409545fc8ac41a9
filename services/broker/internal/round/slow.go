package round

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

// This file finds the slow queues, whose rows have so many old versions that their writes would delay other queues.

const (
	// slowPages is the number of pages with versions of a row from which its queue is slow. An update that leaves its
	// page reads them all, which then takes longer than an ordinary round.
	slowPages = 1000
	// Rounds add the versions, so a check is due after checkRounds of them, unless the last one began within checkPause.
	checkRounds = 256
	checkPause  = time.Second
	// recheckPause is when a check is due regardless while there are slow queues.
	recheckPause = 10 * time.Second
	checkTimeout = 30 * time.Second
	// slowPartitions bounds the partition ids by which the acks of slow queues are recognised.
	slowPartitions = 4096
)

// Sample is a partition that a round has written, and the cursor of Group there unless that is empty.
type Sample struct {
	Partition uuid.UUID
	Group     string
}

type queueKey struct {
	tenant uuid.UUID
	name   string
}

// slowQueues is shared by the ordinary Runner and that of the slow queues.
type slowQueues struct {
	runner *Runner
	// queues has the sample that made each queue slow. The map is replaced and never changed.
	queues     atomic.Pointer[map[queueKey]Sample]
	partitions *lru.Cache[uuid.UUID, struct{}] // that the slow rounds have written

	mu       sync.Mutex // protects the fields below; no lock is taken under it
	rounds   int        // since the last check began
	began    time.Time
	checking bool
}

func newSlowQueues() *slowQueues {
	s := &slowQueues{}
	s.queues.Store(&map[queueKey]Sample{})
	s.partitions, _ = lru.New[uuid.UUID, struct{}](slowPartitions) // it fails only for a size below 1
	return s
}

// For returns the Runner of a queue. That can change at any time, so whoever has told a Runner of work keeps that work for it.
func (r *Runner) For(tenant uuid.UUID, queue string) *Runner {
	if _, ok := (*r.slow.queues.Load())[queueKey{tenant, queue}]; ok {
		return r.slow.runner
	}
	return r
}

func (r *Runner) isSlow() bool { return r == r.slow.runner }

// written calls yield for the rows that a committed round has pushed to or claimed from.
func (w *Work) written(yield func(queueKey, Sample)) {
	for i, v := range w.Verdicts {
		if v.PartitionID != uuid.Nil {
			yield(queueKey{w.Segments[i].Tenant, w.Segments[i].Queue}, Sample{Partition: v.PartitionID})
		}
	}
	for _, c := range w.Claims {
		for i := range c.Result.Claimed {
			yield(queueKey{c.Tenant, c.Queue}, Sample{c.Result.Claimed[i].PartitionID, c.Group})
		}
	}
}

// observe notes a committed round, and starts a check with its rows if one is due.
func (r *Runner) observe(w *Work) {
	s := r.slow
	if r.isSlow() {
		w.written(func(_ queueKey, row Sample) { s.partitions.Add(row.Partition, struct{}{}) })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rounds++
	known, since := *s.queues.Load(), time.Since(s.began)
	if due := s.rounds >= checkRounds && since >= checkPause || len(known) > 0 && since >= recheckPause; !due || s.checking {
		return
	}
	// Each queue gives one row at random, so a partition is as likely to be checked as it is to be written.
	samples, rows := map[queueKey]Sample{}, map[queueKey]int{}
	w.written(func(q queueKey, row Sample) {
		if rows[q]++; rand.IntN(rows[q]) == 0 { //nolint:gosec // a sample needs no secure source
			samples[q] = row
		}
	})
	if maps.Copy(samples, known); len(samples) > 0 {
		s.rounds, s.began, s.checking = 0, time.Now(), true
		go r.check(samples)
	}
}

// check replaces the slow queues by those whose sample has too many versions. After an error they stay as they are.
func (r *Runner) check(samples map[queueKey]Sample) {
	s := r.slow
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.checking = false
	}()
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	release, err := r.Admission.AcquireShared(ctx, limits.ClassRound)
	if err != nil {
		return
	}
	defer release()
	queues, rows := slices.Collect(maps.Keys(samples)), make([]Sample, len(samples))
	for i, q := range queues {
		rows[i] = samples[q]
	}
	pages, err := r.Store.VersionPages(ctx, rows)
	if err != nil {
		return
	}
	for i, n := range pages {
		if n < slowPages {
			delete(samples, queues[i])
		}
	}
	if s.queues.Store(&samples); len(samples) == 0 {
		s.partitions.Purge()
	}
}
