package hints_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/testing/hintstest"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, hintstest.ProbesUnderWay()) }

var installation = uuid.UUID{15: 42}

const (
	heartbeat         = 100 * time.Millisecond
	timeout           = 20 * time.Second
	discoveryInterval = 200 * time.Millisecond
)

// node is one pool of a test.
type node struct {
	*hints.Pool
	port int
	wire *wire
	stop func() error

	mu  sync.Mutex // protects got
	got []hints.Hint
}

func (n *node) receive(h hints.Hint) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.got = append(n.got, h)
}

func (n *node) received() []hints.Hint {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.got)
}

func (n *node) has(h hints.Hint) bool { return slices.Contains(n.received(), h) }

// wire is a transport that can drop or alter a pool's traffic.
type wire struct {
	memberlist.Transport
	mu     sync.Mutex      // protects cut and filter
	cut    map[string]bool // unreachable addresses
	filter func(b []byte, send func([]byte))
	most   atomic.Int64 // bytes of the largest packet
}

var errCut = errors.New("network is cut")

func (w *wire) block(addrs ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = make(map[string]bool)
	for _, a := range addrs {
		w.cut[a] = true
	}
}

func (w *wire) blocked(addr string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut[addr]
}

func (w *wire) WriteTo(b []byte, addr string) (time.Time, error) {
	w.most.Store(max(w.most.Load(), int64(len(b))))
	if w.blocked(addr) {
		return time.Now(), nil // silently dropped
	}
	w.mu.Lock()
	filter := w.filter
	w.mu.Unlock()
	if filter == nil {
		return w.Transport.WriteTo(b, addr)
	}
	filter(b, func(b []byte) { _, _ = w.Transport.WriteTo(b, addr) })
	return time.Now(), nil
}

func (w *wire) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if w.blocked(addr) {
		return nil, errCut
	}
	return w.Transport.DialTimeout(addr, timeout)
}

func address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// ports finds ports that are free for TCP and UDP.
func ports(t *testing.T, n int) []int {
	t.Helper()
	list := make([]int, n)
	for i := range list {
		list[i] = freeport.For(t)
	}
	return list
}

// options configures one node.
type options struct {
	port       int
	peers      []int
	role       hints.Role
	secret     string
	id         uuid.UUID
	limit      int
	slowProbes bool // probe rarely, so that no member is declared dead under load
	oneFlush   bool // flush automatically only once
}

func start(t *testing.T, o options) *node {
	t.Helper()
	if o.role == "" {
		o.role = hints.Broker
	}
	if o.id == uuid.Nil {
		o.id = installation
	}
	var peers []string
	for _, p := range o.peers {
		peers = append(peers, address(p))
	}
	cfg := hints.Config{
		Enabled: true, Peers: strings.Join(peers, ","), Port: o.port, BindAddr: "127.0.0.1", Secret: config.Secret(o.secret),
		Heartbeat: heartbeat, DeadThreshold: 5 * heartbeat,
	}
	if o.slowProbes {
		cfg.Heartbeat, cfg.DeadThreshold = 20*heartbeat, 100*heartbeat
	}
	n := &node{port: o.port}
	log := logtest.New(t)
	var err error
	n.Pool, err = hints.New(cfg, hints.Deps{
		ID: fmt.Sprintf("node-%d", o.port), Role: o.role, Receive: n.receive, Log: log, Meter: noop.Meter{},
		Installation: func(context.Context) (uuid.UUID, error) { return o.id, nil },
	})
	require.NoError(t, err)
	n.SetDiscoveryInterval(discoveryInterval)
	if o.oneFlush {
		n.LimitToOneFlush()
	}
	if o.limit > 0 {
		n.Limit(o.limit)
	}
	n.Wrap(func(inner memberlist.Transport) memberlist.Transport {
		n.wire = &wire{Transport: inner}
		return n.wire
	})
	started := make(chan struct{})
	g := lifecycle.NewGroup(lifecycle.Config{Started: func() { close(started) }}, log)
	g.Add(n.Component())
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	n.stop = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	t.Cleanup(func() { require.NoError(t, n.stop()) })
	select {
	case <-started:
	case err := <-done:
		done <- nil
		t.Fatalf("the pool ended: %v", err)
	}
	return n
}

