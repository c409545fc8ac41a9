package queenctl_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNamesAndFlagsOfTheOriginal(t *testing.T) {
	o := withOrders(t)
	o.sh("queue configure mail --priority 0", 0, "priority", "no effect")
	o.sh("queue configure mail --priority 5 --namespace shop --task send", 0, "priority", "no effect")
	o.prints("queues describe mail -o jsonpath=.priority", "5")
	o.sh("queue configure orders --namespace shop", 0)
	o.PushTogether(t, "audit", "p", 1)
	o.column("queues list --offset 1 --limit 1", "name", "mail")
	o.column("queues list --namespace shop --offset 1", "name", "orders")
	o.prints("queue describe orders -o jsonpath=.partitions[*].name", "a b")
	require.Contains(t, o.tableWords(t, "queue", "describe", "orders"), "partitions: a, b ")

	o.sh("pop orders --group g --auto-ack", 0)
	o.sh("pause orders --group g", 0)
	require.JSONEq(t, `{"queues":2,"partitions":2,"namespaces":1,"tasks":1,
		"messages":{"total":6,"pending":5,"processing":0,"completed":1,"deadLetter":0}}`, o.sh("status --namespace shop", 0).stdout)
	o.prints("status --namespace shop --task send -o jsonpath=.queues", "1")
	o.sh("status --task typo", 0, "no queue has")
	for _, line := range []string{"partitions list orders", "namespaces list", "tasks list", "msgs list", "consumer-group list", "consumer-groups list"} {
		o.sh(line, 0)
	}
	admin := shared(t)
	require.Equal(t, "Pops paused: false", admin.tableWords(t, "maint", "--pop", "get"))
}

func TestPingGivesUpAtItsTimeout(t *testing.T) {
	t.Parallel()
	c := shared(t)
	silent := c.proxy(t, "/health", func(_ http.ResponseWriter, r *http.Request, _ http.Handler) { <-r.Context().Done() })
	c.run(t, "", "ping", "--timeout=50ms", "--server", silent).exits(t, 2, "within 50ms")
	c.ok(t, "ping", "--timeout=1m")
}

func TestDrainDeletesOnlyTheRowsOfItsWindow(t *testing.T) {
	o := withOrders(t)
	o.settle("g", "a", "dlq", 3)
	o.settle("h", "a", "dlq", 3)
	o.prints("dlq drain --queue orders --limit 4 --dry-run -o jsonpath=.deleted", "4")
	o.prints("dlq drain --queue orders --group g --limit 1 --offset 1 --yes -o jsonpath=.deleted", "1")
	o.column("dlq list --queue orders", "offset", "2 1 0 2 0")
	o.sh("dlq drain --queue orders --offset 5 --yes", 4)
	o.prints("dlq drain --queue orders --offset 1 --yes -o jsonpath=.deleted", "4")

	last := "/api/v1/dlq/" + o.DLQ(t, "orders", "")[0].ID
	require.EqualValues(t, 0, newTenant(t).Delete(t, last).Object(t)["deleted"])
	require.EqualValues(t, 1, o.Delete(t, last).Object(t)["deleted"])
	require.EqualValues(t, 0, o.Delete(t, last).Object(t)["deleted"])
	require.Equal(t, http.StatusBadRequest, o.Delete(t, "/api/v1/dlq/x").Status)
}

func TestMessagesHaveTheStatusOfTheNamedGroup(t *testing.T) {
	o := withOrders(t)
	o.PushTogether(t, "unread", "a", 1)
	o.sh("replay orders --cg g --to beginning", 0)
	o.settle("g", "a", "completed", 1)
	o.settle("g", "a", "dlq", 1)
	o.sh("pop orders --cg g --partition a", 0)
	o.settle("h", "a", "completed", 2)
	o.column("messages list --cg g", "status", "pending pending pending processing dead_letter completed")
	o.column("messages list --queue orders --partition a --cg h", "status", "pending completed completed")
	o.column("messages list --queue orders --cg h --status completed --limit 1", "offset", "1")
	o.sh("messages list --cg h --status done", 1, "dead_letter")
	require.JSONEq(t, "[]", o.sh("messages list --cg typo", 0, `"typo"`).stdout)
}

func TestPopAndTailNameASimilarQueue(t *testing.T) {
	o := withOrders(t)
	const advice = `did you mean "orders"?`
	o.sh("tail order --no-group", 1, advice)
	o.sh("pop odrers --wait=false", 4, `queue "odrers" did not exist`, advice)
	o.sh("tail Orders", 0, "did not exist", advice)
	o.sh("pop mail --wait=false", 4, "did not exist; see 'queenctl queue list'")
	require.Empty(t, o.sh("pop quiet --wait=false -q", 4).stderr)
	require.Empty(t, o.sh("pop orders", 0).stderr)
}

func TestTheLikeliestQueueIsNamed(t *testing.T) {
	o := withOrders(t)
	o.sh("pop order --wait=false", 4)
	for _, c := range []struct{ typed, meant string }{
		{"orderz", "orders"}, {"orders-ue", "orders-eu"}, {"invoices", "shop.invoices"}, {"注文歴", "注文履歴"},
	} {
		o.sh("queue configure "+c.meant+" --lease-time 60", 0)
		for _, command := range []string{"peek ", "analytics backlog --queue "} {
			o.sh(command+c.typed, 1, `did you mean "`+c.meant+`"?`)
		}
	}
}
