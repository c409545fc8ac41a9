package hotlist

import (
	"fmt"
	"sort"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// partition models a partition in the database, with one group's cursor.
type partition struct {
	written   []time.Time // write time of each offset
	committed int64
	until     time.Time // lease expiry
	batchEnd  int64
	leased    bool
}

func (l *partition) last() int64 { return int64(len(l.written)) - 1 }

func (l *partition) pending() bool { return l.last() > l.committed }

// database models the state that the list caches.
type database struct {
	*fixture
	settings   queues.QueueSettings
	partitions map[string]*partition
}

func (d *database) names() []string {
	names := make([]string, 0, len(d.partitions))
	for name := range d.partitions {
		names = append(names, name)
	}
	sort.Strings(names)
	return names
}

func (d *database) write(name string, n int) {
	l := d.partitions[name]
	if l == nil {
		l = &partition{committed: -1}
		d.partitions[name] = l
	}
	for range n {
		l.written = append(l.written, d.now())
	}
}

func (d *database) seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// visible returns the last offset that a pop may see.
func (d *database) visible(l *partition, skipWindow bool) int64 {
	if w := d.seconds(d.settings.WindowBuffer); w > 0 && !skipWindow && l.last() >= 0 && l.written[l.last()].After(d.now().Add(-w)) {
		return -1
	}
	end := l.last()
	for end >= 0 && l.written[end].After(d.now().Add(-d.seconds(d.settings.DelayedProcessing))) {
		end--
	}
	return end
}

// claim models log_pop_list_v4.
func (d *database) claim(c *Checkout, budget, width int, autoAck bool, locked func() bool) (results []Result) {
	for _, name := range c.Partitions() {
		if budget == 0 || width == 0 {
			break
		}
		v := Result{Partition: name, PartitionID: idOf(name), Kind: Nothing}
		l := d.partitions[name]
		switch {
		case l == nil:
		case l.leased && !l.until.Before(d.now()):
			v.Kind, v.Until = Leased, l.until
		case l.pending() && locked():
			v.Kind, v.Until = Locked, d.now().Add(250*time.Millisecond)
		default:
			end := min(d.visible(l, c.SkipWindow()), l.committed+int64(budget))
			switch {
			case end > l.committed:
				budget -= int(end - l.committed)
				width--
				v.BatchEnd, v.LastOffset, v.Count = end, l.last(), int(end-l.committed)
				if v.Kind = TookAutoAck; autoAck {
					l.committed, l.leased = end, false
				} else {
					v.Kind, v.Until = Took, d.now().Add(3*time.Second)
					l.leased, l.until, l.batchEnd = true, v.Until, end
				}
			case l.pending():
				v.Kind, v.Until = Leased, d.now().Add(250*time.Millisecond)
			}
		}
		results = append(results, v)
	}
	return results
}

// offer makes the fake store list the partitions with pending messages.
func (d *database) offer() {
	var names []string
	for _, name := range d.names() {
		if d.partitions[name].pending() {
			names = append(names, name)
		}
	}
	d.store.list(names...)
}

// claimed is a checkout that has been claimed but not yet returned.
type claimed struct {
	*Checkout
	results []Result
}

// machine applies random operations to the model and the list.
type machine struct {
	*database
	checkouts []claimed
}

func (m *machine) step(t *rapid.T) {
	name := fmt.Sprintf("p-%d", rapid.IntRange(0, 11).Draw(t, "partition"))
	hinted := rapid.IntRange(0, 3).Draw(t, "lost") > 0
	switch rapid.IntRange(0, 13).Draw(t, "step") {
	case 0, 1, 2:
		n := rapid.IntRange(1, 4).Draw(t, "messages")
		m.write(name, n)
		if hinted {
			m.Mark(tenant, "q", name, n)
		}
	case 3, 4:
		m.pop(t)
	case 5, 6:
		m.checkIn(t)
	case 7:
		m.ack(t, name, hinted)
	case 8:
		m.pass(time.Duration(rapid.IntRange(1, 2500).Draw(t, "ms")) * time.Millisecond)
	case 9:
		m.offer()
		require.NoError(t, m.Reseed(m.t.Context(), tenant, "q", "g"))
	case 10:
		if l := m.partitions[name]; l != nil && l.committed >= 0 { // a seek back
			l.committed, l.leased = rapid.Int64Range(-1, l.committed).Draw(t, "to"), false
			if hinted {
				m.MarkGroup(tenant, "q", name, "g")
			}
		}
	case 11:
		m.sweep()
	case 12:
		m.peerClaim(t, name)
	case 13: // a forged or very late hint
		m.Promote(idOf(name), "g", TagOf("earlier"))
	}
	m.check()
}

func (m *machine) pop(t *rapid.T) {
	c, state := m.Checkout(tenant, "q", "g", rapid.IntRange(1, 6).Draw(t, "k"), rapid.IntRange(1, 10).Draw(t, "batch"), nil)
	if state != Served {
		return
	}
	m.checkouts = append(m.checkouts, claimed{c, m.claim(c, rapid.IntRange(1, 6).Draw(t, "budget"), rapid.IntRange(1, 3).Draw(t, "width"),
		rapid.Bool().Draw(t, "autoAck"), func() bool { return rapid.IntRange(0, 4).Draw(t, "locked") == 0 })})
}

// peerClaim models a claim by another broker.
func (m *machine) peerClaim(t *rapid.T, name string) {
	l := m.partitions[name]
	if l == nil || !l.pending() || l.leased && !l.until.Before(m.now()) {
		return
	}
	from := l.committed
	end := rapid.Int64Range(from+1, l.last()).Draw(t, "end")
	lease := rapid.Bool().Draw(t, "lease")
	if l.leased = lease; lease {
		l.until, l.batchEnd = m.now().Add(3*time.Second), end
	} else {
		l.committed = end
	}
}

func (m *machine) checkIn(t *rapid.T) {
	if len(m.checkouts) == 0 {
		return
	}
	i := rapid.IntRange(0, len(m.checkouts)-1).Draw(t, "checkout")
	c := m.checkouts[i]
	m.checkouts = append(m.checkouts[:i], m.checkouts[i+1:]...)
	switch rapid.IntRange(0, 9).Draw(t, "how") {
	case 0:
		c.Abandon()
	default:
		c.Return(c.results)
		c.Abandon()
	}
}

// ack ends a lease, and either commits the whole batch or fails it.
func (m *machine) ack(t *rapid.T, name string, hinted bool) {
	l := m.partitions[name]
	if l == nil || !l.leased {
		return
	}
	l.leased = false
	if rapid.Bool().Draw(t, "failed") {
		if hinted {
			m.MarkGroup(tenant, "q", name, "g")
			m.Promote(idOf(name), "g", CurrentLease)
		}
		return
	}
	l.committed = max(l.committed, l.batchEnd)
	if hinted {
		m.Promote(idOf(name), "g", CurrentLease)
	}
}

func TestAllPartitionsAreServedAfterARescan(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]queues.QueueSettings{"plain": plain, "windowed": windowed, "delayed": delayed, "both": both} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(rt *rapid.T) {
				b := setup(t, config.Hotlist{WindowBatch: 5})
				b.store.settings["q"] = settings
				b.store.fairness.Separator = rapid.SampledFrom([]string{"", "1", "p"}).Draw(rt, "separator")
				b.reseed()
				m := &machine{database: &database{fixture: b, settings: settings, partitions: map[string]*partition{}}}
				for range rapid.IntRange(1, longtest.Pick(60, 120)).Draw(rt, "steps") {
					m.step(rt)
				}
				m.finish(rt)
			})
		})
	}
}

// finish abandons all checkouts, lets all leases expire, rescans once, and checks that pops can drain all
// partitions using only the list.
func (m *machine) finish(t *rapid.T) {
	for _, c := range m.checkouts {
		c.Abandon()
	}
	m.pass(2 * time.Minute)
	m.offer()
	require.NoError(t, m.Reseed(m.t.Context(), tenant, "q", "g"))
	m.check()
	for _, name := range m.names() {
		if m.partitions[name].pending() {
			require.Contains(t, []state{ready, wheel}, m.stateOf(name), "%s is pending", name)
		}
	}
	m.store.list()
	for round := 0; ; round++ {
		left := 0
		for _, l := range m.partitions {
			if l.pending() {
				left++
			}
		}
		if left == 0 {
			break
		}
		require.Less(t, round, 400, "%d partitions are never served", left)
		m.pass(500 * time.Millisecond)
		if c, state := m.Checkout(tenant, "q", "g", 4, 100, nil); state == Served {
			c.Return(m.claim(c, 100, 2, true, func() bool { return false }))
		}
	}
	m.check()
}
