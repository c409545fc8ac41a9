package dedup

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestNewRejectsInvalidLimits(t *testing.T) {
	t.Parallel()
	for _, cfg := range []Config{{}, {Bytes: -1}, {Bytes: 1, Wait: -1}, {Bytes: 1, Readers: -1}} {
		_, err := New(cfg, Deps{})
		require.Error(t, err)
	}
}

func TestWarmPartitionIsVerifiedWithoutReading(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.warm(t, partition, 1000)
	for n := range uint64(100) {
		r := b.push(partition, hash(n))
		require.Equal(t, Mark{PartitionID: b.store.id(partition), Window: 3600, Verified: r.end}, b.Mark(t.Context(), partition, hash(1000+n)))
	}
	require.Empty(t, b.store.takeReads())
}

func TestHitListsItsRowAsASuspect(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.warm(t, partition, 10)
	b.push(partition, hashes(1, 2, 3))
	b.push(partition, hashes(4))
	b.push(partition, hashes(5, 6))
	require.Equal(t, []int64{10, 14}, b.Mark(t.Context(), partition, hashes(3, 77, 5, 6, 1)).Suspects)
	require.EqualValues(t, 2, b.metric(t, "queen.dedup.suspects"))
	require.Empty(t, b.Mark(t.Context(), partition, hashes(77)).Suspects)
	m, ok := b.TryMark(partition, hashes(3, 77, 5))
	require.True(t, ok)
	require.Equal(t, b.Mark(t.Context(), partition, hashes(3, 77, 5)), m)
}

func TestRefreshReadsManyPartitionsInOneQuery(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.warm(t, partition, 10)
	partitions := []Partition{partition}
	for _, name := range []string{"old", "new", "new"} {
		partitions = append(partitions, Partition{partition.Tenant, partition.Queue, name})
	}
	b.store.write(partitions[1], hashes(1))
	b.store.takeReads()

	b.Refresh(t.Context(), partitions)
	require.Equal(t, []string{"state"}, b.store.takeReads())
	m, ok := b.TryMark(partitions[1], hashes(1))
	require.True(t, ok)
	require.Zero(t, m.Verified)
	require.Equal(t, []int64{0}, m.Suspects, "the same query has read its ids")
	m, ok = b.TryMark(partitions[2], hashes(1))
	require.True(t, ok)
	require.Equal(t, unverified(), m)
	b.Refresh(t.Context(), partitions)
	require.Empty(t, b.store.takeReads(), "all states are fresh")
}

func TestTryMarkReadsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	_, ok := b.TryMark(partition, hashes(1))
	require.False(t, ok, "a cold partition has to be read")
	require.Empty(t, b.store.takeReads())
	b.warm(t, partition, 10)
	b.push(partition, hashes(1, 2))
	m, ok := b.TryMark(partition, hashes(1))
	require.True(t, ok)
	require.Len(t, m.Suspects, 1)
}

// Invariant generated-ids: generated ids are not looked up, but a client may send one back later.
func TestGeneratedIDsAreCached(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.warm(t, partition, 10)
	minted := random(5)
	r := b.push(partition, minted)
	m := b.Mark(t.Context(), partition, minted[:hashSize])
	require.Equal(t, []int64{r.base}, m.Suspects)
	require.Equal(t, r.end, m.Verified)
}

func TestAWindowOfZeroTakesNoReads(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.windows["orders"] = 0
	for n := range 5 {
		l := Partition{partition.Tenant, "orders", fmt.Sprint(n)}
		b.store.write(l, hash(1))
		require.Equal(t, unverified(), b.Mark(t.Context(), l, hash(1)))
		b.Wrote(l, b.store.id(l), 0, b.clock.Now(), hash(1))
	}
	require.Equal(t, []string{"state"}, b.store.takeReads(), "one read covers all partitions of the queue")
	b.clock.pass(stateTTL)
	b.store.windows["orders"] = 60
	require.Equal(t, store.VerifiedNone, b.Mark(t.Context(), partition, hash(2)).Verified, "the partition does not exist yet")
	l := Partition{partition.Tenant, "orders", "0"}
	b.Mark(t.Context(), l, hash(2))
	require.Equal(t, 60, b.Mark(t.Context(), l, hash(2)).Window)
}

