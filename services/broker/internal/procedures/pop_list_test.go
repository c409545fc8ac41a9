package procedures_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// Random pairs of queues differ only in a delay that has already passed. Pops of both must return
// the same slices and states, and write the same cursors.
func TestElapsedDelayDoesNotChangeAClaim(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	for n := range longtest.Pick(12, 100) {
		rng := rand.New(rand.NewPCG(7, uint64(n)))
		queues := [2]string{fmt.Sprintf("plain-%d", n), fmt.Sprintf("delayed-%d", n)}
		names := b.mirrored(rng, queues)
		b.option(queues[1], "delayed_processing", 1)
		for i := range 4 {
			p := store.Pop{
				Tenant: store.DefaultTenant(), Group: "g", Worker: fmt.Sprint("w", i), SubMode: "all",
				Budget: rng.IntN(40), MaxPartitions: []int{0, 1 + rng.IntN(3), 2, len(names)}[rng.IntN(4)],
				AutoAck: rng.IntN(2) == 0, LeaseSeconds: []int{0, -1, 7}[rng.IntN(3)], MaxBytes: []int64{0, 1, int64(rng.IntN(4000))}[rng.IntN(3)],
			}
			rng.Shuffle(len(names), func(i, k int) { names[i], names[k] = names[k], names[i] })
			skip := rng.IntN(2) == 0
			plain, err := b.store.PopList(t.Context(), queues[0], names, skip, p)
			require.NoError(t, err)
			delayed, err := b.store.PopList(t.Context(), queues[1], names, skip, p)
			require.NoError(t, err)
			require.Equal(t, ordered(plain), ordered(delayed), "queue %d, pop %d: %+v", n, i, p)
			require.Equal(t, b.readings(queues[1]), b.readings(queues[0]), "queue %d, pop %d: %+v", n, i, p)
			if rng.IntN(2) == 0 {
				b.Exec(`UPDATE queen.log_consumers SET lease_expires_at = now() - interval '1 second' WHERE worker_id = 'w0'`)
			}
		}
	}
}

// mirrored creates the same random partitions in two queues. They include partly consumed
// segments, gaps, leases, missing cursors, and partitions that are drained, emptied by retention
// or missing.
func (b *popBench) mirrored(rng *rand.Rand, queues [2]string) []string {
	b.t.Helper()
	names := []string{"missing"}
	for i := range 1 + rng.IntN(6) {
		name := fmt.Sprintf("partition-%d", i)
		names = append(names, name)
		var segs []laid
		base := int64(rng.IntN(2) * 5)
		for range rng.IntN(5) {
			n := int64(1 + rng.IntN(9))
			segs = append(segs, laid{base, n, hour, header(rng, int(n))})
			base += n + int64(rng.IntN(3)/2*4)
		}
		committed, special := int64(rng.IntN(int(base)+1))-1, rng.IntN(12)
		for _, q := range queues {
			pid := b.lay(q, name, segs...)
			if special > 1 {
				b.start(pid, "g", committed)
			}
			switch special {
			case 2:
				b.Exec(`DELETE FROM queen.log_segments WHERE partition_id = $1`, pid)
			case 3, 4:
				b.Exec(`UPDATE queen.log_consumers SET worker_id = 'other', batch_end = committed + 1, attempt_offset = committed + 1,
					attempt_count = 1, lease_expires_at = now() + interval '1 hour' WHERE partition_id = $1`, pid)
			}
		}
	}
	option, value := []string{"delayed_processing", "window_buffer", "lease_time"}[rng.IntN(3)], []int{0, 0, 0, 5}[rng.IntN(4)]
	unknown := rng.IntN(8) == 0
	for _, q := range queues {
		b.option(q, option, value)
		if !unknown {
			b.registered(q, "g")
		}
	}
	return names
}

// header returns a short blob that declares its decoded size in a randomly chosen format.
func header(rng *rand.Rand, n int) []byte {
	switch rng.IntN(5) {
	case 0:
		return []byte{1} // not zstd
	case 1:
		return []byte{0x28, 0xb5, 0x2f, 0xfd, 0x20, byte(n * 20), 1, 2, 3}
	case 2:
		return []byte{0x28, 0xb5, 0x2f, 0xfd, 0x60, byte(n), 1, 2, 3}
	case 3:
		return []byte{0x28, 0xb5, 0x2f, 0xfd, 0xa0, byte(n), 3, 0, 0, 1, 2}
	default:
		return []byte{0x28, 0xb5, 0x2f, 0xfd, 0x20, byte(n * 20)}
	}
}

