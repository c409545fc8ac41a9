package procedures_test

import (
	"strconv"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestOnlyTheLeaseThatCompletedMessagesCountsAsCompleted(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	var pid uuid.UUID
	var queue string
	pop := func(worker string, autoAck bool) {
		p := popArgs("g", 3)
		p.Worker, p.AutoAck = worker, autoAck
		require.NotEmpty(t, b.specific(queue, "p", p))
	}
	ack := func(worker string, status store.AckStatus, ids ...uint64) {
		for _, id := range ids {
			out, err := b.ackByHash(t.Context(), pid, "g", worker, hashes(id), statuses(status))
			require.NoError(t, err)
			require.True(t, out.OK, out.Error)
		}
	}
	completed := func(worker string, ids ...uint64) bool {
		at := store.CursorKey{PartitionID: pid, Group: "g"}
		byHash, err := b.store.LeaseCompleted(t.Context(), at, worker, nil, hashes(ids...))
		require.NoError(t, err)
		byEnd, err := b.store.LeaseCompleted(t.Context(), at, worker, ptr(int64(ids[len(ids)-1])), hashes(ids...))
		require.NoError(t, err)
		require.Equal(t, byHash, byEnd)
		return byHash
	}
	begin := func(name string) {
		queue, pid = name, b.partitionOf(name)
		require.False(t, completed("first", 0, 1, 2), "there is no cursor")
		pop("first", false)
		require.False(t, completed("first", 0, 1, 2), "the lease is live")
	}

	begin("completed")
	ack("first", ok, 0, 1, 2)
	pop("second", false)
	ack("second", ok, 3, 4, 5)
	require.True(t, completed("first", 0, 1, 2), "later leases change nothing")
	pop("third", false)
	ack("third", failed, 6)
	pop("fourth", true)
	require.True(t, completed("second", 3, 4, 5), "nor do later failures")

	for name, end := range map[string]func(){
		"expired": func() { b.expireLease(pid, "g") },
		"failed":  func() { ack("first", failed, 0) },
	} {
		begin(name)
		end()
		require.False(t, completed("first", 0, 1, 2), name)
		pop("second", false)
		ack("second", ok, 0, 1, 2)
		pop("third", false)
		ack("third", ok, 3, 4, 5)
		require.False(t, completed("first", 0, 1, 2), name)
		require.True(t, completed("second", 0, 1, 2), name)
		require.True(t, completed("third", 3, 4, 5), name)

		begin(name + ", then autoAck")
		end()
		pop("second", true)
		require.False(t, completed("first", 0, 1, 2), name)
	}

	queue, pid = "dropped", b.Queued(segment("dropped", "p", 0)).PartitionID
	b.configure(queue, `{"maxDeliveries":1,"deadLetterQueue":false,"dlqAfterMaxRetries":false}`, true)
	pop("first", false)
	b.expireLease(pid, "g")
	require.Empty(t, b.specific(queue, "p", popArgs("g", 3)))
	require.Zero(t, b.state(pid, "g").Committed)
	require.False(t, completed("first", 0), "maxDeliveries has dropped the message")
}

func TestACursorRemembers32SupersededLeases(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.partition()
	remembered := func() int64 {
		return b.Count(`SELECT count(*) FROM queen.log_consumers WHERE hashtext('0') = ANY (superseded)`)
	}
	p := popArgs("g", 1)
	for n := range 34 {
		p.Worker = strconv.Itoa(n)
		require.NotEmpty(t, b.specific("q", "p", p))
		b.expireLease(pid, "g")
		require.Equal(t, n >= 1 && n <= 32, remembered() == 1, "after %d redeliveries", n)
	}
}
