package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// windowCounter counts the messages of each partition in tumbling windows, as a client's runner does.
// A payload is its event time. A window is emitted when a later one begins, or by a flush.
type windowCounter struct {
	c                   *harness.Client
	query, source, sink string
}

const windowLength = 70

type windowCount struct {
	Count int `json:"acc"`
	End   int `json:"windowEnd"`
}

// post repeats a request that got no response or a 5xx, as the clients do.
func (w *windowCounter) post(ctx context.Context, path, partitionID string, body members, out any) bool {
	body["query_id"], body["partition_id"] = w.query, partitionID
	text, _ := json.Marshal(body)
	for range 3 {
		if res, err := w.c.Call(ctx, http.MethodPost, path, text); err == nil && res.Status == http.StatusOK {
			return json.Unmarshal(res.Body, out) == nil
		}
	}
	return false
}

// process runs one cycle for the messages of a partition. Without messages it flushes all windows.
func (w *windowCounter) process(ctx context.Context, partitionID, partition string, messages []harness.Message) {
	var state struct{ Rows []stateRow }
	if !w.post(ctx, stateGetPath, partitionID, members{"key_prefix": "count\x1f"}, &state) {
		return
	}
	counts, versions, open := map[int]int{}, map[int]int64{}, -1
	for _, row := range state.Rows {
		var stored windowCount
		_ = json.Unmarshal(row.Value, &stored)
		counts[stored.End], versions[stored.End] = stored.Count, row.Version
	}
	for _, m := range messages {
		at, _ := strconv.Atoi(string(m.Data))
		open = (at/windowLength + 1) * windowLength
		counts[open]++
	}
	var ops, items []members
	for end, n := range counts {
		key := fmt.Sprint("count\x1f", end)
		op := upsertOp(key, windowCount{n, end})
		if end != open {
			op = deleteOp(key)
			items = append(items, members{"queue": w.sink, "partition": partition, "payload": windowCount{n, end}})
		}
		if messages == nil {
			op["expected_version"] = versions[end]
		}
		ops = append(ops, op)
	}
	cycle := members{"consumer_group": streamGroup, "state_ops": ops, "push_items": items}
	if messages != nil {
		cycle["ack"] = ackOf(messages, len(messages))
	}
	w.post(ctx, cyclePath, partitionID, cycle, new(cycleResult)) // after a failure the batch is delivered again
}

// run is the life of one runner, which ends at any point when ctx does.
func (w *windowCounter) run(ctx context.Context) {
	for ctx.Err() == nil {
		p, err := w.c.TryPop(ctx, harness.PopPath(w.source, "consumerGroup="+streamGroup+"&batch=30&partitions=2&wait=true&timeout=200"))
		if err != nil {
			time.Sleep(5 * time.Millisecond)
		}
		byPartition := map[string][]harness.Message{}
		for _, m := range p.Messages {
			byPartition[m.PartitionID] = append(byPartition[m.PartitionID], m)
		}
		for id, messages := range byPartition {
			w.process(ctx, id, messages[0].Partition, messages)
		}
	}
}

