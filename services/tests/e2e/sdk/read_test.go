package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// readBundle is a queue to read, named after its test.
type readBundle struct {
	*testing.T
	broker *harness.Broker
	client *client.Client
	queue  string
}

func setupRead(t *testing.T) readBundle {
	t.Helper()
	b := harness.Shared(t)
	return readBundle{t, b, connect(t, b), t.Name()}
}

// pushPartitions pushes one message to each of n partitions.
func (r readBundle) pushPartitions(prefix string, n int) {
	for from := 0; from < n; from += 2000 {
		var items []harness.Item
		for i := from; i < min(from+2000, n); i++ {
			items = append(items, harness.Item{Queue: r.queue, Partition: fmt.Sprintf("%s%06d", prefix, i), Payload: i})
		}
		r.broker.PushQueued(r.T, items...)
	}
}

// age makes all messages of the queue an hour older.
func (r readBundle) age() {
	r.broker.DB.Exec(r.T, `
		WITH aged AS (
			UPDATE queen.log_partitions SET last_write_at = last_write_at - interval '1 hour'
			WHERE queue_id IN (SELECT id FROM queen.queues WHERE name = $1) RETURNING id)
		UPDATE queen.log_segments SET created_at = created_at - interval '1 hour' WHERE partition_id IN (SELECT id FROM aged)`, r.queue)
}

// all returns partition:offset of every record.
func (r readBundle) all(options client.ReadOptions) (places []string, err error) {
	for record, err := range r.client.Read(r.Context(), r.queue, options) {
		if err != nil {
			return places, err
		}
		places = append(places, fmt.Sprintf("%s:%d", record.Partition, record.Offset))
	}
	return places, nil
}

// follow calls one step each time the reader has caught up, and returns what it read before each
// step and after the last.
func (r readBundle) follow(options client.ReadOptions, steps ...func()) [][]string {
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	rounds := [][]string{nil}
	options.Follow = true
	options.CaughtUp = func() {
		if len(rounds) > len(steps) {
			cancel()
			return
		}
		steps[len(rounds)-1]()
		rounds = append(rounds, nil)
	}
	for record, err := range r.client.Read(ctx, r.queue, options) {
		if err != nil {
			require.ErrorIs(r, err, context.Canceled)
			break
		}
		rounds[len(rounds)-1] = append(rounds[len(rounds)-1], fmt.Sprintf("%s:%d", record.Partition, record.Offset))
	}
	return rounds
}

func (r readBundle) pushing(partitions ...string) func() {
	return func() {
		for _, partition := range partitions {
			r.broker.PushEach(r.T, r.queue, partition, 1)
		}
	}
}

func TestFetchReturnsRecordsAndTheErrorOfEachEntry(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	const payload = `{"n": 12345678901234567890}`
	pushed, err := r.client.Push(t.Context(), client.Outgoing{Queue: r.queue, TransactionID: "one", Payload: json.RawMessage(payload), Headers: map[string]string{"k": "v"}})
	require.NoError(t, err)

	results, err := r.client.Fetch(t.Context(), 0,
		client.FetchEntry{Queue: r.queue}, client.FetchEntry{Queue: r.queue, Offset: 2}, client.FetchEntry{Queue: r.queue + "-missing"})
	require.ErrorIs(t, err, client.ErrOffsetOutOfRange)
	record := results[0].Records[0]
	require.NotZero(t, record.CreatedAt)
	require.Equal(t, &client.Record{
		ID: pushed[0].MessageID, Queue: r.queue, Partition: "Default", TransactionID: "one", Data: json.RawMessage(payload),
		Headers: map[string]string{"k": "v"}, CreatedAt: record.CreatedAt, PartitionID: pushed[0].PartitionID,
	}, record)
	require.NoError(t, results[0].Err)
	require.EqualValues(t, 1, results[1].HighWatermark)
	require.ErrorIs(t, results[2].Err, client.ErrNotFound)

	entries := make([]client.FetchEntry, client.MaxFetchEntries+1)
	for i := range entries {
		entries[i].Queue = r.queue
	}
	_, err = r.client.Fetch(t.Context(), 0, entries...)
	require.ErrorIs(t, err, client.ErrInvalid)
	_, err = r.client.Fetch(t.Context(), 0, entries[1:]...)
	require.NoError(t, err)
}

