package retention

import "testing"

// Cycles returns a function that runs the next cycle as Run would, without waiting for it.
func (r *Retention) Cycles(t *testing.T) func() (Report, error) {
	t.Helper()
	l := r.newLeader()
	t.Cleanup(func() { l.close(t.Context()) })
	return func() (Report, error) { return l.cycle(t.Context()) }
}
