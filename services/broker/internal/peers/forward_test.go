package peers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/testing/hintstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, hintstest.ProbesUnderWay()) }

const (
	wait        = 30 * time.Second
	memoryBytes = 16 << 20
)

// pair is a broker and the preferred broker of its queue.
type pair struct {
	*Forwarder
	server *Server
	queue  string
	link   *Link
	lost   chan []string
}

func start(t *testing.T, port, peer int, engine Engine, lost func([]string)) (*Forwarder, *Server) {
	t.Helper()
	log, id := slog.New(slog.DiscardHandler), fmt.Sprint(port)
	pool, err := hints.New(hints.Config{
		Enabled: true, Peers: fmt.Sprint("127.0.0.1:", peer), Port: port, BindAddr: "127.0.0.1", Secret: "secret", Heartbeat: time.Second, DeadThreshold: time.Minute,
	}, hints.Deps{
		ID: id, Role: hints.Broker, Log: log, Meter: noop.Meter{}, Installation: func(context.Context) (uuid.UUID, error) { return uuid.Max, nil },
	})
	require.NoError(t, err)
	cluster := NewCluster(ClusterConfig{ID: id, Identity: id}, pool, log)
	var fences atomic.Int64
	f := NewForwarder(ForwarderConfig{On: true}, ForwarderDeps{Cluster: cluster, NewFence: func() int64 { return fences.Add(1) }, Meter: noop.Meter{}, Logger: log})
	f.OnLostLeases(lost)
	server := f.Serve(engine)
	hintstest.Start(t, pool.Component())
	cluster.Join(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = f.Run(t.Context()) })
	running.Go(func() { _ = server.Run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		cluster.Close(context.Background())
	})
	return f, server
}

func setup(t *testing.T, engine Engine) *pair {
	t.Helper()
	engine.Ready, engine.Memory = func() error { return nil }, limits.NewBudget(memoryBytes)
	if engine.Ping == nil {
		engine.Ping = func(context.Context) error { return nil }
	}
	p, one, two := &pair{lost: make(chan []string, 8)}, freeport.For(t), freeport.For(t)
	_, p.server = start(t, one, two, engine, func([]string) {})
	p.Forwarder, _ = start(t, two, one, engine, func(leases []string) { p.lost <- leases })
	p.awaitLink(t)
	return p
}

func (p *pair) awaitLink(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		p.queue = uuid.NewString()
		p.link, _ = p.Route(uuid.Nil, p.queue)
		return p.link != nil && p.link.stream.open.Err() == nil
	}, wait, time.Millisecond)
}

func TestPushesBeyondTheBudgetAreRejectedAndTheOthersFinish(t *testing.T) {
	t.Parallel()
	began, finish := make(chan struct{}), make(chan struct{})
	p := setup(t, Engine{Push: func(context.Context, Origin, *Push) ([]Pushed, Reason) {
		began <- struct{}{}
		<-finish
		return []Pushed{{Original: &uuid.UUID{}}}, ""
	}})
	frame := segment.Frame{Payload: make([]byte, 64<<10)}
	push := &Push{Parts: []Part{{Messages: []segment.Frame{frame}}}}
	var pushes sync.WaitGroup
	for range (memoryBytes + memoryBytes/8) / (callBytes + messageBytes + 2*frame.Size()) {
		pushes.Go(func() {
			results, err := p.link.Push(t.Context(), push)
			if assert.NoError(t, err) {
				assert.Equal(t, []Pushed{{Original: &uuid.UUID{}}}, results, "a duplicate whose original is gone")
			}
		})
		<-began
	}
	_, err := p.link.Push(t.Context(), push)
	require.Equal(t, Overloaded, ReasonOf(err))
	require.Equal(t, Overloaded, p.link.paused.Load().reason)
	close(finish)
	pushes.Wait()
	p.awaitLink(t)
	require.Eventually(t, func() bool { return p.server.engine.Memory.Used() == 0 }, wait, time.Millisecond)
}