func TestAPartitionIsWarmFromItsFirstSegmentOn(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.windows["orders"] = 60
	require.Equal(t, unverified(), b.Mark(t.Context(), partition, hash(1)))
	b.push(partition, hash(1))
	m := b.Mark(t.Context(), partition, hashes(1, 2))
	require.Equal(t, Mark{PartitionID: b.store.id(partition), Window: 60, Suspects: []int64{0}}, m)
	require.Equal(t, []string{"state"}, b.store.takeReads())
}

// A cold partition is read in pages, and each page is read once regardless of the number of
// callers.
func TestColdPartitionIsReadOnce(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	const ids = 5*pageOffsets + 100
	var want []byte
	for n := 0; n < ids; n += 50 {
		h := random(50)
		b.store.write(partition, h)
		if n%1000 == 0 {
			want = append(want, h[:hashSize]...)
		}
	}
	var all sync.WaitGroup
	marks := make([]Mark, 20)
	for i := range marks {
		all.Go(func() { marks[i] = b.Mark(context.Background(), partition, want) })
	}
	all.Wait()
	last := b.store.partitions[partition].last
	for _, m := range marks {
		require.LessOrEqual(t, last-m.Verified, int64(gapSmall))
		require.GreaterOrEqual(t, len(m.Suspects), len(want)/hashSize-1)
	}
	require.Equal(t, []string{"state", "page", "page", "page", "page", "page"}, b.store.takeReads()[:6])
	for i, after := range b.store.pages {
		require.True(t, i == 0 && after == -1 || after >= b.store.pages[i-1]+pageOffsets, "a page was read twice")
	}
	require.EqualValues(t, 1, b.metric(t, "queen.dedup.hydrations"))
	require.Equal(t, b.used.Load(), b.charged())
}

func TestSmallColdPartitionIsLoadedWithItsState(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.write(partition, random(gapSmall))
	require.EqualValues(t, gapSmall-1, b.Mark(t.Context(), partition, hash(1)).Verified)
	require.Equal(t, []string{"state"}, b.store.takeReads())

	b.store.write(partition, random(gapSmall))
	b.clock.pass(stateTTL)
	require.EqualValues(t, 2*gapSmall-1, b.Mark(t.Context(), partition, hash(2)).Verified, "so are the writes of another broker")
	require.Equal(t, []string{"state"}, b.store.takeReads())

	other := Partition{partition.Tenant, "orders", "b"}
	b.store.write(other, random(gapSmall+1))
	require.EqualValues(t, gapSmall, b.Mark(t.Context(), other, hash(1)).Verified)
	require.Equal(t, []string{"state", "page"}, b.store.takeReads())
}

// Writes by other brokers are read starting from the verified offset, and only once the gap is too
// large to leave to SQL.
func TestCatchingUpIsIncremental(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.warm(t, partition, 10_000)
	b.store.pages = nil
	foreign := b.store.write(partition, hashes(1, 2, 3))
	own := b.push(partition, hash(4))
	m := b.Mark(t.Context(), partition, hashes(2, 4))
	require.Equal(t, Mark{PartitionID: m.PartitionID, Window: 3600, Verified: 9999}, m, "four offsets are left to SQL")
	b.push(partition, random(gapSmall-4))
	require.EqualValues(t, 9999, b.Mark(t.Context(), partition, hash(2)).Verified)
	require.Empty(t, b.store.takeReads())
	last := b.push(partition, random(1))
	m = b.Mark(t.Context(), partition, hashes(2, 4))
	require.Equal(t, []string{"page"}, b.store.takeReads())
	require.Equal(t, []int64{9999}, b.store.pages)
	require.Equal(t, last.end, m.Verified)
	require.Equal(t, []int64{foreign.base, own.base}, m.Suspects)
	require.EqualValues(t, 1, b.metric(t, "queen.dedup.catch_ups"))
}

