package pop_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
)

// calm makes ordinary re-checks so rare that they do not count.
var calm = pop.Config{InitialInterval: time.Hour, MaxInterval: time.Hour, PendingGate: true}

func specific(partition string) pop.Request {
	return pop.Request{Tenant: tenant, Route: pop.Specific, Queue: "q", Partition: partition, Query: query(true, 10*time.Second)}
}

// pollNow polls once and waits until the woken pops are idle again.
func (b *fixture) pollNow(t *testing.T) {
	t.Helper()
	require.NoError(t, b.svc.Poll(t.Context()))
	synctest.Wait()
}

func TestPollFindsUnannouncedMessages(t *testing.T) {
	t.Parallel()
	for name, req := range map[string]pop.Request{
		"wildcard": wildcard(query(true, 10*time.Second)),
		"specific": specific("p"),
		"discover": {Tenant: tenant, Route: pop.Discover, Query: query(true, 10*time.Second)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, calm)
				out := b.start(t.Context(), req)
				b.pollNow(t)
				b.store.write("q", "p")
				b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
				time.Sleep(time.Millisecond)
				b.pollNow(t)
				a := <-out
				require.NoError(t, a.err)
				require.Len(t, a.popped.Messages(), 1)
				require.Equal(t, time.Millisecond, a.took)
				b.svc.Close()
			})
		})
	}
}

func TestPollConcernsOnlyThePartitionsOfItsTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, calm)
		out := b.start(t.Context(), specific("p"))
		b.store.write("q", "other")
		b.pollNow(t)
		require.Equal(t, 1, b.store.count("specific"), "its own first attempt")
		b.store.write("q", "other", "p")
		b.pollNow(t)
		require.Equal(t, 2, b.store.count("specific"))
		require.Nil(t, (<-out).popped)
	})
}

// Leased or delayed messages remain in a partition. They must not cost a claim at every poll.
func TestPollClaimsForUndeliverableMessagesOnlyOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, calm)
		out := b.start(t.Context(), wildcard(query(true, 10*time.Second)))
		b.store.write("q", "leased")
		for range 20 {
			b.pollNow(t)
			time.Sleep(50 * time.Millisecond)
		}
		require.Equal(t, 2, b.store.count("wildcard"), "the first attempt, and that for the partition")
		b.store.write("q", "leased", "new")
		b.pollNow(t)
		require.Equal(t, 3, b.store.count("wildcard"))
		b.store.write("q")
		b.pollNow(t)
		b.store.write("q", "leased")
		b.pollNow(t)
		require.Equal(t, 4, b.store.count("wildcard"), "it was empty in between")
		time.Sleep(1001 * time.Millisecond)
		b.pollNow(t)
		require.Equal(t, 5, b.store.count("wildcard"), "what was seen long ago is news")
		require.Nil(t, (<-out).popped)
	})
}

// A partition that was just served may receive its next message before the next poll.
func TestPollFindsTheNextMessageOfAServedPartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, calm)
		first := b.start(t.Context(), wildcard(query(true, 10*time.Second)))
		second := b.start(t.Context(), wildcard(query(true, 10*time.Second)))
		b.store.write("q", "p")
		for _, out := range []<-chan result{first, second} {
			b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
			b.pollNow(t)
			require.NotNil(t, (<-out).popped)
		}
		b.svc.Close()
	})
}

func TestPollWakesAPopForEachPartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, calm)
		var outs []<-chan result
		for range 5 {
			outs = append(outs, b.start(t.Context(), wildcard(query(true, 10*time.Second))))
		}
		for _, p := range []string{"a", "b", "c"} {
			b.store.add([]store.Popped{b.claimOf(t, p, 0, "1")})
		}
		b.store.write("q", "a", "b", "c")
		b.pollNow(t)
		for _, out := range outs[:3] {
			require.NotNil(t, (<-out).popped)
		}
		require.Equal(t, 8, b.store.count("wildcard"), "no claim was empty")
		b.svc.Close()
	})
}

func TestPollSkipsTopicsThatTheHotListServes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupRing(t, calm)
		out := b.start(t.Context(), wildcard(query(true, 100*time.Millisecond)))
		b.pollNow(t)
		require.Empty(t, b.store.rings)
		<-out
	})
}

// One statement covers many queues, and names each consumer group once.
func TestPollQueriesEachGroupOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, calm)
		for i := range 300 {
			req := wildcard(query(true, 10*time.Second))
			req.Queue = fmt.Sprint("q", i)
			b.start(t.Context(), req)
		}
		for _, p := range []string{"a", "b", "a"} {
			b.start(t.Context(), specific(p))
		}
		b.pollNow(t)
		require.Len(t, b.store.rings, 301)
		require.Equal(t, 2, b.store.count("recent"))
		b.svc.Close()
		synctest.Wait()
		b.pollNow(t)
		require.Equal(t, 2, b.store.count("recent"), "no pop waits")
	})
}

func TestTheFirstParkedPopIsSignalled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, calm)
		first := b.start(t.Context(), wildcard(query(true, time.Second)))
		<-b.svc.FirstParked()
		second := b.start(t.Context(), wildcard(query(true, 2*time.Second)))
		require.Empty(t, b.svc.FirstParked())
		<-first
		<-second
		<-b.start(t.Context(), wildcard(query(true, time.Second)))
		require.Len(t, b.svc.FirstParked(), 1)
	})
}