func TestStreamWindowedCountIsExactWhileRunnersAndBrokersAreKilled(t *testing.T) {
	t.Parallel()
	first := harness.StartOne(t)
	brokers := []*harness.Broker{first, first.Sibling(t)}
	rng, seed := harness.Seeded(t)
	names, each := partitions(longtest.Pick(10, 50)), longtest.Pick(300, 2000)
	total, kills := len(names)*each, longtest.Pick(3, 20)
	grantStreams(t, first, harness.Tenant())
	source := queueName(t)
	query := registerQuery(t, first.Client, "count", source)
	first.Configure(t, source, `{"leaseTime":1}`)
	for _, name := range names {
		first.PushTogether(t, source, name, each)
	}

	var counters []*windowCounter
	for _, b := range brokers {
		counters = append(counters, &windowCounter{c: b.Client, query: query, source: source, sink: source + "-counts"})
	}
	ctx, stop := context.WithCancel(t.Context())
	var runners sync.WaitGroup
	defer runners.Wait()
	defer stop()
	for i := range 4 {
		runners.Go(func() {
			for own := rand.New(rand.NewPCG(seed, uint64(i))); ctx.Err() == nil; {
				life, end := context.WithTimeout(ctx, time.Duration(20+own.IntN(600))*time.Millisecond)
				counters[own.IntN(len(counters))].run(life)
				end()
			}
		})
	}
	consumed := func() int {
		return harness.Value[int](t, first.DB, `SELECT COALESCE(sum(committed + 1), 0) FROM queen.log_consumers WHERE consumer_group = $1`, streamGroup)
	}
	for kill := range kills {
		due := (kill*100 + rng.IntN(100)) * total / (100 * (kills + 1))
		harness.Eventually(t, progressLimit, "the runners advance", func() bool { return consumed() > due })
		b := brokers[rng.IntN(len(brokers))]
		b.Kill()
		b.Restart(t)
	}
	harness.Eventually(t, 4*progressLimit, "the source is consumed", func() bool { return consumed() == total })
	stop()
	runners.Wait()
	for _, name := range names {
		id := first.DB.PartitionID(t, source, name)
		for _, w := range counters {
			runners.Go(func() { w.process(t.Context(), id, name, nil) })
		}
	}
	runners.Wait()

	var want []windowCount
	for start := 0; start < each; start += windowLength {
		want = append(want, windowCount{min(windowLength, each-start), start + windowLength})
	}
	for _, name := range names {
		var got []windowCount
		for _, m := range first.PopPartition(t, counters[0].sink, name, "batch=1000").Messages {
			got = append(got, windowCount{})
			require.NoError(t, json.Unmarshal(m.Data, &got[len(got)-1]))
		}
		slices.SortFunc(got, func(a, b windowCount) int { return a.End - b.End })
		require.Equal(t, want, got, name)
	}
	require.Zero(t, harness.Value[int](t, first.DB, `SELECT count(*) FROM queen_streams.state`))
}

func TestStreamsDuringMaintenanceAndAnOutage(t *testing.T) {
	t.Parallel()
	longtest.Skip(t) // each request retries for 10 s
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
	s := newStream(t, inst.Broker, 4)
	require.Equal(t, http.StatusOK, s.b.Post(t, "/api/v1/system/maintenance", `{"enabled":true}`).Status)
	p := s.b.Pop(t, s.source, "consumerGroup="+streamGroup+"&batch=4&leaseSeconds=5")
	s.commit(t, members{"push_items": s.emit(0), "ack": ackOf(p.Messages, 1), "release_lease": false})
	require.Equal(t, numbers(1, 4), s.pop(t, "10").Payloads(), "a waiting pop gets the rest when the lease expires")

	inst.Proxy.Cut()
	var calls sync.WaitGroup
	for _, c := range []struct{ method, path, body string }{
		{http.MethodPost, queriesPath, `{"name":"n","source_queue":"q","config_hash":"1"}`},
		{http.MethodGet, queriesPath, ""},
		{http.MethodDelete, queriesPath + "/n", ""},
		{http.MethodPost, stateGetPath, s.body(t, nil)},
		{http.MethodPost, cyclePath, s.body(t, members{"push_items": s.emit(-1)})},
	} {
		calls.Go(func() {
			res, err := s.b.Call(t.Context(), c.method, c.path, []byte(c.body))
			if err != nil || res.Status != http.StatusServiceUnavailable || res.Header.Get("Retry-After") == "" {
				t.Errorf("%s %s: want 503 with Retry-After, got %s, %v", c.method, c.path, res, err)
			}
		})
	}
	calls.Wait()
	inst.Proxy.Heal()
	s.commit(t, members{"push_items": s.emit(1)})
	require.Equal(t, numbers(0, 2), s.emitted(t))
}