func TestTheTipIsReadAgainAfterAWhile(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.warm(t, partition, 100)
	b.store.write(partition, random(1000))
	b.clock.pass(stateTTL - 1)
	require.EqualValues(t, 99, b.Mark(t.Context(), partition, hash(1)).Verified)
	b.clock.pass(1)
	require.EqualValues(t, 1099, b.Mark(t.Context(), partition, hash(1)).Verified)
	require.Equal(t, []string{"state", "page"}, b.store.takeReads())

	// Other writers have been seen, so the tip expires sooner.
	b.store.write(partition, random(1000))
	b.clock.pass(busyTTL)
	require.EqualValues(t, 2099, b.Mark(t.Context(), partition, hash(1)).Verified)
	b.clock.pass(busyTTL)
	require.EqualValues(t, 2099, b.Mark(t.Context(), partition, hash(1)).Verified)
	b.store.takeReads()
	b.clock.pass(busyTTL)
	b.Mark(t.Context(), partition, hash(1))
	require.Empty(t, b.store.takeReads(), "the longer lifetime returns when other writers stop")
}

func TestWatermarkBelongsToThePartitionID(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.warm(t, partition, 10)
	b.push(partition, hash(1))
	old := b.store.id(partition)
	b.store.set(func() { delete(b.store.partitions, partition) })
	require.Equal(t, old, b.Mark(t.Context(), partition, hash(1)).PartitionID, "the stale id, which SQL ignores")
	b.store.write(partition, hash(2))
	b.push(partition, hash(3))
	b.Mark(t.Context(), partition, hash(1))
	m := b.Mark(t.Context(), partition, hashes(1, 2))
	require.Equal(t, Mark{PartitionID: b.store.id(partition), Window: 3600, Verified: 1, Suspects: []int64{0}}, m)
	require.NotEqual(t, old, m.PartitionID)

	b.store.set(func() { delete(b.store.partitions, partition) })
	b.store.write(partition, hash(2))
	b.clock.pass(stateTTL)
	b.Mark(t.Context(), partition, hash(1))
	require.Equal(t, b.store.id(partition), b.Mark(t.Context(), partition, hash(1)).PartitionID, "noticed without a write too")
}

func TestRolledBackOffsetsResetTheWatermark(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	lose := func(n int) { // simulates a failover that lost commits
		l := b.store.partitions[partition]
		for range n {
			l.last = l.rows[len(l.rows)-1].base - 1
			l.rows = l.rows[:len(l.rows)-1]
		}
	}
	b.store.write(partition, random(500))
	require.EqualValues(t, 499, b.Mark(t.Context(), partition, hash(9)).Verified)
	b.push(partition, hash(1))
	b.push(partition, hash(2))
	lose(2)
	b.push(partition, hash(3))
	b.push(partition, hash(4))
	b.Mark(t.Context(), partition, hash(1))
	m := b.Mark(t.Context(), partition, hashes(1, 2, 3, 4))
	require.EqualValues(t, 501, m.Verified)
	require.Equal(t, []int64{500, 501}, m.Suspects)
	require.Empty(t, b.Mark(t.Context(), partition, hashes(1, 2)).Suspects)

	lose(1)
	b.clock.pass(stateTTL)
	b.Mark(t.Context(), partition, hash(1))
	require.EqualValues(t, 500, b.Mark(t.Context(), partition, hash(1)).Verified)
}

func TestAChangedWindowIsNoticed(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.windows["orders"] = 60
	b.store.write(partition, hash(1))
	b.clock.pass(100 * time.Second)
	b.store.write(partition, hash(2))
	b.Mark(t.Context(), partition, hash(9))
	require.Empty(t, b.Mark(t.Context(), partition, hash(1)).Suspects)

	b.store.windows["orders"] = 3600
	require.Equal(t, 60, b.Mark(t.Context(), partition, hash(1)).Window, "the stale window, which SQL ignores")
	b.ForgetQueue(partition.Tenant, "orders")
	b.Mark(t.Context(), partition, hash(9))
	m := b.Mark(t.Context(), partition, hash(1))
	require.Equal(t, 3600, m.Window)
	require.Equal(t, []int64{0}, m.Suspects)

	b.store.windows["orders"] = 7200
	b.clock.pass(stateTTL)
	b.Mark(t.Context(), partition, hash(9))
	m = b.Mark(t.Context(), partition, hash(1))
	require.Equal(t, 7200, m.Window, "noticed without a hint too")
	require.Equal(t, []int64{0}, m.Suspects)

	b.store.windows["orders"] = 60
	b.clock.pass(stateTTL)
	b.store.takeReads()
	m = b.Mark(t.Context(), partition, hash(1))
	require.Equal(t, 60, m.Window)
	require.Equal(t, []string{"state"}, b.store.takeReads(), "a shorter window needs no reading")

	b.store.windows["orders"] = 0
	b.clock.pass(stateTTL)
	require.Equal(t, unverified(), b.Mark(t.Context(), partition, hash(1)))
	require.Zero(t, b.metric(t, "queen.dedup.bytes")-b.charged())
}

