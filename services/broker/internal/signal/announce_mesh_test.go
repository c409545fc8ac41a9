package signal_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/testing/hintstest"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, hintstest.ProbesUnderWay()) }

// broker is a mesh and its announcer. It records the local effects of announcements.
type broker struct {
	*signal.Mesh
	announcer signal.Announcer

	mu    sync.Mutex
	calls []string
}

func (b *broker) note(format string, args ...any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls = append(b.calls, fmt.Sprintf(format, args...))
}

func (b *broker) taken() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.calls)
}

func (b *broker) Mark(_ uuid.UUID, q, p string, n int, _ ...string) {
	b.note("pushed %s/%s %d", q, p, n)
}
func (b *broker) MarkGroup(_ uuid.UUID, q, p, g string) { b.note("mark %s/%s of %s", q, p, g) }
func (b *broker) DropGroup(_ uuid.UUID, q, g string)    { b.note("drop %s of %s", g, q) }
func (b *broker) Repair(_ context.Context, _ uuid.UUID, q, g string) error {
	b.note("repair %s of %s", g, q)
	return nil
}

func (b *broker) Refund(uuid.UUID, string, int64) {}

func (b *broker) Promote(id uuid.UUID, g string, lease hotlist.LeaseTag) {
	b.note("promote %d of %s, same lease %t", id[15], g, lease == hotlist.TagOf("lease"))
}

func (b *broker) Changed(_ uuid.UUID, q string)   { b.note("changed %s", q) }
func (b *broker) DropQueue(_ uuid.UUID, q string) { b.note("drop %s", q) }
func (b *broker) Kick()                           { b.note("switches") }
func (b *broker) Wake(_ uuid.UUID, q, p string)   { b.note("wake %s/%s", q, p) }
func (b *broker) Hold(_ uuid.UUID, q, p, g string, d time.Duration) {
	b.note("hold %s/%s of %s %s", q, p, g, d)
}
func (b *broker) Unblock(_ uuid.UUID, q, p, _ string)    { b.note("wake %s/%s", q, p) }
func (b *broker) FreePinned(_ uuid.UUID, q, p, g string) { b.note("free %s/%s of %s", q, p, g) }

func config(port int, peers string) hints.Config {
	return hints.Config{
		Enabled: true, Peers: peers, Port: port, BindAddr: "127.0.0.1", Heartbeat: 200 * time.Millisecond, DeadThreshold: time.Second,
	}
}

type noForwarding struct{}

func (noForwarding) Hint(hints.Hint) (string, bool) { return "", false }
func (noForwarding) HintsMayWait() bool             { return false }

func installation(context.Context) (uuid.UUID, error) { return uuid.UUID{9}, nil }

func start(t *testing.T, port int, peers string) *broker {
	t.Helper()
	b := &broker{}
	b.announcer.Local = signal.Local{HotList: b, Waker: b, Switches: []signal.Switches{b}}
	var err error
	b.Mesh, err = signal.NewMesh(config(port, peers), signal.MeshDeps{
		ServerID: fmt.Sprint("broker-", port), Log: logtest.New(t), Meter: noop.Meter{}, Installation: installation,
	})
	require.NoError(t, err)
	b.announcer.Peers = b.Peers(noForwarding{})
	hintstest.Start(t, b.Component(&b.announcer.Local))
	return b
}

// sweeper starts a pool with the sweeper role.
func sweeper(t *testing.T, port int, peers string, receive func(hints.Hint)) (pool *hints.Pool, stop func()) {
	t.Helper()
	pool, err := hints.New(config(port, peers), hints.Deps{
		ID: fmt.Sprint("sweeper-", port), Role: hints.Sweeper, Installation: installation, Receive: receive, Log: logtest.New(t), Meter: noop.Meter{},
	})
	require.NoError(t, err)
	return pool, hintstest.Start(t, pool.Component())
}