func TestAPushWithoutAnOutcomeEndsItsFence(t *testing.T) {
	t.Parallel()
	for _, databaseAway := range []bool{false, true} {
		var away atomic.Bool
		var fence atomic.Int64
		p := setup(t, Engine{
			Push: func(_ context.Context, from Origin, _ *Push) ([]Pushed, Reason) {
				fence.Store(from.Fence)
				if away.Store(databaseAway); databaseAway {
					<-from.Closed
				}
				return []Pushed{{Unsure: true}}, ""
			},
			Ping: func(context.Context) error { return map[bool]error{true: errors.New("away")}[away.Load()] },
		})
		_, err := p.link.Push(t.Context(), &Push{})
		require.ErrorIs(t, err, ErrLost)
		require.Equal(t, p.link.Fence, fence.Load())
		_, err = p.link.Push(t.Context(), &Push{})
		require.Equal(t, Unavailable, ReasonOf(err))
		away.Store(false)
		p.awaitLink(t)
		require.NotEqual(t, p.link.Fence, fence.Load())
	}
}

// emptyPop reports its calls, and never finds messages.
type emptyPop chan string

func (p emptyPop) Claim(_ context.Context, _ *Claim, respond func(*Claimed) bool) Reason {
	p <- "claim"
	respond(&Claimed{Waits: true})
	return ""
}
func (p emptyPop) Wait(woken bool) bool { return woken }
func (p emptyPop) Close()               { p <- "close" }

func TestAWaitingPopKeepsItsPlaceUntilItOrItsLinkEnds(t *testing.T) {
	t.Parallel()
	events, wakers, woken := make(emptyPop, 8), make(chan func(), 8), make(chan struct{}, 8)
	p := setup(t, Engine{
		Pop:  func(woken func()) ServedPop { wakers <- woken; return events },
		Hint: func(h hints.Hint) { events <- h.Kind.String() },
	})
	pop := NewPop(func() { woken <- struct{}{} })
	claim := func() {
		to, _ := p.Hint(hints.Hint{Kind: hints.Released, Queue: p.queue})
		require.Equal(t, p.link.Addr, to)
		_, err := pop.Claim(t.Context(), p.link, &Claim{})
		require.NoError(t, err)
		require.True(t, pop.Waits())
		require.Equal(t, []string{"released", "claim"}, []string{<-events, <-events}, "a claim does not overtake a hint")
	}
	claim()
	(<-wakers)()
	<-woken
	claim()
	require.Empty(t, wakers, "the second claim belongs to the same waiter")
	pop.Close()
	require.Equal(t, "close", <-events)

	claim()
	p.link.stream.close(nil)
	<-woken
	require.Equal(t, "close", <-events)
	require.Eventually(t, func() bool { return p.server.engine.Memory.Used() == 0 }, wait, time.Millisecond)
}

// waitingPop finds nothing for a claim that waits, and has a result for any other.
type waitingPop struct{}

func (waitingPop) Claim(_ context.Context, c *Claim, respond func(*Claimed) bool) Reason {
	respond(&Claimed{Waits: c.Wait > 0})
	return ""
}
func (waitingPop) Wait(woken bool) bool { return woken }
func (waitingPop) Close()               {}

func TestAClosedLinkReportsTheLeasesThatNoPopHasReceived(t *testing.T) {
	t.Parallel()
	wakers, woken := make(chan func(), 8), make(chan struct{}, 8)
	p := setup(t, Engine{Pop: func(woken func()) ServedPop { wakers <- woken; return waitingPop{} }})
	park := func(lease string) (pop *Pop, wake func()) {
		pop = NewPop(func() { woken <- struct{}{} })
		_, err := pop.Claim(t.Context(), p.link, &Claim{Lease: lease, Wait: 1})
		require.NoError(t, err)
		return pop, <-wakers
	}
	pop, _ := park("ended long ago")
	pop.Close()
	p.link.mu.Lock()
	p.link.ended[0].at = time.Now().Add(-endedFor - time.Second)
	p.link.mu.Unlock()

	pop, wake := park("received")
	wake()
	<-woken
	next := &Claim{Lease: "unused"}
	_, err := pop.Claim(t.Context(), p.link, next)
	require.NoError(t, err)
	require.Equal(t, "received", next.Lease, "the peer may have claimed under the first id")

	park("waiting")
	pop, _ = park("ended")
	pop.Close()
	p.link.stream.close(nil)
	require.ElementsMatch(t, []string{"waiting", "ended"}, <-p.lost)
}