func TestIDsOlderThanTheWindowAreForgotten(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.windows["orders"] = 60
	b.warm(t, partition, 10)
	first := random(1)
	b.push(partition, first)
	for range 3 {
		b.push(partition, random(blockIDs))
	}
	require.NotEmpty(t, b.find(partition).memory.groups)
	full := b.used.Load()
	b.clock.pass(66 * time.Second)
	require.NotEmpty(t, b.Mark(t.Context(), partition, first).Suspects, "only a newer row triggers expiry")
	b.push(partition, random(10))
	require.Empty(t, b.Mark(t.Context(), partition, first).Suspects)
	require.Empty(t, b.find(partition).memory.groups)
	require.Less(t, b.used.Load(), full)
	require.Equal(t, b.used.Load(), b.charged())
}

func TestForgottenPartitionsAreReloaded(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	other := Partition{partition.Tenant, "other", "a"}
	b.warm(t, partition, 1000)
	b.warm(t, other, 1000)
	b.ForgetQueue(partition.Tenant, "orders")
	b.ForgetQueue(uuid.New(), "other")
	b.Mark(t.Context(), partition, hash(1))
	b.Mark(t.Context(), other, hash(1))
	require.Equal(t, []string{"state", "page"}, b.store.takeReads())
	b.ForgetQueue(partition.Tenant, "other")
	b.ForgetQueue(partition.Tenant, partition.Queue)
	b.ForgetQueue(partition.Tenant, partition.Queue)
	require.Zero(t, b.used.Load())
	require.Zero(t, b.metric(t, "queen.dedup.lanes"))
}

func TestAPageOfAForgottenPartitionIsNotUsed(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.write(partition, random(1000))
	once := sync.OnceFunc(func() {
		b.store.set(func() { delete(b.store.partitions, partition) })
		b.store.write(partition, hashes(1, 2, 3))
		b.ForgetQueue(partition.Tenant, partition.Queue)
	})
	b.store.onRead = func(kind string) {
		if kind == "page" {
			once()
		}
	}
	b.Mark(t.Context(), partition, hash(1))
	m := b.Mark(t.Context(), partition, hash(1))
	require.Equal(t, Mark{PartitionID: b.store.id(partition), Window: 3600, Verified: 2, Suspects: []int64{0}}, m)
	require.Equal(t, b.used.Load(), b.charged())
}

// A write that is reported while a page is being read is cached only once.
func TestAWriteDuringAReadIsAppendedOnce(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.write(partition, random(1000))
	b.store.onRead = func(kind string) {
		if kind == "page" {
			b.store.set(func() { b.store.onRead = nil })
			b.push(partition, hash(1)) // follows a gap, so only the page adds it
		}
	}
	require.EqualValues(t, 1000, b.Mark(t.Context(), partition, hash(2)).Verified)
	for n := range uint64(gapSmall + 1) {
		b.store.write(partition, hash(100+n))
	}
	b.clock.pass(stateTTL)
	b.store.onRead = func(kind string) {
		if kind == "page" {
			b.store.set(func() { b.store.onRead = nil })
			l := b.store.partitions[partition]
			b.Wrote(partition, l.id, 1001, b.clock.Now(), hash(100)) // reported during the read
		}
	}
	m := b.Mark(t.Context(), partition, hashes(1, 100, 101))
	require.Equal(t, []int64{1000, 1001, 1002}, m.Suspects)
	require.EqualValues(t, 1001+gapSmall, m.Verified)
	b.Wrote(partition, m.PartitionID, 1002, b.clock.Now(), hash(101)) // reported after the read
	require.Equal(t, m, b.Mark(t.Context(), partition, hashes(1, 100, 101)))
}

