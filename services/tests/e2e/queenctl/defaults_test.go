package queenctl_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func (c *ctl) optionsOf(t *testing.T, queue string) any {
	t.Helper()
	return c.Get(t, "/api/v1/resources/queues/"+queue).Object(t)["options"]
}

func TestDefaultsAreSetShownAndDeleted(t *testing.T) {
	t.Parallel()
	o := orders{ownBroker(t, harness.BuiltInDefaults), t}
	o.prints("defaults get -o table", "source: none")
	o.sh("defaults set", 1, "--recommended")
	o.sh("defaults apply --yes", 1, "no defaults")
	o.sh("defaults set --recommended --retry-limit 7", 0)
	o.sh("defaults set --lease-time 2m --reset max-deliveries,retry-backoff", 0)
	o.prints("defaults get -o table", "source: tenant completedRetentionSeconds: 604800 leaseTime: 120 retentionEnabled: true retryLimit: 7")
	o.PushTogether(t, "later", "p", 1)
	require.Subset(t, o.optionsOf(t, "later"), map[string]any{"leaseTime": 120.0, "retryLimit": 7.0, "retryDelay": 2000.0})

	o.prints("defaults set --retry-delay 1s -o jsonpath=.effective.retryDelay", "1000")
	o.prints("defaults set --reset retry-delay -o jsonpath=.effective.retryDelay", "2000")
	o.sh("defaults delete", 1, "--yes")
	o.prints("defaults delete --yes -o jsonpath=.source", "none")
}

func TestDefaultsAreAppliedToExistingQueues(t *testing.T) {
	o := withOrders(t)
	o.sh("queue configure mail --lease-time 7 --retry-limit 1 --task own", 0)
	o.sh("defaults set --recommended --retry-limit 10 --task other", 0)
	before := o.optionsOf(t, "orders")
	for line, code := range map[string]int{"defaults apply --dry-run -o table": 0, "defaults apply -o table": 1} {
		plan := o.sh(line, code).stdout
		require.Contains(t, plan, "  ~ retryLimit: 1 -> 10\n")
		require.Contains(t, plan, `! this would delete, of the 6 messages in queue "orders", the completed ones older than 7d`)
		require.Equal(t, 1, strings.Count(plan, "!"))
	}
	o.sh("defaults apply orders typo --yes", 1, `"typo"`)
	o.prints("defaults apply mail --yes -o jsonpath=.documents[*].result", "changed")
	require.Equal(t, before, o.optionsOf(t, "orders"))
	require.Subset(t, o.optionsOf(t, "mail"), map[string]any{"leaseTime": 7.0, "task": "own", "retryLimit": 10.0})
	o.prints("defaults apply --yes -o jsonpath=.documents[*].result", "unchanged changed")
	o.prints("defaults apply -o table", "Queue mail unchanged Queue orders unchanged")

	o.sh("queue configure longer --completed-retention 30d", 0)
	o.sh("queue configure dormant --retention 60 --retention-enabled=false", 0)
	o.sh("defaults apply longer dormant --yes", 0)
	require.Subset(t, o.optionsOf(t, "longer"), map[string]any{"completedRetentionSeconds": 30 * 86400.0, "maxDeliveries": 5.0})
	require.Subset(t, o.optionsOf(t, "dormant"), map[string]any{"retentionEnabled": true, "retentionSeconds": 0.0})
}

func TestApplyAndExportUnderDefaults(t *testing.T) {
	t.Parallel()
	c, plain := newTenant(t), newTenant(t)
	const file = `
- {name: bare}
- {name: own, config: {retryLimit: 3, retryDelay: null, maxSize: 9, retentionEnabled: false}}
- {kind: QueueDefaults, config: {namespace: shop, retryLimit: 8, retryDelay: 1000, maxSize: 5, maxSizeActive: false, retentionEnabled: true, retentionSeconds: 9999}}`
	require.Equal(t, "created created created", c.applied(t, file))
	require.Equal(t, "unchanged unchanged unchanged", c.applied(t, file))
	require.Equal(t, "unchanged", c.applied(t, "name: bare"))
	require.Subset(t, c.optionsOf(t, "bare"), map[string]any{"retryLimit": 8.0, "retryDelay": 1000.0, "maxSize": 0.0, "namespace": "shop"})

	require.Equal(t, "created", plain.applied(t, "name: plain"))
	for from, to := range map[*ctl]*ctl{c: plain, plain: c} {
		for _, name := range map[*ctl][]string{c: {"bare", "own"}, plain: {"plain"}}[from] {
			exported := from.ok(t, "queue", "export", name).stdout
			require.Equal(t, "created", to.applied(t, exported))
			require.Equal(t, from.optionsOf(t, name), to.optionsOf(t, name))
			require.Equal(t, "unchanged", from.applied(t, exported))
		}
	}
	require.Equal(t, "changed changed", c.applied(t, "[{name: bare}, {kind: QueueDefaults}]"))
}

func TestTheManualsExampleCanBeAppliedAgain(t *testing.T) {
	t.Parallel()
	o := orders{newTenant(t), t}
	example, err := os.ReadFile("../../../queenctl/examples/shop.yaml")
	require.NoError(t, err)
	manual, err := os.ReadFile("../../../../docs/monitoring.md")
	require.NoError(t, err)
	require.Contains(t, string(manual), string(example))

	o.file(t, "shop.yaml", string(example))
	o.prints("apply -f shop.yaml -o jsonpath=.documents[*].result", "created created created")
	o.PushTogether(t, "orders", "a", 2)
	o.settle("billing", "a", "completed", 2)
	o.sh("defaults set --recommended", 0)
	o.prints("apply -f shop.yaml -o jsonpath=.documents[*].result", "unchanged unchanged unchanged")
	o.prints("queue depth orders --cg billing -o jsonpath=.pending", "0")
}

func TestStartAtAppliesOnlyToANewGroup(t *testing.T) {
	o := withOrders(t)
	o.sh("pause orders --cg paused --allow-new", 0)
	o.file(t, "start.yaml", `
- {name: empty}
- {kind: ConsumerGroup, name: g, queue: empty, start-at: end}
- {kind: ConsumerGroup, name: g, queue: orders, start-at: end}
- {kind: ConsumerGroup, name: paused, queue: orders, start-at: end}`)
	o.prints("apply -f start.yaml -o jsonpath=.documents[*].result", "created created created created")
	o.PushTogether(t, "empty", "a", 2)
	o.PushTogether(t, "orders", "a", 1)
	o.prints("apply -f start.yaml -o jsonpath=.documents[*].result", "unchanged unchanged unchanged unchanged")
	o.pending("1")
	require.Len(t, o.Pop(t, "empty", "consumerGroup=g&subscriptionMode=new&wait=true").Payloads(), 2)

	o.file(t, "seek.yaml", "{kind: ConsumerGroup, name: g, queue: orders, seek-to: beginning}")
	o.sh("apply -f seek.yaml", 0, "moves the existing group", "6 messages delivered again", "start-at")
}