// ordered clears the fields that differ between two equal queues, and sorts the states.
func ordered(r store.PopResult) store.PopResult {
	r = neutral(r)
	for i := range r.States {
		if !r.States[i].Until.IsZero() {
			r.States[i].Until = time.Unix(1, 0)
		}
	}
	slices.SortFunc(r.States, func(a, b store.CandidateState) int { return cmp.Compare(a.Partition, b.Partition) })
	if len(r.Claimed) == 0 {
		r.Claimed = nil
	}
	return r
}

// readings describes the cursors of a queue that have delivered messages. It ignores the others,
// because a claim may create more cursors than it uses.
func (b *popBench) readings(queue string) (text string) {
	b.t.Helper()
	b.One([]any{&text}, `SELECT COALESCE(string_agg(format('%s: %s %s %s %s %s %s %s', p.name, c.committed, c.batch_end, c.worker_id,
			c.attempt_offset, c.attempt_count, c.total_consumed, round(extract(epoch FROM c.lease_expires_at - c.lease_acquired_at))),
			E'\n' ORDER BY p.name), '')
		FROM queen.log_consumers AS c JOIN queen.log_partitions AS p ON p.id = c.partition_id JOIN queen.queues AS q ON q.id = p.queue_id
		WHERE q.name = $1 AND (c.worker_id IS NOT NULL OR c.attempt_count > 0 OR c.total_consumed > 0)`, queue)
	return text
}

func listArgs(budget, partitions int) store.Pop {
	p := popArgs("g", budget)
	p.MaxPartitions, p.SubMode, p.LeaseSeconds = partitions, "all", 60
	return p
}

func states(r store.PopResult) map[string]string {
	out := map[string]string{}
	for _, s := range r.States {
		out[s.Partition] = s.State
		if s.Locked {
			out[s.Partition] = "locked"
		}
	}
	return out
}

func TestListPopLocksNoMoreThanItClaims(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.partitions(10, "a", "b", "c", "d")
	b.Undone(func(ctx context.Context, tx pgx.Tx) {
		_, err := tx.Exec(ctx, `SELECT * FROM queen.log_pop_list_v1('q', 'g', ARRAY['a', 'b', 'c', 'd'], 15, 60, 'w', FALSE, 0, 'all', '')`)
		require.NoError(t, err)

		other := b.list("q", []string{"a", "b", "c", "d"}, listArgs(100, 4))
		require.Equal(t, []span{{"c", 0, 9}, {"d", 0, 9}}, spans(other.Claimed))
		require.Equal(t, map[string]string{"a": "locked", "b": "locked", "c": "took", "d": "took"}, states(other))
		for _, s := range other.States {
			require.Equal(t, s.Locked, !s.Until.IsZero(), "only a locked partition has a retry time")
		}
	})
	require.Equal(t, []span{{"a", 0, 9}}, spans(b.list("q", []string{"a", "b"}, listArgs(100, 1)).Claimed))
}

// A partition without a cursor, or one that retention has emptied, is handled in its place in the
// list.
func TestListPopHandlesNewAndEmptiedPartitionsInOrder(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.start(b.lay("q", "old", laid{0, 5, hour, nil}), "g", -1)
	b.lay("q", "new", laid{0, 3, hour, nil})
	b.lay("q", "another", laid{0, 1, hour, nil})
	emptied := b.lay("q", "emptied", laid{0, 9, hour, nil})
	b.start(emptied, "g", 2)
	b.Exec(`DELETE FROM queen.log_segments WHERE partition_id = $1`, emptied)
	b.registered("q", "g")
	names := []string{"new", "emptied", "old", "another"}
	first := b.list("q", names, listArgs(100, 2))
	require.Equal(t, []span{{"new", 0, 2}, {"old", 0, 4}}, spans(first.Claimed))
	require.Equal(t, map[string]string{"new": "took", "emptied": "empty", "old": "took"}, states(first))
	require.Equal(t, int64(8), b.cursor(emptied, "g").Committed)
	second := b.list("q", names, listArgs(100, 4))
	require.Equal(t, []span{{"another", 0, 0}}, spans(second.Claimed))
	require.Equal(t, map[string]string{"new": "leased", "emptied": "empty", "old": "leased", "another": "took"}, states(second))
	third := b.list("q", names, listArgs(100, 4))
	require.Empty(t, third.Claimed)
	require.Equal(t, map[string]string{"new": "leased", "emptied": "empty", "old": "leased", "another": "leased"}, states(third))
}

func TestListPopQuotesEveryName(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	const odd = "\"},{\\ \n\u00e9"
	b.start(b.lay("q", odd, laid{0, 2, hour, nil}), "g", -1)
	r := b.list("q", []string{odd + odd, odd, odd}, listArgs(100, 4))
	require.Equal(t, []span{{odd, 0, 1}}, spans(r.Claimed))
	require.Equal(t, map[string]string{odd: "took", odd + odd: "empty"}, states(r))
	require.True(t, r.Unseeded)
}
