package e2e_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// popRoute returns the path of the n-th pop from a queue whose namespace equals its name.
type popRoute func(q string, n int, query string) string

func popRoutes() map[string]popRoute {
	return map[string]popRoute{
		"queue":     func(q string, _ int, query string) string { return harness.PopPath(q, query) },
		"partition": func(q string, n int, query string) string { return harness.PopPartitionPath(q, fmt.Sprint(n), query) },
		"discovery": func(q string, _ int, query string) string { return "/api/v1/pop?namespace=" + q + "&" + query },
	}
}

// requireAllServed sends n pops at once and requires that each gets a different message.
func requireAllServed(t *testing.T, b *harness.Broker, n int, path func(n int) string) {
	t.Helper()
	popped := make([]harness.Popped, n)
	var all errgroup.Group
	for i := range popped {
		all.Go(func() (err error) {
			popped[i], err = b.TryPop(t.Context(), path(i))
			return err
		})
	}
	require.NoError(t, all.Wait())
	ids := map[string]bool{}
	for i, p := range popped {
		require.Equal(t, http.StatusOK, p.Status, path(i))
		ids[p.IDs()[0]] = true
	}
	require.Len(t, ids, n)
}

// pushToPartitions pushes one message to each of the partitions from to to-1.
func pushToPartitions(t *testing.T, b *harness.Broker, q string, from, to int) {
	t.Helper()
	var items []harness.Item
	for n := from; n < to; n++ {
		items = append(items, harness.Item{Queue: q, Partition: fmt.Sprint(n), Payload: n})
	}
	b.PushQueued(t, items...)
}

func TestSimultaneousFirstPopsAreAllServed(t *testing.T) {
	t.Parallel()
	const pops = 8
	for name, route := range popRoutes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			pushToPartitions(t, b, q, 0, pops)
			for _, query := range []string{
				"", "consumerGroup=a", "consumerGroup=b&subscriptionFrom=2020-01-01T00:00:00Z", "consumerGroup=c&autoAck=true", "consumerGroup=d&partitions=10",
			} {
				requireAllServed(t, b, pops, func(n int) string { return route(q, n, "batch=1&"+query) })
			}
		})
	}
}

func TestSimultaneousPopsOfNewPartitionsAreAllServed(t *testing.T) {
	t.Parallel()
	const pops = 8
	for name, route := range popRoutes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all, q := shared(t)
			b := all.Each[0] // other brokers learn of a push slightly later
			pushToPartitions(t, b, q, 0, 1)
			require.Len(t, b.Pop(t, q, "consumerGroup=g").Messages, 1)
			for round, query := range []string{"partitions=1", "partitions=10", "autoAck=true"} {
				first := 1 + round*pops
				pushToPartitions(t, b, q, first, first+pops)
				requireAllServed(t, b, pops, func(n int) string { return route(q, first+n, "consumerGroup=g&batch=1&"+query) })
			}
		})
	}
}

// An auto-ack pop leaves no lease, so the other pops must get the messages after its own.
func TestSimultaneousAutoAckPopsOfOnePartitionAreAllServed(t *testing.T) {
	t.Parallel()
	const pops = 8
	for name, route := range popRoutes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.PushTogether(t, q, "0", 2*pops)
			path := route(q, 0, "consumerGroup=g&batch=1&autoAck=true")
			for range 2 {
				requireAllServed(t, b, pops, func(int) string { return path })
			}
			b.RequireNone(t, path)
		})
	}
}