// pool starts nodes that know each other.
func pool(t *testing.T, n int, adjust func(i int, o *options)) []*node {
	t.Helper()
	free := ports(t, n)
	nodes := make([]*node, n)
	for i := range nodes {
		o := options{port: free[i], peers: free, secret: "sesame"}
		if adjust != nil {
			adjust(i, &o)
		}
		nodes[i] = start(t, o)
	}
	return nodes
}

func awaitPeers(t *testing.T, others int, nodes ...*node) {
	t.Helper()
	require.Eventually(t, func() bool {
		return !slices.ContainsFunc(nodes, func(n *node) bool { return n.Stats().Alive != others })
	}, timeout, 5*time.Millisecond)
}

func pushed(partition string, count int) hints.Hint {
	return hints.Hint{Kind: hints.Pushed, Tenant: tenant, Queue: "q", Partition: partition, Count: count}
}

func TestHintsReachAllOtherMembers(t *testing.T) {
	t.Parallel()
	for name, secret := range map[string]string{"encrypted": "sesame", "open": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := pool(t, 3, func(_ int, o *options) { o.secret = secret })
			awaitPeers(t, 2, nodes...)
			for _, h := range all() {
				nodes[0].Send(h)
			}
			want := slices.DeleteFunc(all(), func(h hints.Hint) bool { return h.Kind == hints.TimerDue })
			for _, n := range nodes[1:] {
				require.Eventually(t, func() bool { return len(n.received()) == len(want) }, timeout, time.Millisecond)
				require.ElementsMatch(t, want, n.received())
			}
			require.Empty(t, nodes[0].received(), "the sender does not receive its own hints")
			// Hints are counted after they are sent.
			require.Eventually(t, func() bool { return nodes[0].Stats().Sent >= int64(len(want)) }, timeout, time.Millisecond)
			s := nodes[0].Stats()
			require.Equal(t, int64(len(want)), s.Sent)
			require.Len(t, s.Peers, 3)
			for _, p := range s.Peers {
				require.True(t, p.Connected)
				require.Equal(t, "127.0.0.1", p.IP)
			}
		})
	}
}

func TestRolesReceiveOnlyTheirKinds(t *testing.T) {
	t.Parallel()
	nodes := pool(t, 3, func(i int, o *options) {
		if i > 0 {
			o.role = []hints.Role{hints.Broker, hints.Sweeper, "auditor"}[i]
		}
	})
	awaitPeers(t, 2, nodes...)
	due := hints.Hint{Kind: hints.TimerDue, At: time.UnixMilli(5)}
	flags := hints.Hint{Kind: hints.FlagsChanged}
	for _, h := range []hints.Hint{pushed("p", 1), due, flags} {
		nodes[0].Send(h)
	}
	require.Eventually(t, func() bool { // hints come in any order
		return len(nodes[1].received()) >= 2 && len(nodes[2].received()) >= 3
	}, timeout, time.Millisecond)
	require.ElementsMatch(t, []hints.Hint{due, flags}, nodes[1].received())
	require.Len(t, nodes[2].received(), 3, "an unknown role receives every kind")

	// No remaining member uses this kind.
	require.NoError(t, nodes[2].stop())
	awaitPeers(t, 1, nodes[:2]...)
	nodes[0].Send(pushed("p", 1))
	require.Equal(t, int64(3), nodes[0].Stats().Sent)
}

func TestBurstIsMergedThrottledAndBounded(t *testing.T) {
	t.Parallel()
	most := longtest.Pick(300, 3000)
	nodes := pool(t, 2, func(_ int, o *options) { o.limit, o.slowProbes = most, true })
	awaitPeers(t, 1, nodes...)
	release := make(chan struct{})
	entered := make(chan struct{}, 1)
	nodes[0].wire.mu.Lock()
	long := strings.Repeat("x", 900)
	nodes[0].wire.filter = func(b []byte, send func([]byte)) {
		if len(b) > len(long) { // block the hint sender, but not the probes
			select {
			case entered <- struct{}{}:
			default:
			}
			<-release
		}
		send(b)
	}
	nodes[0].wire.mu.Unlock()
	nodes[0].Send(pushed("first"+long, 1))
	<-entered
	for range 2 {
		for i := range most + 10 {
			nodes[0].Send(pushed(fmt.Sprint(long, i), 1))
		}
	}
	require.Equal(t, int64(20), nodes[0].Stats().Dropped)
	close(release)
	require.Eventually(t, func() bool { return nodes[0].Stats().Sent == int64(most)+1 }, timeout, time.Millisecond)
	require.LessOrEqual(t, nodes[0].wire.most.Load(), int64(hints.MaxDatagram))
	// The kernel may drop datagrams. Every hint that arrives must be the merge of both sends.
	require.Eventually(t, func() bool { return len(nodes[1].received()) > most/100 }, timeout, 10*time.Millisecond)
	for _, h := range nodes[1].received() {
		require.True(t, h.Count == 2 || h.Partition == "first"+long)
	}
}

