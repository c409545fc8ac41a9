package signal_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/signal"
)

var errRepair = errors.New("database unavailable")

var (
	tenant    = uuid.UUID{15: 1}
	partition = uuid.UUID{15: 2}
	due       = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
)

// calls records the calls to the fakes, in order.
type calls struct{ list []string }

func (c *calls) note(format string, args ...any) {
	c.list = append(c.list, fmt.Sprintf(format, args...))
}

func (c *calls) take() []string {
	list := c.list
	c.list = nil
	return list
}

type (
	hotList struct{ *calls }
	waker   struct{ *calls }
	peers   struct{ *calls }
	cache   struct{ *calls }

	switches struct{ *calls }
)

func (h hotList) Mark(_ uuid.UUID, q, p string, n int, _ ...string) {
	h.note("hot mark %s/%s %d", q, p, n)
}
func (h hotList) MarkGroup(_ uuid.UUID, q, p, g string) { h.note("hot mark %s/%s of %s", q, p, g) }
func (h hotList) DropGroup(_ uuid.UUID, q, g string)    { h.note("hot drop %s of %s", g, q) }
func (h hotList) Repair(_ context.Context, _ uuid.UUID, q, g string) error {
	h.note("hot repair %s of %s", g, q)
	return errRepair
}
func (h hotList) Refund(uuid.UUID, string, int64) {}

func (h hotList) Promote(id uuid.UUID, g string, _ hotlist.LeaseTag) {
	h.note("hot promote %d of %s", id[15], g)
}
func (h hotList) Changed(_ uuid.UUID, q string)        { h.note("hot changed %s", q) }
func (h hotList) DropQueue(_ uuid.UUID, q string)      { h.note("hot drop %s", q) }
func (w waker) Wake(_ uuid.UUID, q, p string)          { w.note("wake %s/%s", q, p) }
func (w waker) FreePinned(_ uuid.UUID, q, p, g string) { w.note("free %s/%s/%s", q, p, g) }
func (w waker) Unblock(_ uuid.UUID, q, p, _ string)    { w.note("unblock %s/%s", q, p) }
func (h hotList) Hold(_ uuid.UUID, q, p, g string, d time.Duration) {
	h.note("hot hold %s/%s of %s %s", q, p, g, d)
}
func (p peers) Held(h signal.Hold) {
	p.note("peers held %s/%s of %s %s", h.Queue, h.Partition, h.Group, h.Wait)
}
func (p peers) Pushed(_ uuid.UUID, q, l string, n int)     { p.note("peers pushed %s/%s %d", q, l, n) }
func (p peers) CursorMoved(_ uuid.UUID, q, l, g string)    { p.note("peers moved %s/%s of %s", q, l, g) }
func (p peers) QueueChanged(_ uuid.UUID, q string, d bool) { p.note("peers changed %s %t", q, d) }
func (c cache) QueueChanged(_ uuid.UUID, q string, d bool) { c.note("cache changed %s %t", q, d) }
func (p peers) Forwarded(to string, _ uuid.UUID, q, l string, n int) {
	p.note("peers but %s pushed %s/%s %d", to, q, l, n)
}
func (p peers) GroupDeleted(t uuid.UUID, q, g string) { p.CursorMoved(t, q, "", g) }
func (p peers) TimerDue(at time.Time)                 { p.note("peers timer %s", at.UTC().Format(time.RFC3339)) }
func (p peers) FlagsChanged()                         { p.note("peers flags") }
func (s switches) Kick()                              { s.note("switches") }
func (p peers) Released(r signal.Release) {
	p.note("peers released %d %s/%s of %s %t", r.PartitionID[15], r.Queue, r.Partition, r.Group, r.Full)
}

type announcement struct {
	name string
	run  func(a *signal.Announcer)
	want []string
}

func check(t *testing.T, build func(c *calls) *signal.Announcer, cases []announcement) {
	t.Helper()
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := &calls{}
			tc.run(build(c))
			require.Equal(t, tc.want, c.take())
		})
	}
}

func full(c *calls) *signal.Announcer {
	return &signal.Announcer{
		Local: signal.Local{HotList: hotList{c}, Waker: waker{c}, Caches: []signal.QueueCache{cache{c}}, Switches: []signal.Switches{switches{c}}},
		Peers: peers{c},
	}
}