// Mark does not wait for a slow partition to load completely. It first accepts a larger gap, and
// then whatever is verified.
func TestAPushDoesNotWaitForAHugePartition(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	for range 6 {
		b.store.write(partition, random(pageOffsets))
	}
	b.store.write(partition, random(gapLarge))
	b.store.onRead = func(string) { b.clock.pass(200 * time.Millisecond) }
	m := b.Mark(t.Context(), partition, hash(1))
	last := b.store.partitions[partition].last
	require.EqualValues(t, gapLarge, last-m.Verified)
	b.store.takeReads()
	require.Equal(t, last, b.Mark(t.Context(), partition, hash(1)).Verified, "the next call resumes the load")
	require.Equal(t, []string{"page"}, b.store.takeReads())
}

func TestWaitingEndsWithTheContextAndAtTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // the fake clock lets the first caller reach its page in time
		b := setup(t, Config{Wait: 20 * time.Millisecond})
		b.store.write(partition, random(1000))
		release := make(chan struct{})
		b.store.onRead = func(kind string) {
			if kind == "page" {
				<-release
			}
		}
		var holder sync.WaitGroup
		holder.Go(func() { b.Mark(context.Background(), partition, hash(1)) })
		synctest.Wait()
		require.Equal(t, []string{"state", "page"}, b.store.takeReads())
		m := b.Mark(t.Context(), partition, hash(1))
		require.Equal(t, Mark{PartitionID: b.store.id(partition), Window: 3600, Verified: -1}, m)
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		require.Equal(t, m, b.Mark(gone, partition, hash(1)))
		close(release)
		holder.Wait()
		require.NotContains(t, b.log.String(), "WARN", "a timeout is not logged")
	})
}

func TestFailedReadLeavesTheCheckToSQL(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.write(partition, random(1000))
	b.store.err = errDown
	require.Equal(t, unverified(), b.Mark(t.Context(), partition, hash(1)))
	b.Mark(t.Context(), partition, hash(1))
	require.Equal(t, 1, strings.Count(b.log.String(), "WARN"), "one warning a minute")
	require.EqualValues(t, 2, b.metric(t, "queen.dedup.failures"))
	b.store.err = nil
	require.EqualValues(t, 999, b.Mark(t.Context(), partition, hash(1)).Verified)
	b.clock.pass(stateTTL)
	b.store.err = errDown
	require.EqualValues(t, 999, b.Mark(t.Context(), partition, hash(1)).Verified, "the verified range is kept")
	require.Equal(t, 1, strings.Count(b.log.String(), "WARN"))
	b.clock.pass(warnEvery)
	b.Mark(t.Context(), partition, hash(1))
	require.Equal(t, 2, strings.Count(b.log.String(), "WARN"))
}

func TestPurgedRowsAreNotWaitedFor(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.write(partition, random(1000))
	b.store.onRead = func(kind string) {
		if kind == "page" {
			b.store.set(func() { b.store.partitions[partition].rows = nil })
		}
	}
	require.EqualValues(t, 999, b.Mark(t.Context(), partition, hash(1)).Verified)
	require.Equal(t, []string{"state", "page"}, b.store.takeReads())
}

// delayedStore calls meanwhile after it has read a partition's state and before it returns it.
type delayedStore struct {
	Store
	meanwhile func()
}

func (o delayedStore) DedupStates(ctx context.Context, queries []store.DedupQuery, slack, maxOffsets int) ([]*store.DedupState, error) {
	defer o.meanwhile()
	return o.Store.DedupStates(ctx, queries, slack, maxOffsets)
}

func TestLocalWriteDuringAReadDoesNotResetTheEntry(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.store.write(partition, random(500))
	b.Mark(t.Context(), partition, hash(9))
	b.Cache.store = delayedStore{b.store, sync.OnceFunc(func() { b.push(partition, hash(1)) })}
	b.clock.pass(stateTTL)
	b.Mark(t.Context(), partition, hash(9))
	require.Equal(t, []int64{500}, b.Mark(t.Context(), partition, hash(1)).Suspects)
	require.EqualValues(t, 1, b.metric(t, "queen.dedup.hydrations"))
}
