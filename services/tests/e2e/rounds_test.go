package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const waitInGroup = "wait=true&timeout=50000&subscriptionMode=all&leaseSeconds=3600&consumerGroup="

// awaitSharedCommit repeats a delivery until the transaction that stored its partition's last message also wrote that many
// leases. A test cannot know when a pop has begun to wait, so a single delivery may come too early.
func awaitSharedCommit(t *testing.T, db *harness.Database, leases int, deliver func(n int) (partitionID string)) {
	t.Helper()
	for n := 0; ; n++ {
		shared := harness.Value[int](t, db, `SELECT count(*) FROM queen.log_consumers AS c WHERE c.partition_id = $1 AND c.worker_id IS NOT NULL
			AND c.xmin = (SELECT s.xmin FROM queen.log_segments AS s WHERE s.partition_id = $1 ORDER BY s.base_offset DESC LIMIT 1)`, deliver(n))
		if shared == leases {
			return
		}
		require.Less(t, n, 20, "%d of %d leases were written by the commit that stored the message", shared, leases)
	}
}

func TestAMessageIsLeasedByTheCommitThatStoresIt(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.AllowReceivers, "QUEEN_ENCRYPTION_KEY="+strings.Repeat("5a", 32))
	for name, tt := range map[string]struct {
		options string
		fresh   bool
	}{
		"a known partition": {`{}`, false},
		"a new partition":   {`{}`, true},
		"encrypted":         {`{"encryptionEnabled":true}`, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q, held := queueName(t), map[string]harness.Popped{}
			b.Configure(t, q, tt.options)
			awaitSharedCommit(t, b.DB, 2, func(n int) string {
				partition, pops := "p", map[string]*parked{}
				if tt.fresh {
					partition = fmt.Sprint("p", n)
				}
				for _, g := range []string{"g", "h"} {
					if n > 0 {
						b.AckOK(t, g, held[g].Acks("completed")...)
					}
					pops[g] = park(t.Context(), b, harness.PopPath(q, waitInGroup+g))
					pops[g].requireParked(t, time.Duration(n+1)*100*time.Millisecond)
				}
				b.PushQueued(t, harness.Item{Queue: q, Partition: partition, Payload: n})
				for g, w := range pops {
					held[g] = w.wait(t)
					require.Equal(t, []string{fmt.Sprint(n)}, held[g].Payloads())
				}
				return b.DB.PartitionID(t, q, partition)
			})
		})
	}
	t.Run("a webhook", func(t *testing.T) {
		t.Parallel()
		q, endpoint := queueName(t), harness.StartReceiver(t, harness.Hang)
		b.Configure(t, q, `{}`)
		b.PutWebhook(t, q, "g", endpoint.URL, `"concurrency":32`)
		awaitRegistered(t, b, q, "g")
		awaitSharedCommit(t, b.DB, 1, func(n int) string {
			time.Sleep(time.Duration(n+1) * 100 * time.Millisecond)
			b.PushQueued(t, harness.Item{Queue: q, Partition: fmt.Sprint(n), Payload: n})
			harness.Eventually(t, time.Minute, "the request", func() bool { return len(endpoint.Deliveries()) > n })
			return b.DB.PartitionID(t, q, fmt.Sprint(n))
		})
	})
}

