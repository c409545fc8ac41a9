package procedures_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestAWindowRunsFromTheOldestUnconsumedMessage(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	const window, noCursor = 3600, -2
	steady := []laid{{0, 2, 3 * hour, nil}, {2, 2, 90 * time.Minute, nil}, {4, 2, 30 * time.Minute, nil}, {6, 2, 0, nil}}
	for name, c := range map[string]struct {
		segs      []laid
		committed int64
		delay     int
		want      []span
		due       time.Duration
	}{
		"later writes go out with it":    {steady, -1, 0, []span{{"p", 0, 7}}, 0},
		"also at first contact":          {steady, noCursor, 0, []span{{"p", 0, 7}}, 0},
		"from the middle of a segment":   {steady, 2, 0, []span{{"p", 3, 7}}, 0},
		"behind what retention removed":  {steady[1:], -1, 0, []span{{"p", 2, 7}}, 0},
		"consumed messages do not count": {steady, 3, 0, nil, 30 * time.Minute},
		"held at first contact":          {steady[2:], noCursor, 0, nil, 30 * time.Minute},
		"a delay hides the younger ones": {steady, -1, 600, []span{{"p", 0, 5}}, 0},
		"a shorter delay":                {steady, 3, 600, nil, 30 * time.Minute},
		"a longer delay":                 {steady, 1, 7200, nil, 30 * time.Minute},
	} {
		pid := b.lay(name, "p", c.segs...)
		b.option(name, "namespace", name)
		b.option(name, "window_buffer", window)
		b.option(name, "delayed_processing", c.delay)
		pops := b.searches(name, name, "p")
		pops["list"] = func(p store.Pop) store.PopResult {
			r := b.list(name, []string{"p"}, p)
			r.Miss = store.PopMiss{Contended: r.States[0].Locked, Due: r.States[0].Delayed}
			return r
		}
		for route, pop := range pops {
			if c.committed != noCursor {
				b.start(pid, route, c.committed)
			}
			r := pop(popArgs(route, 100))
			require.Equal(t, c.want, spans(r.Claimed), "%s, by %s", name, route)
			require.False(t, r.Miss.Contended, "%s, by %s", name, route)
			require.InDelta(t, c.due.Minutes(), r.Miss.Due.Minutes(), 5, "%s, by %s", name, route)
		}
	}
}

func TestTheCallerOfAListPopMayEndAWindowEarly(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p", laid{0, 2, 0, nil})
	b.option("q", "window_buffer", 3600)
	require.Empty(t, b.wildcard("q", popArgs("g", 5)))
	early, err := b.store.PopList(t.Context(), "q", []string{"p"}, true, popArgs("g", 5))
	require.NoError(t, err)
	require.Equal(t, []span{{"p", 0, 1}}, spans(early.Claimed))
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_pop_v1('q', 'p', 'raw', 5, 0, 'w', FALSE, 'all', '', TRUE)`))
}

func TestAWindowDoesNotPostponeASubscription(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p", laid{0, 1, 0, nil})
	b.option("q", "window_buffer", 3600)
	p := popArgs("g", 5)
	p.SubMode = "new"
	require.Empty(t, b.specific("q", "p", p))
	b.lay("q", "p", laid{1, 1, 0, nil})
	b.Exec(`UPDATE queen.log_segments SET created_at = created_at - interval '2 hours'`)
	require.Equal(t, []span{{"p", 1, 1}}, b.specific("q", "p", p))
}

func TestPartitionsInTheirWindowsDoNotHideOneThatIsDue(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.spread(1, 1000)
	b.lay("q1", "due", laid{0, 1, 2 * hour, nil})
	b.option("q1", "window_buffer", 3600)
	p := popArgs("g", 1)
	p.MaxPartitions = 1
	require.Equal(t, []span{{"due", 0, 0}}, b.discover("ns", "", p))
}