func TestFlushIsBounded(t *testing.T) {
	t.Parallel()
	nodes := pool(t, 2, func(_ int, o *options) { o.oneFlush = true })
	awaitPeers(t, 1, nodes...)
	nodes[0].Send(pushed("first", 1)) // uses up the only automatic flush
	require.Eventually(t, func() bool { return nodes[0].Sent() == 1 }, timeout, time.Millisecond)
	const size = 700
	for i := range 2 * hints.FlushBytes / size {
		nodes[0].Send(pushed(fmt.Sprintf("%0*d", size, i), 1))
	}
	left := nodes[0].Waiting()
	nodes[0].Flush(t.Context())
	flushed := left - nodes[0].Waiting()
	require.LessOrEqual(t, flushed*size, hints.FlushBytes)
	require.Greater(t, flushed*size, hints.FlushBytes*8/10)
	require.Equal(t, int64(1+flushed), nodes[0].Sent(), "two do not fit one datagram")
	for nodes[0].Waiting() > 0 {
		nodes[0].Flush(t.Context())
	}
	require.Equal(t, int64(1+left), nodes[0].Sent())
}

func TestLeaseHintsHaveSeparateRateLimit(t *testing.T) {
	t.Parallel()
	for _, kind := range []hints.Kind{hints.Taken, hints.Released} {
		nodes := pool(t, 2, func(_ int, o *options) { o.oneFlush, o.slowProbes = true, true })
		awaitPeers(t, 1, nodes...)
		sent := func(n int64) func() bool { return func() bool { return nodes[0].Stats().Sent == n } }
		nodes[0].Send(pushed("first", 1)) // uses up the only automatic flush
		require.Eventually(t, sent(1), timeout, time.Millisecond)
		nodes[0].Send(pushed("second", 1))
		lease := hints.Hint{Kind: kind, Queue: "q", Partition: "p", Group: "g"}
		nodes[0].Send(lease)
		require.Eventually(t, sent(3), timeout, time.Millisecond, "queued hints are sent with the urgent one")
		nodes[0].Send(lease)
		require.Never(t, sent(4), 50*time.Millisecond, time.Millisecond)
	}
}

func TestEqualHintsAreMerged(t *testing.T) {
	t.Parallel()
	early, late := time.UnixMilli(1000), time.UnixMilli(2000)
	other := pushed("p", 1)
	other.Queue = "a"
	require.Equal(t, []hints.Hint{
		{Kind: hints.TimerDue, At: early}, other, pushed("p", 5), pushed("o", 1),
	}, hints.Take(
		pushed("p", 2), hints.Hint{Kind: hints.TimerDue, At: late}, pushed("o", 1), other, hints.Hint{Kind: hints.TimerDue, At: early},
		pushed("p", 3), hints.Hint{Kind: hints.TimerDue, At: late},
	), "hints are grouped by queue")
}

func TestFullInboxDropsAndCounts(t *testing.T) {
	t.Parallel()
	p, err := hints.New(hints.Config{}, hints.Deps{Log: logtest.New(t), Meter: noop.Meter{}})
	require.NoError(t, err)
	payload, _ := hints.Encode(pushed("p", 1))
	for range hints.InboxLimit {
		p.Accept(payload) // no receiver is running
	}
	require.Zero(t, p.Overrun())
	p.Accept(payload)
	require.Equal(t, int64(1), p.Overrun())
}

