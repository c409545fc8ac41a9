package e2e_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The queue has no dedup window, so only the spool can prevent a duplicate. The cases run in order.
//
//nolint:tparallel // the cases share one broker
func TestSpoolStoresOnceWhateverTheConnectionDoes(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Proxy: true, Env: []string{"QUEEN_PUSH_DEADLINE_MS=600000"}})
	b, c := s.Broker, s.Client
	const q = "once"
	b.Configure(t, q, `{"dedupWindowSeconds":0}`)

	t.Run("the response to a push is lost", func(t *testing.T) {
		same := func(payload int) harness.Item {
			return harness.Item{Queue: q, Partition: "lost", TransactionID: "same", Payload: payload}
		}
		b.PushQueued(t, same(0))
		s.Proxy.DropResponse("log_push_multi_v2")
		// It is buffered if the search takes so long that the database counts as away.
		require.Contains(t, []string{"queued", "buffered"}, b.Push(t, same(1), harness.Item{Queue: q, Partition: "lost", Payload: 2})[0].Status)
		awaitDrained(t, c, dir)
		require.Equal(t, numbers(0, 3), payloadsOf(t, b, q, "lost"))
	})

	t.Run("a push reaches the database after its messages were drained", func(t *testing.T) {
		same := func(payload int) harness.Item {
			return harness.Item{Queue: q, Partition: "late", TransactionID: "same", Payload: payload}
		}
		b.PushQueued(t, same(0))
		held := s.Proxy.HoldStatement("log_push_multi_v2")
		done := make(chan []harness.PushResult)
		go func() {
			results, _ := b.TryPush(t.Context(), same(1))
			done <- results
		}()
		<-held.Caught
		s.Proxy.Stall()
		pushBuffered(t, c, q, "late", 2, 3)
		require.Equal(t, "buffered", (<-done)[0].Status, "a database that hangs is away")
		require.Equal(t, false, b.Get(t, "/api/v1/status/buffers").Object(t)["dbHealthy"])
		s.Proxy.Heal()
		awaitDrained(t, c, dir)
		fence := harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.spool_fences`)
		require.GreaterOrEqual(t, fence, 2, "the push's fence is revoked, besides the test write")
		held.Release()
		require.Equal(t, numbers(0, 3), payloadsOf(t, b, q, "late"))
	})

	t.Run("the response to a drain is lost", func(t *testing.T) {
		holdPushes(t, c, true)
		pushBuffered(t, c, q, "drain", 0, 5)
		dropped := s.Proxy.DropResponse("spool_drain_v1")
		holdPushes(t, c, false)
		<-dropped
		awaitDrained(t, c, dir)
		require.Equal(t, numbers(0, 5), payloadsOf(t, b, q, "drain"))
	})

	t.Run("the database is read-only", func(t *testing.T) {
		b.DB.Exec(t, `CREATE FUNCTION public.read_only() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE read_only_sql_transaction; END $$`)
		b.DB.Exec(t, `CREATE TRIGGER read_only BEFORE INSERT ON queen.log_segments EXECUTE FUNCTION public.read_only()`)
		pushBuffered(t, c, q, "read-only", 0, 5)
		b.DB.Exec(t, `DROP TRIGGER read_only ON queen.log_segments`)
		b.Terminate(t)
		require.Empty(t, harness.Value[[]int64](t, b.DB, `SELECT array_agg(drained_bytes) FROM queen.spool_files WHERE finished_at IS NULL`))
		b.Restart(t)
		require.NotContains(t, b.Log(), "the spool is not empty", "a stopping broker drains first")
		require.Equal(t, numbers(0, 5), payloadsOf(t, b, q, "read-only"))
	})
}

// spoolProducer pushes consecutive numbers to one partition, and never sends one twice.
type spoolProducer struct {
	queue, partition string
	accepted         []int
	buffered, queued atomic.Int64 // requests
}

func (p *spoolProducer) run(ctx context.Context, c *harness.Client) {
	const batch = 5
	for next := 0; ctx.Err() == nil; next += batch {
		items := make([]harness.Item, batch)
		for i := range items {
			items[i] = harness.Item{Queue: p.queue, Partition: p.partition, Payload: next + i}
		}
		results, err := c.TryPush(context.WithoutCancel(ctx), items...)
		if err != nil {
			pause(ctx)
			continue
		}
		for i, r := range results {
			if r.Status != "failed" {
				p.accepted = append(p.accepted, next+i)
			}
		}
		switch results[0].Status {
		case "buffered":
			p.buffered.Add(1)
		case "queued":
			p.queued.Add(1)
		}
	}
}

func TestSpoolSurvivesAnOutageAndAKillUnderLoad(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Server: true, Env: []string{"FILE_BUFFER_EVENTS_PER_FILE=200"}})
	b := s.Broker
	b.Configure(t, "plain", `{"dedupWindowSeconds":0}`)
	load, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	producers := make([]*spoolProducer, longtest.Pick(4, 16))
	for i := range producers {
		producers[i] = &spoolProducer{queue: []string{"plain", "dedup"}[i%2], partition: strconv.Itoa(i)}
		wg.Go(func() { producers[i].run(load, b.ForLoad()) })
	}
	awaitMore := func(what string, count func(*spoolProducer) int64) {
		t.Helper()
		for _, p := range producers {
			want := count(p) + 20
			harness.Eventually(t, 2*spoolWait, what, func() bool { return count(p) >= want })
		}
	}
	queued := func(p *spoolProducer) int64 { return p.queued.Load() }
	buffered := func(p *spoolProducer) int64 { return p.buffered.Load() }
	halfOutage := longtest.Pick(0, 15*time.Second)

	awaitMore("pushes are queued", queued)
	require.NoError(t, s.Server.Stop(t.Context()))
	awaitMore("pushes are buffered", buffered)
	time.Sleep(halfOutage)
	b.Kill()
	restarted := make(chan error, 1)
	go func() { restarted <- b.TryRestart(t.Context()) }()
	time.Sleep(halfOutage)
	require.NoError(t, s.Server.Restart(t.Context(), "fast"))
	require.NoError(t, <-restarted)
	awaitMore("pushes are queued again under load", queued)
	stop()
	wg.Wait()
	awaitDrained(t, s.Client, dir)
	b.DB.Pool.Reset()

	for _, p := range producers {
		p.requireStored(t, payloadsOf(t, b, p.queue, p.partition))
	}
}

// requireStored allows more than the accepted messages, because a request that a kill interrupted may have been stored.
func (p *spoolProducer) requireStored(t *testing.T, payloads []string) {
	t.Helper()
	last, missing := -1, p.accepted
	for _, text := range payloads {
		n, err := strconv.Atoi(text)
		require.NoError(t, err)
		require.Greater(t, n, last, "once and in order")
		if last = n; len(missing) > 0 && missing[0] == n {
			missing = missing[1:]
		}
	}
	require.Empty(t, missing, "partition %s", p.partition)
	t.Logf("partition %s: %d requests buffered, %d queued", p.partition, p.buffered.Load(), p.queued.Load())
}
