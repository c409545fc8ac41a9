package queenctl_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLimitsAreSetShownAndDeleted(t *testing.T) {
	o := withOrders(t)
	o.sh("limits set orders --cg crm --rate 5", 1, `"crm"`, "--allow-new")
	o.sh("limits set orders --cg crm --allow-new", 1, "--partition-rate")
	o.sh("limits set orders --cg crm --allow-new --rate 0 --partition-rate 1", 1, "above 0")
	o.sh("limits set orders --cg crm --allow-new --rate 1 --partition-burst 1", 1, "partitionRatePerSecond")
	o.sh("limits set orders --cg crm --allow-new --rate 2.5 --partition-rate 0.1", 0)
	require.Contains(t, o.sh("limits get orders --cg crm -o table", 0).stdout, "2.5 per second (burst 2) and a limit of 0.1 per second in each partition (burst 1)")
	require.Contains(t, o.sh("cg list --queue orders -o json", 0).stdout, "partitionRatePerSecond")
	require.Contains(t, o.sh("limits delete orders --cg crm -o table", 0).stdout, "no limits")
}

func TestLimitsAreAppliedAndExported(t *testing.T) {
	t.Parallel()
	c, other := newTenant(t), newTenant(t)
	limits := func(c *ctl) map[string]any {
		return c.Get(t, "/api/v1/consumer-groups/crm/queues/calls/limits").Object(t)
	}
	const group = "kind: ConsumerGroup, name: crm, queue: calls"
	const file = "[{name: calls}, {" + group + ", limits: {ratePerSecond: 2.5, partition_rate_per_second: 1, partitionBurst: 4}}]"
	require.Equal(t, "created changed", c.applied(t, file))
	require.Equal(t, "unchanged unchanged", c.applied(t, file))
	require.Equal(t, "created changed", other.applied(t, c.ok(t, "queue", "export").stdout))
	require.Equal(t, limits(c), limits(other))
	require.NotContains(t, c.ok(t, "queue", "export").stdout, " burst:", "a default follows its rate")

	c.PushTogether(t, "calls", "p", 2)
	require.Equal(t, "created", c.applied(t, "{"+group+", start-at: end}"), "a limit alone is no position")
	require.Subset(t, limits(c), map[string]any{"burst": 2.0, "partitionBurst": 4.0})
	require.Equal(t, "changed", c.applied(t, "{"+group+", limits: {}}"))
	require.Nil(t, limits(c)["burst"])

	for mistake, text := range map[string]string{
		"limits: {burst: 2}": "needs ratePerSecond", "limits: {ratePerSecond: 0}": "from 0.00001157", "ratePerSecond: 1": `below "limits"`,
	} {
		require.Contains(t, c.run(t, "{"+group+", "+mistake+"}", "apply", "-f", "-").exits(t, 1).stderr, text)
	}
}

func TestWeightsAreConfiguredExportedAndApplied(t *testing.T) {
	t.Parallel()
	c, other := newTenant(t), newTenant(t)
	c.ok(t, "queue", "configure", "jobs", "--fairness-separator", "/", "--fairness-weights", "vip=10, 7=2")
	require.Subset(t, c.optionsOf(t, "jobs"), map[string]any{"fairnessSeparator": "/", "fairnessWeights": map[string]any{"vip": 10.0, "7": 2.0}})
	require.Equal(t, "unchanged", c.applied(t, "{name: jobs, config: {leaseTime: 300, fairnessSeparator: /, fairnessWeights: {7: 2, vip: 10}}}"))
	require.Equal(t, "created", other.applied(t, c.ok(t, "queue", "export").stdout))
	require.Equal(t, c.optionsOf(t, "jobs"), other.optionsOf(t, "jobs"))
	require.Equal(t, "changed", c.applied(t, "{name: jobs, config: {fairnessSeparator: /, fairnessWeights: {vip: 10}}}"))
	require.Contains(t, c.run(t, "{name: jobs, config: {fairnessWeights: {vip: 0}}}", "apply", "-f", "-").exits(t, 1).stderr, "from 1 to 1000")
	require.Contains(t, c.run(t, "", "queue", "configure", "jobs", "--fairness-weights", "vip").exits(t, 1).stderr, "vip=10")

	c.ok(t, "defaults", "set", "--fairness-separator", ":", "--fairness-weights", `{"a=b":3}`)
	c.ok(t, "defaults", "apply", "--yes")
	require.Subset(t, c.optionsOf(t, "jobs"), map[string]any{"fairnessWeights": map[string]any{"a=b": 3.0}})
}