// Packet loss, duplication and reordering may lose hints, but must never corrupt them.
func TestUnreliableNetworkDoesNotCorruptHints(t *testing.T) {
	t.Parallel()
	nodes := pool(t, 3, nil)
	awaitPeers(t, 2, nodes...)
	for _, n := range nodes {
		var mu sync.Mutex // protects held
		var held []byte
		n.wire.mu.Lock()
		n.wire.filter = func(b []byte, send func([]byte)) {
			mu.Lock()
			defer mu.Unlock()
			switch rand.IntN(4) {
			case 0: // lost
			case 1: // reordered after the next packet
				held = slices.Clone(b)
			case 2:
				send(b)
				send(b)
			default:
				send(b)
			}
			if held != nil && rand.IntN(2) == 0 {
				send(held)
				held = nil
			}
		}
		n.wire.mu.Unlock()
	}
	sent := make(map[hints.Hint]bool)
	for i := range 200 {
		h := pushed(fmt.Sprint(i), 1)
		sent[h] = true
		nodes[i%3].Send(h)
		if i%5 == 0 {
			time.Sleep(hints.FlushInterval) // several flushes
		}
	}
	require.Eventually(t, func() bool { return len(nodes[0].received()) > 20 }, timeout, time.Millisecond)
	for _, n := range nodes {
		for _, h := range n.received() {
			require.True(t, sent[h], "%+v was never sent", h)
		}
	}
}

func TestSplitPoolHeals(t *testing.T) {
	t.Parallel()
	nodes := pool(t, 3, nil)
	awaitPeers(t, 2, nodes...)
	nodes[0].wire.block(address(nodes[1].port), address(nodes[2].port))
	for _, n := range nodes[1:] {
		n.wire.block(address(nodes[0].port))
	}
	awaitPeers(t, 0, nodes[0])
	awaitPeers(t, 1, nodes[1:]...)
	nodes[1].Send(pushed("within", 1))
	require.Eventually(t, func() bool { return nodes[2].has(pushed("within", 1)) }, timeout, time.Millisecond)
	for _, p := range nodes[0].Stats().Peers {
		require.Equal(t, p.Port == nodes[0].port, p.Connected)
	}

	for _, n := range nodes {
		n.wire.block()
	}
	awaitPeers(t, 2, nodes...)
	nodes[0].Send(pushed("across", 1))
	for _, n := range nodes[1:] {
		require.Eventually(t, func() bool { return n.has(pushed("across", 1)) }, timeout, time.Millisecond)
	}
}

func TestAnotherSecretNeverJoins(t *testing.T) {
	t.Parallel()
	for name, secret := range map[string]string{"another": "simsim", "none": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := pool(t, 3, func(i int, o *options) {
				if i == 2 {
					o.secret = secret
				}
			})
			awaitPeers(t, 1, nodes[:2]...)
			require.Eventually(t, func() bool {
				return nodes[0].Stats().Refused > 2 && nodes[1].Stats().Refused > 2
			}, timeout, 5*time.Millisecond)
			awaitPeers(t, 1, nodes[:2]...)
			awaitPeers(t, 0, nodes[2])
		})
	}
}

// Two installations never merge, regardless of addresses and secrets (invariant mesh-identity).
func TestAnotherInstallationNeverJoins(t *testing.T) {
	t.Parallel()
	for name, secret := range map[string]string{"encrypted": "sesame", "open": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := pool(t, 4, func(i int, o *options) {
				o.secret = secret
				if i >= 2 {
					o.id = uuid.UUID{15: 43}
				}
			})
			awaitPeers(t, 1, nodes...)
			require.Eventually(t, func() bool { return nodes[0].Stats().Refused > 2 }, timeout, 5*time.Millisecond)
			nodes[0].Send(pushed("mine", 1))
			require.Eventually(t, func() bool { return nodes[1].has(pushed("mine", 1)) }, timeout, time.Millisecond)
			awaitPeers(t, 1, nodes...)
			require.Empty(t, nodes[2].received())
			require.Empty(t, nodes[3].received())
		})
	}
}

// A restarted process joins as a new member at the same address (invariant mesh-identity).
func TestRestartedProcessJoinsUnderNewName(t *testing.T) {
	t.Parallel()
	nodes := pool(t, 2, nil)
	awaitPeers(t, 1, nodes...)
	require.NoError(t, nodes[1].stop())
	awaitPeers(t, 0, nodes[0])
	again := start(t, options{port: nodes[1].port, peers: []int{nodes[0].port, nodes[1].port}, secret: "sesame"})
	require.NotEqual(t, nodes[1].Name(), again.Name())
	awaitPeers(t, 1, nodes[0], again)
	nodes[0].Send(pushed("p", 1))
	require.Eventually(t, func() bool { return again.has(pushed("p", 1)) }, timeout, time.Millisecond)
}