func TestAnnouncementsAreAppliedByPeers(t *testing.T) {
	t.Parallel()
	one, two := freeport.For(t), freeport.For(t)
	peers := fmt.Sprintf("127.0.0.1:%d,127.0.0.1:%d", one, two)
	a, b := start(t, one, peers), start(t, two, peers)
	require.Eventually(t, func() bool {
		return a.alive() == 1 && b.alive() == 1
	}, 20*time.Second, time.Millisecond)

	for _, tc := range []struct {
		announce func(a *signal.Announcer)
		want     []string
	}{
		{func(a *signal.Announcer) { a.Pushed(tenant, "q", "p", 3) }, []string{"pushed q/p 3"}},
		{func(a *signal.Announcer) { a.Wake(tenant, "q", "") }, []string{"pushed q/ 1"}},
		{
			func(a *signal.Announcer) { a.Released(tenant, partition, "g", "lease", "q", "p", true) },
			[]string{"promote 2 of g, same lease true", "free q/p of g"},
		},
		{
			func(a *signal.Announcer) { a.Released(tenant, partition, "g", "lease", "q", "p", false) },
			[]string{"mark q/p of g", "promote 2 of g, same lease true", "free q/p of g"},
		},
		{func(a *signal.Announcer) { a.Released(tenant, partition, "h", "lease", "", "p", true) }, []string{"promote 2 of h, same lease true"}},
		{
			func(a *signal.Announcer) { a.CursorMoved(tenant, "q", "", "g") },
			[]string{"mark q/ of g", "wake q/"},
		},
		{
			func(a *signal.Announcer) { a.GroupDeleted(tenant, "q", "g") },
			[]string{"mark q/ of g", "wake q/"},
		},
		{
			func(a *signal.Announcer) { _ = a.CursorsMoved(context.Background(), tenant, "q", "g") },
			[]string{"mark q/ of g", "wake q/"},
		},
		{func(a *signal.Announcer) { a.QueueChanged(tenant, "q", false) }, []string{"changed q", "wake q/"}},
		{func(a *signal.Announcer) { a.QueueChanged(tenant, "q", true) }, []string{"drop q", "wake q/"}},
		{func(a *signal.Announcer) { a.FlagsChanged() }, []string{"switches"}},
	} {
		before := len(b.taken())
		tc.announce(&a.announcer)
		require.Eventually(t, func() bool { return len(b.taken())-before == len(tc.want) }, 20*time.Second, time.Millisecond, tc.want)
		require.Equal(t, tc.want, b.taken()[before:])
	}
	s := b.Stats().(signal.MeshStats)
	require.Zero(t, s.MessagesSent, "nothing is passed on")
	require.Equal(t, int64(11), s.MessagesReceived)
	// A hint is counted after it is sent, so it may arrive before the count changes.
	require.Eventually(t, func() bool { return a.Stats().(signal.MeshStats).MessagesSent == 11 }, 20*time.Second, time.Millisecond)
	require.Equal(t, 2, s.PeerCount)
	require.Zero(t, s.ServersDead)
	require.Equal(t, signal.MeshPeer{Host: "127.0.0.1", Port: one, Connected: true, Resolved: true, ResolvedIP: "127.0.0.1"}, s.Peers[0])
}

// A sweeper receives timer and switch hints, announces the timers it fires, and is not counted as a
// server.
func TestSweepersArePartOfTheMesh(t *testing.T) {
	t.Parallel()
	one, two, three := freeport.For(t), freeport.For(t), freeport.For(t)
	peers := fmt.Sprintf("127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d", one, two, three)
	a, b := start(t, one, peers), start(t, two, peers)
	require.False(t, a.Sweepers())
	fromPeer := make(chan hints.Hint, 16)
	pool, stop := sweeper(t, three, peers, func(h hints.Hint) { fromPeer <- h })
	require.Eventually(t, func() bool {
		return a.Sweepers() && b.Sweepers() && pool.Count(hints.Broker) == 2 && a.alive() == 1 && b.alive() == 1
	}, 20*time.Second, time.Millisecond)

	due := time.Now().Add(time.Hour).Truncate(time.Millisecond)
	a.announcer.TimerDue(due, time.Hour)
	a.announcer.FlagsChanged()
	require.Equal(t, []hints.Hint{{Kind: hints.TimerDue, At: due}, {Kind: hints.FlagsChanged}}, byKind(<-fromPeer, <-fromPeer))

	before := len(a.taken())
	pool.Send(hints.Hint{Kind: hints.Pushed, Tenant: tenant, Queue: "q", Partition: "p", Count: 3})
	require.Eventually(t, func() bool { return slices.Contains(a.taken()[before:], "pushed q/p 3") }, 20*time.Second, time.Millisecond)
	require.Eventually(t, func() bool { return slices.Contains(b.taken(), "pushed q/p 3") }, 20*time.Second, time.Millisecond)

	stop()
	require.Eventually(t, func() bool { return !a.Sweepers() && !b.Sweepers() }, 20*time.Second, time.Millisecond)
	require.Equal(t, 1, a.alive())
}

func (b *broker) alive() int { return b.Stats().(signal.MeshStats).ServersAlive }

// byKind sorts hints, because separate datagrams may arrive in any order.
func byKind(list ...hints.Hint) []hints.Hint {
	slices.SortFunc(list, func(x, y hints.Hint) int { return cmp.Compare(x.Kind, y.Kind) })
	return list
}

func TestMeshIsOffWithoutPeers(t *testing.T) {
	t.Parallel()
	b := start(t, 6633, "")
	require.Nil(t, b.announcer.Peers)
	require.Equal(t, signal.SharedState{Reason: "no_peers"}, b.Stats())
	b.announcer.Pushed(tenant, "q", "p", 1)
	require.Equal(t, []string{"pushed q/p 1"}, b.taken())
}
