package failover_test

import (
	"net/http"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const changeTimeout = time.Minute

func orderItem(id string) harness.Item {
	return harness.Item{Queue: "orders", Partition: "p", TransactionID: id, Payload: id}
}

func awaitChange(t *testing.T, metric func(testing.TB, string) float64) {
	t.Helper()
	harness.Eventually(t, changeTimeout, "the process notices the change", func() bool { return metric(t, "queen_db_changes_total") > 0 })
}

func putCart(t *testing.T, b *harness.Broker, value string) {
	t.Helper()
	res, err := b.Call(t.Context(), http.MethodPut, "/api/v1/kv/carts/k", []byte(`{"value":"`+value+`","forever":true}`))
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, res.Status, res)
}

// The standby misses some commits, and another broker then gives their offsets to other messages.
func TestCachesFollowAFailoverThatTakesCommitsBack(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.Asynchronous)
	s := harness.StartSetup(t, harness.Setup{Database: pair.DB, Brokers: 1, Sweepers: 1, NoMesh: true, Env: []string{"QUEEN_HOTLIST_RESEED_MS=600000"}})
	shop := pair.DB.Application(t, harness.Tenant())
	send := func(id string) {
		shop.Exec(t, `SELECT queen.send('orders', to_jsonb($1::text), 'p', $1)`, id)
		harness.Eventually(t, changeTimeout, "the message is moved", func() bool {
			return harness.Value[int](t, pair.DB, `SELECT count(*) FROM queen.log_staged`) == 0
		})
	}
	s.PushQueued(t, orderItem("kept"))
	s.PushEach(t, "mails", "p", 1)
	pair.DB.Exec(t, `UPDATE queen.log_partitions SET last_write_at = last_write_at - INTERVAL '2 minutes'`) // too old for the polls
	pair.DB.Exec(t, `DELETE FROM queen.log_writes`)
	pair.Second.CatchUp(t)
	pair.Second.Stop(t)

	s.PushQueued(t, orderItem("lost-1"), orderItem("lost-2"))
	send("lost-3")
	s.AckOK(t, "", s.Pop(t, "mails", "").Acks("completed")...)
	s.Pop(t, "mails", "wait=true&timeout=1000").RequireEmpty(t)
	pair.First.Kill(t)
	pair.Second.Start(t)
	pair.Second.Promote(t)
	s.Sibling(t).PushQueued(t, orderItem("new-1"), orderItem("new-2"), orderItem("new-3"))

	require.Equal(t, "duplicate", s.Push(t, orderItem("new-1"))[0].Status)
	send("new-2")
	s.PushQueued(t, orderItem("lost-1"))
	require.Equal(t, []string{"kept", "new-1", "new-2", "new-3", "lost-1"}, s.Pop(t, "orders", "batch=10").IDs())
	require.Len(t, s.Pop(t, "mails", "wait=true&timeout=20000").IDs(), 1, "its ack was lost")
}

// The broker only reads, so no failed write tells it of the change.
func TestReadsLeaveTheFormerPrimary(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ oneAddress, readOnly bool }{
		"two hosts, read-only":      {readOnly: true},
		"one address, read-only":    {oneAddress: true, readOnly: true},
		"one address, left running": {oneAddress: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pair := harness.StartPair(t, harness.Asynchronous)
			setup := harness.Setup{Database: pair.DB, Brokers: 1}
			if c.oneAddress {
				setup.Database, setup.Proxy = pair.First.DB, true
			}
			s := harness.StartSetup(t, setup)
			putCart(t, s.Broker, "old")
			pair.Second.CatchUp(t)
			if c.readOnly {
				pair.First.Set(t, "default_transaction_read_only", "on")
			}
			pair.Second.Promote(t)
			pair.Second.DB.Exec(t, `UPDATE queen.kv SET value = '"new"'`)
			if c.oneAddress {
				second, err := url.Parse(pair.Second.DB.URL())
				require.NoError(t, err)
				s.Proxy.Move(second.Host)
			}

			harness.Eventually(t, changeTimeout, "the key is read from the new primary", func() bool {
				return s.Get(t, "/api/v1/kv/carts/k").Object(t)["value"] == "new"
			})
			s.PushQueued(t, orderItem("after"))
			require.True(t, pair.Second.DB.HasQueue(t, "orders"))
		})
	}
}

func TestNoReadsFromAPrimaryThatReturnsAsAStandby(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.Asynchronous)
	s := harness.StartSetup(t, harness.Setup{Database: pair.First.DB, Brokers: 1})
	putCart(t, s.Broker, "old")
	pair.First.Stop(t)
	pair.Second.Promote(t)
	pair.First.Rebuild(t)

	for range 3 { // the first ones may fail on connections to the stopped server
		require.Equal(t, http.StatusServiceUnavailable, s.Get(t, "/api/v1/kv/carts/k").Status)
	}
	pair.First.Promote(t)
	awaitChange(t, s.Metric)
	putCart(t, s.Broker, "new")
}

// With these timeouts, a service that waited for the silent host would not pass the test.
func TestEveryServiceGoesPastASilentFirstHost(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.Synchronous)
	env := []string{"PG_URL=" + pair.DB.URL() + "&connect_timeout=60", "QUEEN_STMT_TIMEOUT_MS=100000"}
	s := harness.StartSetup(t, harness.Setup{
		Database: pair.DB, Brokers: 1, Sweepers: 1, SweeperEnv: env, Env: append([]string{"FILE_BUFFER_DIR=" + t.TempDir()}, env...),
	})
	maintainer := harness.StartMaintainer(t, pair.DB, env...)
	var pushed []string
	push := func() string {
		pushed = append(pushed, strconv.Itoa(len(pushed)))
		return s.Push(t, orderItem(pushed[len(pushed)-1]))[0].Status
	}
	push()

	pair.First.Freeze(t)
	require.Equal(t, "buffered", push())
	pair.Second.Promote(t)
	harness.Eventually(t, changeTimeout, "pushes are stored again", func() bool { return push() == "queued" })
	awaitChange(t, s.Sweepers[0].Metric)
	awaitChange(t, maintainer.Metric)
	putCart(t, s.Broker, "new")

	// The first host now claims to be a primary too.
	pair.First.Thaw(t)
	fresh := s.Sibling(t)
	harness.Eventually(t, changeTimeout, "a new broker uses the later timeline", func() bool {
		return fresh.Get(t, "/api/v1/kv/carts/k").Object(t)["value"] == "new"
	})
	require.Equal(t, pushed, s.Pop(t, "orders", "batch=10000").IDs())
}

// The old primary responds and accepts writes, but its commits wait for the standby that has replaced it.
func TestBrokerLeavesAPrimaryWhoseStandbyWasPromoted(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.Synchronous)
	s := harness.StartSetup(t, harness.Setup{Database: pair.DB, Brokers: 1})
	s.PushQueued(t, orderItem("before"))
	pair.Second.Promote(t)

	awaitChange(t, s.Metric)
	s.PushQueued(t, orderItem("after"))
	require.Equal(t, []string{"before", "after"}, s.Pop(t, "orders", "batch=10").IDs())
}