func TestInvalidPayloadsAreCountedAndDropped(t *testing.T) {
	t.Parallel()
	n := pool(t, 1, nil)[0]
	good, _ := hints.Encode(pushed("p", 1))
	for _, payload := range [][]byte{nil, {}, {1, 1, 9}, {7}, make([]byte, hints.MaxDatagram+1), good[:len(good)-1]} {
		n.Accept(payload)
	}
	n.Accept(good)
	require.Eventually(t, func() bool { return n.has(pushed("p", 1)) }, timeout, time.Millisecond)
	require.Len(t, n.received(), 1)
	require.Equal(t, int64(6), n.Stats().Refused)
}

func TestNothingIsBoundWithoutPeers(t *testing.T) {
	t.Parallel()
	p, err := hints.New(hints.Config{Enabled: true, Port: 6633}, hints.Deps{Log: logtest.New(t), Meter: noop.Meter{}})
	require.NoError(t, err)
	c := p.Component()
	require.Nil(t, c.Start)
	require.Nil(t, c.Run)
	require.Nil(t, c.Stop)
	p.Send(pushed("p", 1)) // ignored, because there are no members
	require.Zero(t, p.Stats().Dropped)
}

// unstarted returns a pool on a port of the loopback address.
func unstarted(t *testing.T, port int, advertised string, log *slog.Logger) *hints.Pool {
	t.Helper()
	p, err := hints.New(hints.Config{
		Enabled: true, Port: port, BindAddr: "127.0.0.1", AdvertiseHost: advertised, Peers: "127.0.0.1",
		Heartbeat: heartbeat, DeadThreshold: 5 * heartbeat,
	}, hints.Deps{
		Log: log, Meter: noop.Meter{},
		Installation: func(context.Context) (uuid.UUID, error) { return installation, nil },
	})
	require.NoError(t, err)
	return p
}

func TestTakenPortIsNamed(t *testing.T) {
	t.Parallel()
	taken := pool(t, 1, nil)[0]
	require.ErrorContains(t, unstarted(t, taken.port, "", logtest.New(t)).Start(t.Context()), "QUEEN_MESH_PORT")
}

func TestAdvertisedAddress(t *testing.T) {
	t.Parallel()
	free := ports(t, 2)
	for advertised, want := range map[string]string{
		"127.0.0.1":      address(free[0]),
		"127.0.0.9:4711": "127.0.0.9:4711",
		"localhost:4711": "127.0.0.1:4711",
		"invalid..name":  address(free[0]), // falls back to the bind address instead of failing
	} {
		log, lines := logtest.NewRecorder()
		p := unstarted(t, free[0], advertised, log)
		require.NoError(t, p.Start(t.Context()))
		require.NoError(t, p.Stop(t.Context()))
		require.Contains(t, lines.String(), "addr="+want, advertised)
	}
}

func BenchmarkSend(b *testing.B) {
	b.ReportAllocs()
	p, err := hints.New(hints.Config{}, hints.Deps{Log: logtest.New(b), Meter: noop.Meter{}})
	require.NoError(b, err)
	p.Want(hints.Broker)
	partitions := make([]string, 1024)
	for i := range partitions {
		partitions[i] = fmt.Sprint("partition-", i)
	}
	i := 0
	for b.Loop() {
		p.Send(pushed(partitions[i%len(partitions)], 1))
		if i++; i%256 == 0 {
			p.Flush(b.Context())
		}
	}
}

func TestPoolSurvivesPacketsOfAnySize(t *testing.T) {
	t.Parallel()
	nodes := pool(t, 2, nil)
	stranger, err := new(net.Dialer).DialContext(t.Context(), "udp", address(nodes[1].port))
	require.NoError(t, err)
	defer func() { _ = stranger.Close() }()
	for _, size := range []int{0, 1, hints.MaxDatagram + 1, 65_507} {
		_, err := stranger.Write(make([]byte, size))
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool {
		nodes[0].Send(pushed("p", 1))
		return nodes[1].has(pushed("p", 1))
	}, timeout, 10*time.Millisecond)
}