func TestChangedPartitionsListsThoseWrittenSinceATime(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	r.pushing("old")()
	r.age()
	r.pushing("new", "new")()
	list := func(since time.Time) (found []string) {
		for page, err := range r.client.ChangedPartitions(t.Context(), r.queue, since) {
			require.NoError(t, err)
			require.NotZero(t, page.SafeTime)
			for _, p := range page.Partitions {
				found = append(found, fmt.Sprintf("%s:%d", p.Name, p.LastOffset))
			}
		}
		return found
	}
	require.Equal(t, []string{"new:1", "old:0"}, list(time.Time{}))
	require.Equal(t, []string{"new:1"}, list(time.Now().Add(-30*time.Minute)))
}

func TestReadReturnsEveryPartitionInOrderAndCreatesNoGroup(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	partitions := longtest.Pick(1100, 100_000)
	r.pushPartitions("p", partitions)
	const large = 12 // more than one fetch holds
	for range large {
		r.broker.PushQueued(t, harness.Item{Queue: r.queue, Partition: "large", Payload: strings.Repeat("x", 500_000)})
	}

	next := map[string]int64{}
	for record, err := range r.client.Read(t.Context(), r.queue, client.ReadOptions{}) {
		require.NoError(t, err)
		require.Equal(t, next[record.Partition], record.Offset)
		next[record.Partition]++
	}
	require.Len(t, next, partitions+1)
	require.EqualValues(t, large, next["large"])
	require.NotContains(t, r.broker.Get(t, "/api/v1/consumer-groups").String(), r.queue)
}

func TestReadEndsAlthoughProducersGoOn(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	r.pushPartitions("p", 1001)
	next, stop := iter.Pull2(r.client.Read(t.Context(), r.queue, client.ReadOptions{}))
	defer stop()
	_, err, _ := next()
	require.NoError(t, err)

	// The reader has not listed the second page yet. These messages are stored a minute later.
	r.pushing("p001000", "q")()
	r.broker.DB.Exec(t, `UPDATE queen.log_segments SET created_at = created_at + interval '1 minute'
		WHERE partition_id = $1 AND base_offset = 1 OR partition_id = $2`,
		r.broker.DB.PartitionID(t, r.queue, "p001000"), r.broker.DB.PartitionID(t, r.queue, "q"))
	count := 1
	for _, err, ok := next(); ok; _, err, ok = next() {
		require.NoError(t, err)
		count++
	}
	require.Equal(t, 1001, count)
}

func TestReadStartsAtATimeOrAnOffset(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	r.broker.PushTogether(t, r.queue, "a", 100)
	r.pushing("idle")()
	r.age()
	r.broker.PushTogether(t, r.queue, "a", 2)
	r.pushing("b")()
	recently := time.Now().Add(-30 * time.Minute)

	for name, c := range map[string]struct {
		options client.ReadOptions
		want    []string
		err     error
	}{
		"a time":                     {options: client.ReadOptions{From: recently}, want: []string{"a:100", "a:101", "b:0"}},
		"a time in a partition":      {options: client.ReadOptions{From: recently, Partition: "a"}, want: []string{"a:100", "a:101"}},
		"a time to come":             {options: client.ReadOptions{From: time.Now().Add(time.Hour)}},
		"an offset":                  {options: client.ReadOptions{Partition: "a", Offset: new(int64(101))}, want: []string{"a:101"}},
		"the next offset":            {options: client.ReadOptions{Partition: "a", Offset: new(int64(102))}},
		"an offset beyond it":        {options: client.ReadOptions{Partition: "a", Offset: new(int64(103))}, err: client.ErrOffsetOutOfRange},
		"an offset of no partition":  {options: client.ReadOptions{Offset: new(int64(1))}, err: client.ErrInvalid},
		"the end without following":  {options: client.ReadOptions{FromEnd: true}, err: client.ErrInvalid},
		"a partition without writes": {options: client.ReadOptions{Partition: "none"}},
	} {
		got, err := r.all(c.options)
		require.ErrorIs(t, err, c.err, name)
		require.Equal(t, c.want, got, name)
	}
	r.queue += "-missing"
	for _, partition := range []string{"", "a"} {
		_, err := r.all(client.ReadOptions{Partition: partition, Follow: true})
		require.ErrorIs(t, err, client.ErrNotFound)
	}
}

