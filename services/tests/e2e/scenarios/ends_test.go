package scenarios

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A handler that fails because its process is ending uses no retry. One that gives up still means it.
func errorAfterStop(r *run) {
	r.configure(`{"retryLimit":0}`)
	r.fill(1, opFail, opGiveUp)
	release := make(chan struct{})
	w := r.start(func(c *call) step {
		c.until(release)
		return step{Op: c.Partition, Error: "the pool is closed"}
	}, consumer{})
	r.awaitCalled(opFail, opGiveUp)
	w.awaitHealth("healthy")
	w.signal()
	w.awaitHealth("unhealthy")
	close(release)
	require.Zero(r.t, w.exitStatus())
	require.Zero(r.t, r.leased())
	require.Equal(r.t, "0", r.deadIn(opGiveUp, "the pool is closed"))
	require.Empty(r.t, r.deadIn(opFail, ""))

	r.start(complete, consumer{})
	r.awaitCommitted(0, opFail)
	require.Equal(r.t, "0 0", r.handled(opFail))
}

// A stop that abandons a handler is no crash. The message waits for the rest of its lease, because the handler may still run.
func abandonedAtStops(r *run) {
	// The test ends each wait itself, so a long lease costs no time.
	const stops, lease = 3, time.Hour
	var isolated atomic.Bool
	r.proxy(func(q *request) *reply {
		if q.to(isolateRoute) {
			isolated.Store(true)
		}
		return nil
	})
	r.configure(`{"maxDeliveries":1,"retryLimit":0}`)
	r.fill(1, "p")
	for round := range stops {
		called := make(chan struct{}, 9)
		w := r.start(func(c *call) step {
			called <- struct{}{}
			c.until(nil)
			return complete(c)
		}, consumer{LeaseSeconds: int(lease.Seconds()), Stubborn: true})
		next(r, called)
		w.signal()
		w.awaitHealth("unhealthy") // Two signals at once may arrive as one.
		w.signal()
		require.Zero(r.t, w.exitStatus())
		require.Zero(r.t, r.leased())
		stuck := r.awaitStuck("waiting", round+1)
		require.InEpsilon(r.t, lease.Seconds(), stuck.Until.Sub(stuck.Since).Seconds(), 0.1)
		require.Contains(r.t, stuck.LastError, "stop")
		r.ok(r.admin.ResumeWaiting(r.t.Context(), r.scope("p")))
	}

	r.start(complete, consumer{})
	r.awaitCommitted(0, "p")
	require.Equal(r.t, "0 0 0 0", r.handled("p"))
	require.False(r.t, isolated.Load(), "the message was a suspect")
	require.Empty(r.t, r.deadLetters())
}

// Kubernetes kills a process whose stop takes too long. That is no crash of the message.
func killedDuringStops(r *run) {
	r.configure(`{"maxDeliveries":1,"retryLimit":0}`)
	r.fill(1, "p")
	counts := func() bool {
		return harness.Value[bool](r.t, r.DB, `SELECT c.alone IS TRUE FROM queen.log_consumers c JOIN queen.log_partitions p ON p.id = c.partition_id
			JOIN queen.queues q ON q.id = p.queue_id WHERE q.name = $1`, r.queue)
	}
	for round := range 3 {
		called := make(chan struct{}, 9)
		w := r.start(func(c *call) step {
			called <- struct{}{}
			c.until(nil)
			return complete(c)
		}, consumer{LeaseSeconds: crashLease})
		next(r, called)
		require.Equal(r.t, round > 0, counts())
		w.signal()
		r.await("the broker knows of the stop", func() bool { return !counts() })
		w.crash()
		r.DB.ExpireLeases(r.t, r.queue)
	}

	r.start(complete, consumer{})
	r.awaitCommitted(0, "p")
	require.Equal(r.t, "0 0 0 0", r.handled("p"))
	require.Empty(r.t, r.deadLetters())
}

// finishedWork has a quick job in the partition "a", and then one in the given partition that always ends its lease.
// Acks are slow, so only an SDK that waits for them makes progress.
func finishedWork(partition string, freeze bool) func(*run) {
	return func(r *run) {
		const rounds, bad = 4, `"bad"`
		r.proxy(func(q *request) *reply {
			if q.to(ackRoute) {
				time.Sleep(200 * time.Millisecond)
			}
			return nil
		})
		r.configure(`{"maxDeliveries":0}`)
		r.fill(1, "a")
		r.PushQueued(r.t, harness.Item{Queue: r.queue, Partition: partition, Payload: "bad"})
		reached, ended := make(chan struct{}, 99), make(chan struct{})
		handle := func(c *call) step {
			if c.Text == bad {
				reached <- struct{}{}
				c.until(ended)
			}
			return complete(c)
		}
		var w *worker
		for round := range rounds {
			if round == 0 || !freeze {
				w = r.start(handle, consumer{Concurrency: 1, LeaseSeconds: crashLease})
			}
			next(r, reached)
			if freeze {
				w.frozen(func() { r.DB.ExpireLeases(r.t, r.queue) })
			} else {
				w.crash()
				r.DB.ExpireLeases(r.t, r.queue)
			}
		}
		w.crash()
		require.LessOrEqual(r.t, strings.Count(r.handled("a"), "0"), 2, r.handled("a"))
	}
}

