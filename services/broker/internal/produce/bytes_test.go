package produce_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/wire"
)

const mib = 1 << 20

// noise returns an incompressible payload. It is not JSON, which this layer does not check.
func noise(size int) string {
	raw := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte([]byte(fmt.Sprintf("%032d", rand.Int64())))).Read(raw) // never fails
	return string(raw)
}

func noises(sizes ...int) (payloads []string) {
	for _, size := range sizes {
		payloads = append(payloads, noise(size))
	}
	return payloads
}

// partitionOf returns items for one partition, each with its index as its transaction id.
func partitionOf(payloads []string) (items []wire.PushItem) {
	for i, payload := range payloads {
		items = append(items, item("q", "a", fmt.Sprint(i), payload))
	}
	return items
}

// counts checks every call against the byte limit and returns the number of messages in each.
func (b *bundle) counts(t *testing.T) (counts []int) {
	t.Helper()
	for _, call := range b.store.calls {
		size, count := 0, 0
		for _, s := range call {
			size, count = size+len(s.Blob), count+s.Count
		}
		require.True(t, size <= produce.MaxBundleBytes || count == 1, "%d bytes of %d messages", size, count)
		counts = append(counts, count)
	}
	return counts
}

// requireStored checks that the partition holds exactly the items, in order.
func (b *bundle) requireStored(t *testing.T, items []wire.PushItem) {
	t.Helper()
	frames := b.stored(t, "q", "a")
	require.Len(t, frames, len(items))
	for i := range frames {
		require.Equal(t, items[i].TransactionID, frames[i].TransactionID)
		require.True(t, slices.Equal(items[i].Payload, frames[i].Payload), "payload %d", i)
	}
}

func TestBundlesStayWithinTheByteLimit(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{})
	rs := b.push(t, item("q", "a", "", noise(3*mib)), item("q", "b", "", noise(3*mib)),
		item("q", "c", "", noise(3*mib)), item("q", "huge", "", noise(9*mib)), item("q", "d", "", "1"))
	require.Equal(t, slices.Repeat([]string{"queued"}, 5), statuses(rs))
	// Bundles for different partitions are unordered, because the next one starts while a slow one
	// still runs.
	require.ElementsMatch(t, []int{2, 1, 1, 1}, b.counts(t), "a and b; c; huge; d")
}

func TestPartitionIsSplitOnlyAboveTheByteLimit(t *testing.T) { //nolint:tparallel // each subtest holds many MiB
	t.Parallel()
	const framing = 1024 // an upper bound on what frames and blob add to two payloads
	same := strings.Repeat("a", 3*mib)
	for name, c := range map[string]struct {
		payloads []string
		counts   []int
	}{
		"just below":                    {noises(4*mib, 4*mib-framing), []int{2}},
		"just above":                    {noises(4*mib, 4*mib), []int{1, 1}},
		"above only until it is packed": {[]string{same, same, same}, []int{3}},
		"twice the bound":               {noises(slices.Repeat([]int{mib}, 16)...), []int{7, 7, 2}},
		"one message is larger":         {noises(1, 9*mib, 1), []int{1, 1, 1}},
		"its end compresses worse":      {append([]string{same, same, same}, noises(3*mib, 3*mib, 3*mib)...), []int{4, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			if len(c.payloads) > 3 { // 16 MiB or more, which is slow under the race detector
				longtest.Skip(t)
			}
			t.Parallel()
			b, items := setup(t, config.Engine{PushDeadline: time.Hour}), partitionOf(c.payloads)
			require.Equal(t, slices.Repeat([]string{"queued"}, len(items)), statuses(b.push(t, items...)))
			require.Equal(t, c.counts, b.counts(t))
			b.requireStored(t, items)
		})
	}
}

func TestOutageFailsAllLaterPieces(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, items := setup(t, config.Engine{}), partitionOf(noises(5*mib, 5*mib, 5*mib))
		b.store.fail = func(call int, segments []store.PushSegment) (bool, error) {
			if call > 1 && slices.Equal(segments[0].Hashes, b.store.calls[1][0].Hashes) {
				return false, pgdb.ErrPool // fail every attempt of the second piece
			}
			return true, nil
		}
		require.Equal(t, []string{"queued", "failed", "failed"}, statuses(b.push(t, items...)))
		b.requireStored(t, items[:1])

		b.store.fail = nil
		require.Equal(t, []string{"duplicate", "queued", "queued"}, statuses(b.push(t, items...)))
		b.requireStored(t, items)
	})
}

func TestOutageFailsLaterPiecesAfterADuplicate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, items := setup(t, config.Engine{}), partitionOf(noises(5*mib, 1, 5*mib))
		b.push(t, items[1])
		b.store.fail = func(call int, segments []store.PushSegment) (bool, error) {
			if call > 2 && slices.Equal(segments[0].Hashes, b.store.calls[1][0].Hashes[:16]) {
				return false, pgdb.ErrPool // fail the first piece once its duplicate is removed
			}
			return true, nil
		}
		require.Equal(t, []string{"failed", "duplicate", "failed"}, statuses(b.push(t, items...)))
	})
}

func TestRejectedPieceDoesNotFailOthers(t *testing.T) {
	t.Parallel()
	b := setup(t, config.Engine{PushDeadline: time.Hour})
	b.store.fail = failFirst(errRejected)
	items := partitionOf(noises(5*mib, 5*mib))
	require.Equal(t, []string{"failed", "queued"}, statuses(b.push(t, items...)))
	b.requireStored(t, items[1:])
}
