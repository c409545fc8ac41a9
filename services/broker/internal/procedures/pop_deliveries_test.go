package procedures_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

// crash expires every lease.
func (b *popBench) crash() {
	b.Exec(`UPDATE queen.log_consumers SET lease_expires_at = now() - interval '1 second' WHERE worker_id IS NOT NULL`)
}

// complete acks the lease of group g up to an offset, without naming the lease.
func (b *popBench) complete(pid uuid.UUID, upto int64, keepLease bool) {
	b.Exec(`SELECT queen.log_ack_at_v1($1, 'g', '', $2, TRUE, 1, FALSE, $3)`, pid, upto, keepLease)
}

func (b *popBench) givenUp() int64 {
	return b.Count(`SELECT count(*) FROM queen.log_consumers WHERE given_up_offset > committed`)
}

func TestMaxDeliveriesBlamesOnlyAMessageThatWasAlone(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.lay("q", "p", laid{0, 3, hour, nil}, laid{3, 2, hour, nil})
	b.option("q", "max_deliveries", 2)
	var met []store.GivenUp
	pop := func() []span {
		r := b.must(b.store.PopSpecific(t.Context(), "q", "p", popArgs("g", 3)))
		require.False(t, r.Miss.Contended, "a broker would retry and then reject the pop")
		met = append(met, r.GivenUp...)
		return spans(r.Claimed)
	}

	require.Equal(t, []span{{"p", 0, 2}}, pop())
	b.complete(pid, 0, true)
	b.crash()
	require.Equal(t, []span{{"p", 1, 1}}, pop())
	b.crash()
	require.Equal(t, []span{{"p", 1, 1}}, pop(), "one expiry is below the limit")
	b.crash()
	b.complete(pid, 1, false) // the ack is late, but comes before the next claim

	for range 2 {
		require.Equal(t, []span{{"p", 2, 2}}, pop(), "the count starts again for each message")
		b.crash()
	}
	require.Empty(t, met)
	for range 2 { // every claim reports it until its dead letter is stored
		met = nil
		require.Empty(t, pop())
		require.Equal(t, []store.GivenUp{{
			Queue: "q", Partition: "p", PartitionID: pid, Offset: 2,
			Error: "maxDeliveries (2) reached: the lease of this message expired 2 times without an ack",
		}}, met)
		b.option("q", "max_deliveries", 0)
	}

	b.option("q", "max_deliveries", 2)
	b.start(pid, "g", 2)
	require.Equal(t, []span{{"p", 3, 4}}, pop(), "batches are whole again past the expired one")
}

func TestMaxDeliveriesWithOneLeaseOnSeveralPartitions(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "a", laid{0, 1, hour, nil})
	good := b.lay("q", "b", laid{0, 1, hour, nil})
	b.option("q", "max_deliveries", 1)
	var met []store.GivenUp
	p := popArgs("g", 10)
	claim := func(partitions ...string) (names []string) {
		r := b.list("q", partitions, p)
		met = append(met, r.GivenUp...)
		for _, c := range r.Claimed {
			names = append(names, c.Partition)
		}
		return names
	}

	require.Equal(t, []string{"a", "b"}, claim("a", "b"))
	b.crash()
	other := b.lay("q", "c", laid{0, 1, hour, nil})
	require.Equal(t, []string{"c"}, claim("c", "a", "b"), "a suspect joins no other partition")
	b.complete(other, 0, false)
	require.Equal(t, []string{"a"}, claim("a", "b"), "no other partition joins a suspect")
	b.crash()
	require.Equal(t, []string{"b"}, claim("a", "b"))
	require.Len(t, met, 1)
	require.Equal(t, "a", met[0].Partition)
	b.complete(good, 0, false)
	require.Equal(t, int64(1), b.givenUp())
}

func TestMaxDeliveriesCountsFromWhenItIsSet(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p", laid{0, 2, hour, nil})
	for range 3 {
		require.Equal(t, []span{{"p", 0, 1}}, b.specific("q", "p", popArgs("g", 10)), "without the option, an expiry changes nothing")
		b.crash()
	}
	b.option("q", "max_deliveries", 1)
	p := popArgs("g", 10)
	p.MaxBytes = 1
	require.Equal(t, []span{{"p", 0, 0}}, b.specific("q", "p", p), "a suspect is delivered whatever its size")
}

func TestMaxDeliveriesDropsOrHalts(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	for _, q := range []string{"drop", "halt"} {
		b.lay(q, "p", laid{0, 2, hour, nil})
		b.option(q, "max_deliveries", 1)
		b.option(q, "dead_letter_queue", false)
		b.option(q, "dlq_after_max_retries", false)
		require.Equal(t, []span{{"p", 0, 0}}, b.specific(q, "p", popArgs("g", 1)))
	}
	b.option("halt", "on_exhausted", "halt")
	b.crash()
	require.Equal(t, []span{{"p", 1, 1}}, b.specific("drop", "p", popArgs("g", 1)))
	require.Empty(t, b.specific("halt", "p", popArgs("g", 1)))
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_consumers WHERE halted_offset = 0 AND committed = -1
		AND worker_id IS NULL AND failed_attempts = 1 AND failed_at IS NOT NULL AND last_error LIKE 'maxDeliveries (1)%'`))
	require.Zero(t, b.givenUp())
}

func TestMaxDeliveriesDoesNotBlameTheMessageThatReplacesAnother(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p", laid{0, 3, hour, nil}, laid{3, 2, 0, nil})
	b.option("q", "max_deliveries", 2)
	b.option("q", "delayed_processing", 600)
	p := conflating(true)

	require.Equal(t, []span{{"p", 2, 2}}, b.specific("q", "p", p))
	b.crash()
	b.option("q", "delayed_processing", 0)
	for range 2 {
		require.Equal(t, []span{{"p", 4, 4}}, b.specific("q", "p", p))
		b.crash()
	}
	r := b.must(b.store.PopSpecific(t.Context(), "q", "p", p))
	require.Empty(t, r.Claimed)
	require.Len(t, r.GivenUp, 1)
	require.Equal(t, int64(4), r.GivenUp[0].Offset)
}
