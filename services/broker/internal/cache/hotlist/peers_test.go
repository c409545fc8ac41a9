package hotlist

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// fakePeers records the announced claims.
type fakePeers struct {
	mu    sync.Mutex
	taken []PeerClaim
}

func (p *fakePeers) Taken(t PeerClaim) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken = append(p.taken, t)
}

// taking builds a claim by another broker.
func taking(n int, emptied, leased bool) PeerClaim {
	return PeerClaim{Tenant: tenant, Queue: "q", Partition: "p", Group: "g", Count: n, Emptied: emptied, Leased: leased}
}

func TestPeerClaimTransitions(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		do   func(b *fixture)
		want want
	}{
		{"a leased partition is parked", func(b *fixture) { b.push(3); b.Taken(taking(3, true, true)) }, want{state: wheel, due: PeerLeasePark}},
		{"a leased partition is ready again after the pause", func(b *fixture) { b.push(3); b.Taken(taking(3, true, true)); b.pass(2 * WheelTick) }, want{state: ready}},
		{"acked, nothing left", func(b *fixture) { b.push(3); b.Taken(taking(3, true, true)); b.acked() }, want{state: idle}},
		{"acked, more was marked", func(b *fixture) { b.push(3); b.Taken(taking(2, true, true)); b.acked() }, want{state: ready}},
		{"acked, marked since", func(b *fixture) { b.push(3); b.Taken(taking(3, true, true)); b.push(1); b.acked() }, want{state: ready}},
		{"acked, something left", func(b *fixture) { b.push(3); b.Taken(taking(3, false, true)); b.acked() }, want{state: ready}},
		{"the claim hint arrives after the release", func(b *fixture) { b.push(3); b.acked(); b.Taken(taking(3, true, true)) }, want{state: wheel, due: PeerLeasePark}},
		{"an earlier release does not end the next lease", func(b *fixture) {
			b.push(2)
			b.Taken(taking(1, false, true))
			b.pass(2 * WheelTick)
			b.acked()
			b.Taken(taking(1, true, true))
		}, want{state: wheel, due: PeerLeasePark}},
		{"a repeated hint", func(b *fixture) {
			b.push(3)
			b.Taken(taking(3, true, true))
			b.Taken(taking(3, true, true))
			b.push(1)
			b.acked()
		}, want{state: ready}},
		{"the claim hint arrives before the push hint", func(b *fixture) { b.Taken(taking(3, true, true)); b.push(3) }, want{state: ready}},
		{"auto-acked, nothing left", func(b *fixture) { b.push(3); b.Taken(taking(3, true, false)) }, want{state: idle}},
		{"auto-acked, more was marked", func(b *fixture) { b.push(3); b.Taken(taking(2, true, false)) }, want{state: ready}},
		{"auto-acked, something left", func(b *fixture) { b.push(3); b.Taken(taking(3, false, false)) }, want{state: ready}},
		{"auto-acked while this broker holds a lease", func(b *fixture) { b.push(3); b.taken(9); b.Taken(taking(3, true, false)) }, want{state: wheel, due: LeaseParkMax}},
		{"a claim does not cancel a row's signal", func(b *fixture) { b.rows(); b.Taken(taking(3, true, true)); b.acked() }, want{state: ready}},
		{"a claim does not cancel a moved cursor's signal", func(b *fixture) { b.push(1); b.back(); b.Taken(taking(3, true, true)); b.acked() }, want{state: ready}},
		{"an empty claim cancels a row's signal", func(b *fixture) { b.rows(); b.is(Nothing); b.push(1); b.Taken(taking(1, true, true)); b.acked() }, want{state: idle}},
		{"finding a lease does not cancel a row's signal", func(b *fixture) { b.rows(); b.is(Leased); b.Taken(taking(1, true, true)); b.acked() }, want{state: ready}},
		{"an idle partition stays idle", func(b *fixture) { b.Taken(taking(3, false, true)) }, want{state: idle}},
		{"a checked-out partition is unchanged", func(b *fixture) { b.push(1); b.take(1); b.Taken(taking(1, true, true)) }, want{state: inflight}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			b := setupQueue(t, plain)
			b.rows() // records the partition id
			b.is(Nothing)
			tc.do(b)
			b.check()
			require.Equal(t, tc.want.state, b.stateOf("p"))
			if tc.want.state == wheel {
				require.Equal(t, tc.want.due, b.due("p"))
			}
		})
	}
}

func TestPeerClaimIsIgnoredUnderADeferral(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, windowed)
	b.push(100)
	b.Taken(taking(100, true, true))
	require.Equal(t, ready, b.stateOf("p"))
	b.check()
}

func TestPeerClaimOfUnknownRingIsIgnored(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.Taken(taking(1, true, true))
	b.reseed()
	b.Taken(taking(1, true, true))
	other := taking(1, true, true)
	other.Group = "other"
	b.push(1)
	b.Taken(other)
	require.Equal(t, ready, b.stateOf("p"))
	var none *List
	none.Taken(other)
}

func TestClaimsAreAnnouncedToPeers(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	peers := &fakePeers{}
	b.deps.Peers = peers
	b.push(1)
	v := leasedTo(b, 9)
	v.Count = 4
	b.result(v)
	b.acked()
	b.push(1)
	v = autoAckedTo(8)
	v.Count = 2
	b.result(v)
	b.is(Nothing)
	require.Equal(t, []PeerClaim{taking(4, true, true), taking(2, false, false)}, peers.taken)
}

func TestAGroupIsSharedWhileOthersClaimForIt(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	b.push(2)
	b.taken(9)
	require.False(t, b.Shared(tenant, "q", "g"), "this broker's claims do not count")
	b.Taken(taking(1, true, true))
	b.pass(SharedFor - 1)
	require.True(t, b.Shared(tenant, "q", "g"))
	require.False(t, b.Shared(tenant, "q", "other"))
	require.False(t, b.Shared(tenant, "other", "g"))
	b.pass(1)
	require.False(t, b.Shared(tenant, "q", "g"))
}