func TestHintsWaitUntilAPeerNeedsThem(t *testing.T) {
	t.Parallel()
	p := setup(t, Engine{})
	peer := p.server.forwarder
	require.Eventually(t, peer.HintsMayWait, wait, time.Millisecond)
	p.NeedHints()
	require.Eventually(t, func() bool { return !peer.HintsMayWait() }, wait, time.Millisecond)
	require.True(t, p.HintsMayWait())
}

// waitedPop is an emptyPop that records Claim.Waited.
type waitedPop struct {
	emptyPop
	waited []bool
}

func (p *waitedPop) Claim(ctx context.Context, c *Claim, respond func(*Claimed) bool) Reason {
	p.waited = append(p.waited, c.Waited)
	return p.emptyPop.Claim(ctx, c, respond)
}

func TestTheRepeatOfAHeldClaimDoesNotCreateItsQueue(t *testing.T) {
	t.Parallel()
	engine := &waitedPop{emptyPop: make(emptyPop, 3)}
	pop := setup(t, Engine{Pop: func(func()) ServedPop { return engine }}).server.all()[0].pop(1000, true)
	pop.mu.Lock()
	defer pop.mu.Unlock()
	pop.respondAt = time.Now().Add(time.Hour)
	pop.attempt(&request{ID: 1000, Claim: &Claim{}})
	pop.wait(true)
	require.Equal(t, []bool{false, true}, engine.waited)
	pop.unanswered = nil // the other broker has sent no such claim
}

func TestEmptyClaimsBeyondTheLimitAreNotHeld(t *testing.T) {
	t.Parallel()
	events := make(emptyPop, 2)
	p := setup(t, Engine{Pop: func(func()) ServedPop { return events }})
	served := p.server.all()[0]
	served.unanswered.Store(maxUnanswered - 1)
	claim := func(id uint64) *servedPop {
		pop := served.pop(id, true)
		pop.mu.Lock()
		t.Cleanup(pop.mu.Unlock)
		pop.respondAt = time.Now().Add(time.Hour)
		pop.attempt(&request{ID: id, Claim: &Claim{}})
		<-events
		pop.respondLater()
		return pop
	}
	first, second := claim(1000), claim(1001)
	require.NotNil(t, first.unanswered)
	require.Nil(t, second.unanswered)
	require.EqualValues(t, maxUnanswered, served.unanswered.Load())
	first.respondEmpty()
	require.EqualValues(t, maxUnanswered-1, served.unanswered.Load())
}

func TestWaitingPopsBeyondTheirShareOfMemoryPauseNoOtherCall(t *testing.T) {
	t.Parallel()
	const share = memoryBytes / waitingShare
	const fitting = (share + share/8) / popBytes
	p := setup(t, Engine{Pop: func(func()) ServedPop { return make(emptyPop, 2) }})
	claim := func(wait time.Duration) (*Pop, error) {
		pop := NewPop(func() {})
		_, err := pop.Claim(t.Context(), p.link, &Claim{Wait: wait})
		return pop, err
	}
	var last *Pop
	var err error
	for range fitting {
		last, err = claim(1)
		require.NoError(t, err)
	}
	_, err = claim(1)
	require.Equal(t, Overloaded, ReasonOf(err))
	require.Nil(t, p.link.paused.Load())
	_, err = claim(0)
	require.NoError(t, err, "a pop that does not wait")

	large := p.server.engine.Memory.Reservation()
	require.True(t, large.TryGrow(memoryBytes), "the largest body still fits")
	large.Release()

	last.Close()
	require.Eventually(t, func() bool { _, err := claim(1); return err == nil }, wait, time.Millisecond)
}
