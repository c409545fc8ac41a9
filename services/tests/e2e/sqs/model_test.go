package sqs_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// modelMaxReceives is the maxReceiveCount of every queue that the model follows.
const modelMaxReceives = 3

// The indexes of a redrivePair.
const (
	inSource = iota
	inDeadLetters
)

// redrivePair is a queue and its dead-letter queue.
type redrivePair [2]queue

func newRedrivePair(t *testing.T, c *client, fifo bool) redrivePair {
	t.Helper()
	create := c.standard
	if fifo {
		create = c.fifo
	}
	dead := create(t, nil)
	return redrivePair{create(t, redriveTo(dead, modelMaxReceives)), dead}
}

// Each kind of queue is checked in two ways. A stepModel makes one call at a time between the kills,
// and knows the exact state. A modelLoad makes concurrent calls, which the kills interrupt, and its
// history is checked at the end. The seed repeats the choices, but not the timing.
func TestQueuesBehaveLikeTheModelWhileBrokersAreKilled(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Brokers: 3}})
	random, _ := harness.Seeded(t)
	models := []*stepModel{newStepModel(t, s, random, false), newStepModel(t, s, random, true)}
	loads := []*modelLoad{newModelLoad(t, s, false), newModelLoad(t, s, true)}

	var sending, consuming sync.WaitGroup
	running, stop := context.WithCancel(t.Context())
	faults, endFaults := context.WithCancel(running)
	finish := func() { endFaults(); stop(); sending.Wait(); consuming.Wait() }
	defer finish()
	for _, l := range loads {
		l.startSenders(faults, &sending, random)
		l.startConsumers(running, &consuming, random)
	}
	round := func() {
		for range 40 {
			oneOf(random, models...).step()
		}
		victim := oneOf(random, s.Each...)
		victim.Kill()
		victim.Restart(t)
		for _, l := range loads {
			l.resumeRedrives()
		}
	}
	for began := time.Now(); time.Since(began) < longtest.Pick(8*time.Second, 2*time.Minute); {
		round()
	}
	harness.Eventually(t, 3*timeout, "each load has had an interrupted call and a dead letter", func() bool {
		round()
		return !slices.ContainsFunc(loads, func(l *modelLoad) bool { return l.unknown.Load() == 0 || l.deadLetters.Load() == 0 })
	})
	endFaults()
	sending.Wait()
	for i, l := range loads {
		l.draining.Store(true)
		models[i].drain()
	}
	for _, l := range loads {
		harness.Eventually(t, 2*time.Minute, "the consumers empty both queues", l.empty)
	}
	finish()
	for _, l := range loads {
		t.Logf("%s: %d messages, %d deliveries of dead letters, %d unknown outcomes", l.queues[inSource].name, len(l.messages), l.deadLetters.Load(), l.unknown.Load())
		require.NoError(t, l.check())
	}
}