func TestReadFollowsNewPartitionsAndThoseThatWereIdle(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	r.broker.PushTogether(t, r.queue, "idle", 50)
	r.age()
	r.pushing("busy")()

	got := r.follow(client.ReadOptions{FromEnd: true}, r.pushing("busy", "idle", "new"), r.pushing(), r.pushing("idle"))
	require.Equal(t, [][]string{nil, {"busy:1", "idle:50", "new:0"}, nil, {"idle:51"}}, got)

	r.age()
	got = r.follow(client.ReadOptions{}, r.pushing("idle"), r.pushing("busy"))
	require.Len(t, got[0], 55)
	require.Equal(t, [][]string{{"idle:52"}, {"busy:2"}}, got[1:])

	got = r.follow(client.ReadOptions{Partition: "busy", FromEnd: true}, r.pushing("idle", "busy"))
	require.Equal(t, [][]string{nil, {"busy:3"}}, got)
}

func TestReadFollowsMorePartitionsThanOnePageHolds(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	partitions := longtest.Pick(1100, 20_000)
	push := func() { r.pushPartitions("p", partitions) }
	push()
	rounds := r.follow(client.ReadOptions{}, push, func() {})
	require.Len(t, rounds, 3)
	for offset, places := range rounds[:2] {
		want := make([]string, partitions)
		for i := range want {
			want[i] = fmt.Sprintf("p%06d:%d", i, offset)
		}
		slices.Sort(places)
		require.Equal(t, want, places)
	}
	require.Empty(t, rounds[2])
}

func TestReadReportsDelayedMessagesAndFollowsThemLater(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	r.broker.Configure(t, r.queue, `{"delayedProcessing":1800}`)
	r.pushing("a")()
	r.age()
	r.pushing("a", "b")()

	got, err := r.all(client.ReadOptions{})
	require.ErrorIs(t, err, client.ErrDelayed)
	require.ErrorContains(t, err, "2 left out")
	require.Equal(t, []string{"a:0"}, got)

	rounds := r.follow(client.ReadOptions{}, func() { r.broker.Configure(t, r.queue, `{"delayedProcessing":0}`) })
	require.Equal(t, [][]string{{"a:0"}, {"a:1", "b:0"}}, rounds)
}

func TestReadFollowsThroughARestartAndReportsPopMaintenance(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	r := readBundle{t, b, connect(t, b, func(c *client.Config) { c.MaxAttempts = 1 }), "orders"}
	r.pushing("a")()
	restarted := make(chan error, 1)
	got := r.follow(client.ReadOptions{}, func() {
		r.pushing("b")()
		b.Kill()
		go func() { restarted <- b.TryRestart(t.Context()) }()
	})
	require.NoError(t, <-restarted)
	require.Equal(t, [][]string{{"a:0"}, {"b:0"}}, got)

	b.Post(t, "/api/v1/system/maintenance/pop", `{"enabled":true}`)
	_, err := r.all(client.ReadOptions{})
	require.ErrorIs(t, err, client.ErrPopMaintenance)
}
