package compat_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// lateMetrics appear only after a service's periodic work has seen the traffic. The
// release's metrics count as complete once it shows them.
var lateMetrics = map[string][]string{
	"broker":     {"queen_queue_push_messages_per_minute", "queen_dlq_depth_by_queue"},
	"maintainer": {"queen_consumer_group_lag_messages", "queen_postgres_table_live_rows", "queen_stats_age_seconds"},
	"sweeper":    {"queen_timers_fire_lag_seconds", "queen_kv_usage_tenants"},
}

// startUsed runs a stack on a new database and sends it one request of each main kind.
func (v version) startUsed(t *testing.T) *stack {
	t.Helper()
	db, mesh := harness.NewDatabaseFor(t, true), harness.Mesh(t, 2)
	s := &stack{broker: v.StartBroker(t, db, slices.Concat(settings, mesh[0])...)}
	fill(t, s.broker)
	// Workers poll the database at startup and then only at long intervals, so start them after the
	// data exists.
	s.startWorkers(t, v, mesh[1])
	exchange(t, s.broker, s.broker, "used")
	return s
}

func (s *stack) scrape(t *testing.T, service string) metricFamilies {
	t.Helper()
	clients := map[string]*harness.Client{"broker": s.broker.Client, "maintainer": s.maintainer.Client, "sweeper": s.sweeper.Client}
	return harness.Families(t, clients[service])
}

// The test runs each version alone under the same traffic, and compares their routes, variables and
// metrics.
func TestRoutesVariablesAndMetricsAreKept(t *testing.T) {
	t.Parallel()
	eachRelease(t, 5, func(t *testing.T, released version) {
		before, after := released.startUsed(t), current.startUsed(t)

		t.Run("OpenAPI", func(t *testing.T) {
			t.Parallel()
			breaks := memberBreaks(servedRoutes(t, before.broker), servedRoutes(t, after.broker))
			requireCompatible(t, missing(breaks, corrections[released.generation]))
			require.Empty(t, missing(corrections[released.generation], breaks), "these corrections no longer apply")
		})
		for _, service := range services {
			oldSource, newSource := released.source(t, service), current.source(t, service)

			t.Run("variables of the "+service, func(t *testing.T) {
				t.Parallel()
				was := readVariables(before.logs()[service], oldSource)
				require.Subset(t, was.logged, []string{"PG_DATABASE", "PG_DB"}, "settings and aliases are found")
				requireCompatible(t, variableBreaks(was, readVariables(after.logs()[service], newSource)))
			})
			// Not parallel: the per-minute metrics would expire while it waits for other tests.
			t.Run("metrics of the "+service, func(t *testing.T) {
				was, is := newMetrics(oldSource), newMetrics(newSource)
				require.NotEmpty(t, was.declared)
				harness.Eventually(t, timeout, "the release shows its late metrics", func() bool {
					was.add(before.scrape(t, service))
					return len(missing(lateMetrics[service], slices.Collect(maps.Keys(was.scraped)))) == 0
				})
				for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(pollInterval) {
					if is.add(after.scrape(t, service)); len(metricBreaks(was, is)) == 0 {
						break
					}
				}
				requireCompatible(t, metricBreaks(was, is))
			})
		}
	})
}