func TestAnnouncementsReachAllReceivers(t *testing.T) {
	t.Parallel()
	check(t, full, []announcement{
		{
			"a push marks its partition", func(a *signal.Announcer) { a.Pushed(tenant, "q", "p", 3) },
			[]string{"hot mark q/p 3", "peers pushed q/p 3"},
		},
		{
			"other writes mark at once", func(a *signal.Announcer) { a.Wake(tenant, "q", "p") },
			[]string{"hot mark q/p 1", "peers pushed q/p 1"},
		},
		{
			"the partition may be unknown", func(a *signal.Announcer) { a.Wake(tenant, "q", "") },
			[]string{"hot mark q/ 1", "peers pushed q/ 1"},
		},
		{
			"without a queue only discovery is woken", func(a *signal.Announcer) { a.Wake(tenant, "", "p") },
			[]string{"wake /p"},
		},
		{
			"a full release promotes", func(a *signal.Announcer) { a.Released(tenant, partition, "g", "lease", "q", "p", true) },
			[]string{"hot promote 2 of g", "free q/p/g", "peers released 2 q/p of g true"},
		},
		{
			"a partial release marks the partition first", func(a *signal.Announcer) { a.Released(tenant, partition, "g", "lease", "q", "p", false) },
			[]string{"hot mark q/p of g", "hot promote 2 of g", "free q/p/g", "peers released 2 q/p of g false"},
		},
		{
			"a full release needs no name", func(a *signal.Announcer) { a.Released(tenant, partition, "g", "lease", "", "", true) },
			[]string{"hot promote 2 of g", "peers released 2 / of g true"},
		},
		{
			"a partial release without a name is not promoted", func(a *signal.Announcer) { a.Released(tenant, partition, "g", "lease", "", "", false) },
			[]string{"peers released 2 / of g false"},
		},
		{
			"a cursor concerns one group", func(a *signal.Announcer) { a.CursorMoved(tenant, "q", "p", "g") },
			[]string{"hot mark q/p of g", "hot mark q/p\x1f of g", "unblock q/p", "peers moved q/p of g"},
		},
		{
			"all cursors concern one group", func(a *signal.Announcer) { _ = a.CursorsMoved(context.Background(), tenant, "q", "g") },
			[]string{"peers moved q/ of g", "hot repair g of q", "unblock q/"},
		},
		{
			"a deleted group is forgotten", func(a *signal.Announcer) { a.GroupDeleted(tenant, "q", "g") },
			[]string{"hot drop g of q", "wake q/", "peers moved q/ of g"},
		},
		{
			"caches are cleared before pops are woken", func(a *signal.Announcer) { a.QueueChanged(tenant, "q", false) },
			[]string{"cache changed q false", "hot changed q", "wake q/", "peers changed q false"},
		},
		{
			"timers go to the sweepers", func(a *signal.Announcer) { a.TimerDue(due, time.Hour) },
			[]string{"peers timer 2026-11-30T12:00:00Z"},
		},
		{
			"switches are reloaded locally and by peers", func(a *signal.Announcer) { a.FlagsChanged() },
			[]string{"switches", "peers flags"},
		},
		{
			"a deleted queue is forgotten", func(a *signal.Announcer) { a.QueueChanged(tenant, "q", true) },
			[]string{"cache changed q true", "hot drop q", "wake q/", "peers changed q true"},
		},
	})
}

func TestCursorsMovedReturnsTheRepairError(t *testing.T) {
	t.Parallel()
	require.ErrorIs(t, full(&calls{}).CursorsMoved(t.Context(), tenant, "q", "g"), errRepair)
}

func TestReleasedPartitionsGetTheirNames(t *testing.T) {
	t.Parallel()
	memo := queues.NewPartitions(8)
	memo.Put(partition, queues.Partition{Tenant: tenant, Queue: "q", Partition: "p"})
	c := &calls{}
	a := full(c)
	a.Partitions = memo
	a.Released(tenant, partition, "g", "lease", "", "", false)
	require.Equal(t, []string{"hot mark q/p of g", "hot promote 2 of g", "free q/p/g", "peers released 2 q/p of g false"}, c.take())
	a.Released(uuid.UUID{9}, partition, "g", "lease", "", "", false)
	require.Equal(t, []string{"peers released 2 / of g false"}, c.take(), "another tenant's id is not resolved")
}