// The response of a round that stored a message and leased it to two groups is lost. The leases outlast the test.
func TestALostRoundDeliversItsMessageOnce(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
	const q = "q"
	s.Configure(t, q, `{"dedupWindowSeconds":0}`)
	leased, automatic := park(t.Context(), s.Broker, harness.PopPath(q, waitInGroup+"g")), park(t.Context(), s.Broker, harness.PopPath(q, waitInGroup+"h&autoAck=true"))
	awaitRegistered(t, s.Broker, q, "g")
	awaitRegistered(t, s.Broker, q, "h")
	leased.requireParked(t, time.Second)

	dropped := s.Proxy.DropResponse("log_push_multi")
	s.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 1})
	<-dropped
	require.Equal(t, []string{"1"}, leased.wait(t).Payloads())
	require.Equal(t, []string{"1"}, automatic.wait(t).Payloads())
	require.Equal(t, 1, harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.log_segments`))
	s.AckOK(t, "g", leased.p.Acks("completed")...)
}

// Each obstacle lasts until the test ends, while requests that meet it share rounds with the others.
func TestARoundServesTheOthersOfARequestThatCannotProceed(t *testing.T) {
	t.Parallel()
	s, tenant, other := startWithoutGrants(t, 1), uuid.NewString(), uuid.NewString()
	c, suspended := s.WithTenantHeader(tenant), s.WithTenantHeader(other)
	for _, q := range []string{"free", "locked", "inserting", "rejecting"} {
		c.PushEach(t, q, "p", 1)
	}
	suspended.PushEach(t, "suspended", "p", 1)
	suspendUnnoticed(t, s.DB, other)
	s.DB.Exec(t, `ALTER TABLE queen.log_partitions ADD CHECK (name <> 'rejected')`)
	blocker, err := s.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = blocker.Rollback(t.Context()) }()
	_, err = blocker.Exec(t.Context(), `
		SELECT FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = 'locked' FOR UPDATE OF p;
		INSERT INTO queen.log_partitions (queue_id, name) SELECT id, 'new' FROM queen.queues WHERE name = 'inserting'`)
	require.NoError(t, err)

	var stuck sync.WaitGroup
	defer stuck.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for item, client := range map[harness.Item]*harness.Client{
		{Queue: "locked", Partition: "p"}: c, {Queue: "inserting", Partition: "new"}: c, {Queue: "rejecting", Partition: "rejected"}: c, {Queue: "suspended", Partition: "p"}: suspended,
	} {
		item.Payload = 0
		body := []byte(`{"items":[` + mustJSON(t, item) + `]}`)
		stuck.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
				if res, err := client.Call(ctx, http.MethodPost, "/api/v1/push", body); err == nil {
					assert.NotContains(t, string(res.Body), `"queued"`, item.Queue)
				}
			}
		})
	}
	for n := range 100 {
		popped := c.Pop(t, "free", waitInGroup+"g")
		require.Len(t, popped.Messages, 1)
		c.AckOK(t, "g", popped.Acks("completed")...)
		c.PushQueued(t, harness.Item{Queue: "free", Partition: fmt.Sprint(n % 7), Payload: n})
	}
}

func TestIdleGroupsAddNoQueries(t *testing.T) {
	t.Parallel()
	// On a slow machine, the periodic rescans of a hundred groups would leave no pause of three polls.
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{"QUEEN_HOTLIST_RESEED_MS=86400000"}})
	const queues, groups = 20, 5
	var pops []*parked
	for n := range queues * groups {
		pops = append(pops, park(t.Context(), s.Broker, harness.PopPath(fmt.Sprint("q", n/groups), waitInGroup+fmt.Sprint(n%groups))))
	}
	// The queries that name rings. Those of the first searches and rescans end, and nothing takes their place.
	ofRings := func() int { return s.Proxy.Count("log_hotlist_", "log_pop_") }
	harness.Eventually(t, 40*time.Second, "three polls without a query for a group", func() bool {
		before, polls := ofRings(), s.Proxy.Count("log_ending_waits")
		harness.Eventually(t, 30*time.Second, "three polls", func() bool { return s.Proxy.Count("log_ending_waits") >= polls+3 })
		return ofRings() == before
	})

	harness.StartSweeper(t, s.DB) // which sends no hints
	s.DB.ExecAsApplication(t, `SELECT queen.send('q0', '1')`)
	for _, w := range pops[:groups] {
		require.Equal(t, []string{"1"}, w.wait(t).Payloads())
	}
}
