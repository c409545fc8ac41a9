package retention

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/config"
)

// Passes returns a function that runs the next pass as Run would, without waiting for it.
func (r *Retention) Passes(t testing.TB) func() (Report, error) {
	t.Helper()
	l := r.newLeader()
	t.Cleanup(func() { l.close(t.Context()) })
	return func() (Report, error) { return l.pass(t.Context()) }
}

// OrDefaults replaces each zero number of c by the default of its variable.
func OrDefaults(t testing.TB, c Config) Config {
	t.Helper()
	var d Config
	require.NoError(t, config.Load(&d))
	c.Interval, c.BatchSize = cmp.Or(c.Interval, d.Interval), cmp.Or(c.BatchSize, d.BatchSize)
	c.CleanupDays, c.MetricsDays = cmp.Or(c.CleanupDays, d.CleanupDays), cmp.Or(c.MetricsDays, d.MetricsDays)
	return c
}

// Conn returns the connection of the session.
func (m *Session) Conn() *pgx.Conn { return m.conn }

// TimedOut exports timedOut.
var TimedOut = timedOut