// notHeld is below the time for which other messages wait for a suspect in any case.
const notHeld = 20 * time.Second

// longSuspect requires that another queue goes on while a suspect runs, and that the suspect's own does not.
func longSuspect(workerConcurrency int) func(*run) {
	return func(r *run) {
		r.workerConcurrency = workerConcurrency
		neighbour, release := r.queue+"-neighbour", make(chan struct{})
		r.configure(`{"maxDeliveries":5}`)
		r.fill(1, "p")
		handle := func(c *call) step {
			if c.Partition == "p" {
				c.until(release)
			}
			return complete(c)
		}
		w := r.start(handle, consumer{LeaseSeconds: crashLease})
		r.awaitCalled("p")
		w.crash()
		r.DB.ExpireLeases(r.t, r.queue)

		w = r.start(handle, consumer{}, consumer{Queue: neighbour})
		r.await("the suspect", func() bool { return r.handled("p") == "0 0" })
		began := time.Now()
		r.fill(1, "later")
		for range 3 {
			r.fillQueue(neighbour, 1, "a", "b")
			harness.Eventually(r.t, notHeld, "the other queue", func() bool { return r.pending(neighbour) == 0 })
		}
		if handled := r.handled("later"); time.Since(began) < notHeld {
			require.Empty(r.t, handled)
		}
		close(release)
		r.awaitCommitted(0, "p", "later")
		w.stop()
	}
}

// waitingSuspect has two queues whose suspects must run alone. The queue whose suspect waits for the other's must go on.
func waitingSuspect(workerConcurrency int) func(*run) {
	return func(r *run) {
		r.workerConcurrency = workerConcurrency
		neighbour := r.queue + "-neighbour"
		queues, other := []string{r.queue, neighbour}, map[string]string{r.queue: neighbour, neighbour: r.queue}
		for _, queue := range queues {
			r.Configure(r.t, queue, `{"maxDeliveries":1,"retryLimit":0}`)
			r.fillQueue(queue, 1, "p")
		}
		begun, release := make(chan string, 9), make(chan struct{})
		handle := func(c *call) step {
			if c.Partition == "p" {
				begun <- c.Queue
				c.until(release)
			}
			return complete(c)
		}
		consumers := []consumer{{LeaseSeconds: crashLease}, {Queue: neighbour, LeaseSeconds: crashLease}}
		w := r.start(handle, consumers...)
		next(r, begun)
		next(r, begun)
		w.crash()
		for _, queue := range queues {
			r.DB.ExpireLeases(r.t, queue)
		}

		w = r.start(handle, consumers...)
		waiting := other[next(r, begun)]
		r.await("the pop of the second suspect", func() bool { return r.DB.Cursor(r.t, waiting, "p", group).AttemptCount > 1 })
		for range 3 {
			r.fillQueue(waiting, 1, "a", "b")
			harness.Eventually(r.t, notHeld, "the messages beside the waiting suspect", func() bool { return r.pending(waiting) == 1 })
		}
		require.Empty(r.t, begun, "both suspects run")
		close(release)
		require.Equal(r.t, waiting, next(r, begun))
		for _, queue := range queues {
			r.await("the suspect of "+queue, func() bool { return r.pending(queue) == 0 })
			require.Empty(r.t, r.DLQ(r.t, queue, ""))
		}
		w.stop()
	}
}

// longJobBesideCrashes runs a job that outlasts the time between the crashes that another queue's message causes.
func longJobBesideCrashes(maxDeliveries int) func(*run) {
	return func(r *run) {
		neighbour := r.queue + "-neighbour"
		for _, queue := range []string{r.queue, neighbour} {
			r.Configure(r.t, queue, fmt.Sprintf(`{"maxDeliveries":%d,"retryLimit":0}`, maxDeliveries))
			r.fillQueue(queue, 1, "p")
		}
		r.untilPassed(neighbour, func(c *call) (crash bool) {
			if c.Queue == neighbour {
				c.sleep(300 * time.Millisecond)
				return true
			}
			c.sleep(3 * time.Second)
			return false
		})
		require.Empty(r.t, r.deadLetters())
		require.Len(r.t, r.DLQ(r.t, neighbour, ""), 1)
	}
}
