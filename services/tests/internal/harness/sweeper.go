package harness

import (
	"fmt"
	"testing"
)

// Sweeper is one running sweeper.
type Sweeper struct{ *worker }

// StartSweeper runs a sweeper on a database until the test ends, and waits until it is ready. env
// entries are NAME=value. Unlike the sweepers of a Setup, it joins no mesh.
func StartSweeper(t testing.TB, db *Database, env ...string) *Sweeper {
	t.Helper()
	s := newSweeper(t, db, env)
	s.start(t)
	return s
}

// LaunchSweeper is StartSweeper without the wait for readiness.
func LaunchSweeper(t testing.TB, db *Database, env ...string) *Sweeper {
	t.Helper()
	s := newSweeper(t, db, env)
	s.startNoWait(t)
	return s
}

// Sweep runs the sweeper binary with the given arguments until it exits.
func Sweep(t testing.TB, db *Database, env []string, args ...string) Ended {
	t.Helper()
	s := newSweeper(t, db, env)
	return execute(t, s.path, s.env, args...)
}

func newSweeper(t testing.TB, db *Database, env []string) *Sweeper {
	t.Helper()
	return &Sweeper{newWorker(t, "sweeper", current.sweeper, db, env...)}
}

// AwaitPeers waits until the sweeper sees the given numbers of brokers and sweepers in its mesh.
func (s *Sweeper) AwaitPeers(t testing.TB, brokers, sweepers int) {
	t.Helper()
	for role, want := range map[string]int{"broker": brokers, "sweeper": sweepers} {
		series := fmt.Sprintf("queen_mesh_members{role=%q}", role)
		Eventually(t, bootTimeout, series, func() bool { return s.Metric(t, series) == float64(want) })
	}
}
