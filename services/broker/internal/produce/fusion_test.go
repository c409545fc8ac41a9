package produce_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/store"
)

func TestAnIdlePartitionIsWrittenAtOnceAndABusyOneAccumulates(t *testing.T) {
	t.Parallel()
	r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
	r.push(part("a", "1"))
	first := r.next() // it did not wait for other requests
	require.Equal(t, []string{"a*1"}, first.partitions())
	for i := range 5 {
		r.push(part("a", fmt.Sprint("a", i)))
		r.accumulated(i + 1)
	}
	r.push(part("b", "1"))
	other := r.next() // a partition in flight stops no other partition
	require.Equal(t, []string{"b*1"}, other.partitions())
	first.commit()
	second := r.next()
	require.Equal(t, []string{"a*5"}, second.partitions(), "one segment for five requests")
	second.commit()
	other.commit()
	r.pending.Wait()
	require.Equal(t, []string{"1", "a0", "a1", "a2", "a3", "a4"}, r.db.partitions["a"], "commit order is arrival order")
	require.Zero(t, produce.Partitions(r.fuser), "idle partitions are forgotten")
}

func TestReadyPartitionsShareABundle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true, 3, limits.AdmissionConfig{})
		r.push(part("a", "1"))
		first := r.next()
		for i, partition := range []string{"b", "c", "d", "e"} {
			r.push(part(partition, "1"))
			r.accumulated(i + 1)
		}
		first.commit()
		second := r.next()
		require.Equal(t, []string{"b*1", "c*1", "d*1"}, second.partitions())
		second.commit()
		third := r.next()
		require.Equal(t, []string{"e*1"}, third.partitions())
		third.commit()
		r.pending.Wait()
	})
}

func TestOneRequestsPartitionsShareABundle(t *testing.T) {
	t.Parallel()
	r := newRig(t, false, produce.BundleMaxDefault, limits.AdmissionConfig{})
	parts := make([]produce.Part, 100)
	for i := range parts {
		parts[i] = part(strconv.Itoa(i), "x")
	}
	r.push(parts...)
	r.pending.Wait()
	require.Len(t, r.db.seen, 1)
	require.Len(t, r.db.seen[0].segments, 100)
}

func TestBundlesGrowWhileTheyWaitForASlot(t *testing.T) {
	t.Parallel()
	r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{Slots: 1})
	release, err := r.gate.Acquire(t.Context(), limits.ClassPop)
	require.NoError(t, err)
	for i, partition := range []string{"a", "b", "c"} {
		r.push(part(partition, "1"))
		r.accumulated(i + 1)
	}
	release()
	all := r.next()
	require.Equal(t, []string{"a*1", "b*1", "c*1"}, all.partitions())
	all.commit()
	r.pending.Wait()
}

func TestPartsThatWaitTooLongAreWithdrawn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{MaxWait: 3 * time.Second})
		first := r.push(part("a", "1"))
		held := r.next()
		parts := []produce.Part{part("a", "2")}
		began := time.Now()
		r.fuser.Push(t.Context(), parts) // returns although the partition stays in flight
		require.Equal(t, 3*time.Second, time.Since(began))
		require.ErrorIs(t, parts[0].Messages[0].Err, limits.ErrOverloaded)
		held.commit()
		r.pending.Wait()
		require.Equal(t, []produce.Outcome{produce.Queued}, outcomes(first), "what was begun is waited for")
		require.Equal(t, []string{"1"}, r.db.partitions["a"])
	})
}

func TestAWideRequestIsNotWithdrawnWhileItProgresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true, 1, limits.AdmissionConfig{MaxWait: 3 * time.Second})
		var parts []produce.Part
		for i := range 10 {
			parts = append(parts, part(strconv.Itoa(i), "x"))
		}
		r.push(parts...)
		for range parts {
			c := r.next()
			time.Sleep(2 * time.Second)
			c.commit()
		}
		r.pending.Wait()
		for _, o := range outcomes(parts) {
			require.Equal(t, produce.Queued, o)
		}
	})
}

func TestRepeatedIDsAcrossRequestsTakeTheResultOfTheFirst(t *testing.T) {
	t.Parallel()
	for name, window := range map[string]int{"window": 3600, "none": 0} {
		r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
		r.db.window = window
		r.push(part("a", "0"))
		held := r.next()
		one := r.push(part("a", "x", "y"))
		r.accumulated(2)
		two := r.push(part("a", "z", "x"))
		r.accumulated(4)
		held.commit()
		r.next().commit()
		r.pending.Wait()
		if window == 0 {
			require.Equal(t, []string{"0", "x", "y", "z", "x"}, r.db.partitions["a"], name)
			require.Equal(t, []produce.Outcome{produce.Queued, produce.Queued}, outcomes(two), name)
			continue
		}
		require.Equal(t, []string{"0", "x", "y", "z"}, r.db.partitions["a"], name)
		require.Equal(t, []produce.Outcome{produce.Queued, produce.Duplicate}, outcomes(two), name)
		require.Equal(t, one[0].Messages[0].Frame.MessageID, two[0].Messages[1].Original, name)
	}
}

func TestALockedPartitionIsWrittenAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t, false, produce.BundleMaxDefault, limits.AdmissionConfig{})
	r.db.result = holdPartition
	r.db.reject = func(segments []store.PushSegment, wait store.LockWait) error {
		if wait != store.SkipLocked && wait < store.LockWait(time.Second) && segments[0].Partition == "held" {
			return errLocked
		}
		return nil
	}
	held, other := r.push(part("held", "1"), part("a", "1")), r.push(part("b", "1"))
	r.pending.Wait()
	require.Equal(t, []produce.Outcome{produce.Queued, produce.Queued, produce.Queued}, append(outcomes(held), outcomes(other)...))
	require.True(t, slices.ContainsFunc(r.db.seen, func(c call) bool {
		return len(c.segments) == 1 && c.segments[0].Partition == "held" && c.wait > store.LockWait(5*time.Second)
	}), "alone, until the deadline")
	require.Zero(t, produce.Partitions(r.fuser))
}

func TestALockedPartitionDelaysNoOther(t *testing.T) {
	t.Parallel()
	r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
	r.pushToHeldPartition()
	alone := r.next() // stays in the database
	require.Greater(t, alone.wait, store.LockWait(time.Second))
	for i := range 3 {
		r.push(part("a", strconv.Itoa(i)))
		r.next().commit()
	}
	r.push(part("held", "2"))
	r.accumulated(1)
	alone.commit()
	r.next().commit() // finds it locked again
	r.next().commit()
	r.pending.Wait()
	require.Equal(t, []string{"1", "2"}, r.db.partitions["held"])
}

func TestHalvesOfARejectedBundleWaitForNoPartition(t *testing.T) {
	timed(t, func(t *testing.T, r *rig) {
		r.db.result = holdPartition
		r.db.reject = r.db.rejectPoison
		parts := r.push(part("held", "1"), part("a", "1"), part("b", "poison"), part("c", "1"))
		r.pending.Wait()
		require.Equal(t, []produce.Outcome{produce.Queued, produce.Queued, produce.Failed, produce.Queued}, outcomes(parts))
		last := len(r.db.seen) - 1
		require.Equal(t, []string{"held*1"}, r.db.seen[last].partitions())
		for _, c := range r.db.seen[:last] {
			require.Equal(t, store.SkipLocked, c.wait, c.partitions())
		}
	})
}

func TestLatePartsDoNotWaitForASlowBundle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
		r.push(part("slow", "1"))
		slow := r.next()
		for _, partition := range []string{"a", "b"} {
			time.Sleep(time.Second)
			began := time.Now()
			r.push(part(partition, "1"))
			r.next().commit()
			require.Zero(t, time.Since(began))
		}
		slow.commit()
		r.pending.Wait()
	})
}

func TestLockedPartitionsKeepNoOtherFromBeingWrittenAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
		produce.LimitAlone(r.fuser, 1)
		r.pushToHeldPartition()
		held := r.next()
		r.fuser.Watermarks = new(coldMarks)
		cold := r.push(part("cold", "1"))
		r.next().commit()
		held.commit()
		r.pending.Wait()
		require.Equal(t, []produce.Outcome{produce.Queued}, outcomes(cold))
	})
}

func TestNewPartitionsOfAQueueThatIsBeingCreatedStayOutOfRounds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
		r.push(part("a", "1"))
		r.next().response <- errLocked
		first := r.next()
		r.push(part("b", "1"))
		second := r.next()
		first.commit()
		second.commit()
		r.pending.Wait()
		synctest.Wait()
		r.push(part("c", "1"))
		later := r.next()
		later.commit()
		r.pending.Wait()
		require.Greater(t, second.wait, store.LockWait(time.Second))
		require.Equal(t, store.SkipLocked, later.wait)
	})
}

// pushToHeldPartition makes a push find its partition locked twice, so that its next call is alone.
func (r *rig) pushToHeldPartition() {
	r.db.result = holdPartition
	r.push(part("held", "1"))
	r.next().commit()
	r.next().response <- errLocked
}

// holdPartition responds as if another transaction had locked the partition "held".
func holdPartition(s store.PushSegment, wait store.LockWait) (store.PushVerdict, bool) {
	return store.PushVerdict{Status: store.PushBusy}, s.Partition == "held" && wait == store.SkipLocked
}

func TestABundleQueuesForASlotWhileNoMoreRequestsMay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, false, produce.BundleMaxDefault, limits.AdmissionConfig{Slots: 1, MaxWaiting: 1})
		release, err := r.gate.Acquire(t.Context(), limits.ClassPop)
		require.NoError(t, err)
		leave, err := r.gate.Enter(t.Context(), limits.ClassPush)
		require.NoError(t, err)
		defer leave()
		parts := r.push(part("a", "1"))
		synctest.Wait() // would block for ever if the bundle kept retrying
		release()
		r.pending.Wait()
		require.Equal(t, []produce.Outcome{produce.Queued}, outcomes(parts))
	})
}

// coldMarks must load every watermark, and the first load takes long.
type coldMarks struct {
	unverified
	read atomic.Bool
}

func (*coldMarks) TryMark(produce.Key, []byte) (dedup.Mark, bool) {
	return dedup.Mark{}, false
}

func (m *coldMarks) Mark(context.Context, produce.Key, []byte) dedup.Mark {
	if !m.read.Swap(true) {
		time.Sleep(time.Second)
	}
	return dedup.Mark{Verified: -1}
}

func TestPiecesOfARejectedSegmentKeepTheirOrderInAColdPartition(t *testing.T) {
	timed(t, func(t *testing.T, r *rig) {
		r.fuser.Watermarks, r.db.reject = new(coldMarks), r.db.rejectPoison
		p := part("a", "1", "2", "poison", "3")
		p.GeneratedIDs = true
		r.push(p)
		r.pending.Wait()
		require.Equal(t, []string{"1", "2", "3"}, r.db.partitions["a"])
	})
}

func TestAPoisonMessageIsIsolatedByHalves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // partition b waits only while the first bundle is not slow
		r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
		r.push(part("a", "0"))
		held := r.next()
		ids := make([]string, 100)
		for i := range ids {
			ids[i] = strconv.Itoa(i)
		}
		ids[37] = "poison"
		mixed := r.push(part("a", ids...), part("b", "1"))
		r.accumulated(101)
		neighbour := r.push(part("a", "n"))
		r.accumulated(102)
		r.db.reject = r.db.rejectPoison
		held.commit()
		done := make(chan struct{})
		go func() { r.pending.Wait(); close(done) }()
		for over := false; !over; {
			select {
			case c := <-r.db.calls:
				c.commit()
			case <-done:
				over = true
			}
		}
		want := append([]string{"0"}, ids...)
		want = append(slices.DeleteFunc(want, func(id string) bool { return id == "poison" }), "n")
		require.Equal(t, want, r.db.partitions["a"], "all others, in order")
		require.Equal(t, produce.Failed, mixed[0].Messages[37].Outcome)
		require.ErrorIs(t, mixed[0].Messages[37].Err, errRigRejected)
		require.Equal(t, produce.Queued, mixed[1].Messages[0].Outcome)
		require.Equal(t, produce.Queued, neighbour[0].Messages[0].Outcome)
		require.Less(t, len(r.db.seen), 24, "by halves")
	})
}

func TestARequestFullOfPoisonFailsNoOtherRequest(t *testing.T) {
	timed(t, func(t *testing.T, r *rig) {
		r.db.window, r.db.reject = 0, r.db.rejectPoison
		poison := slices.Repeat([]string{"poison"}, 4*produce.MaxSplits)
		var good []produce.Part
		for _, p := range []produce.Part{
			part("a", "ahead"), part("a", "before"), part("a", poison...), part("a", "between"), part("a", poison...),
			part("a", "behind"), part("b", poison...), part("c", "beside"),
		} {
			if r.push(p); len(p.Messages) == 1 {
				good = append(good, p)
			}
			synctest.Wait()
		}
		r.pending.Wait()
		require.Equal(t, slices.Repeat([]produce.Outcome{produce.Queued}, len(good)), outcomes(good))
		require.Equal(t, []string{"ahead", "before", "between", "behind"}, r.db.partitions["a"])
		require.Less(t, len(r.db.seen), 3*produce.MaxSplits)
	})
}

func TestARejectionOfEverythingIsNotRepeatedForEach(t *testing.T) {
	t.Parallel()
	r := newRig(t, false, produce.BundleMaxDefault, limits.AdmissionConfig{})
	r.db.reject = func([]store.PushSegment, store.LockWait) error { return errRigRejected }
	ids := make([]string, 1000)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	parts := r.push(part("a", ids...))
	r.pending.Wait()
	for _, o := range outcomes(parts) {
		require.Equal(t, produce.Failed, o)
	}
	require.LessOrEqual(t, len(r.db.seen), 2*produce.MaxSplits+1)
}

func TestOnlyTheFirstSubmissionOfGeneratedIDsSkipsDedup(t *testing.T) {
	t.Parallel()
	r := newRig(t, false, produce.BundleMaxDefault, limits.AdmissionConfig{})
	var verified []int64
	r.db.reject = func(segments []store.PushSegment, _ store.LockWait) error {
		verified = append(verified, segments[0].Verified)
		if len(verified) == 1 {
			return errLocked // a definite abort
		}
		return nil
	}
	p := part("a", uuid.NewString())
	p.GeneratedIDs = true
	r.push(p)
	r.pending.Wait()
	require.Equal(t, []int64{store.VerifiedMinted, store.VerifiedNone}, verified)
}

// Many requests write to few partitions while bundles fail in every possible way. Each message
// reported as queued must be stored once, in its client's order.
func TestNothingIsLostRepeatedOrReordered(t *testing.T) {
	t.Parallel()
	r := newRig(t, false, 4, limits.AdmissionConfig{Slots: 4})
	r.db.result = func(_ store.PushSegment, wait store.LockWait) (store.PushVerdict, bool) {
		return store.PushVerdict{Status: store.PushBusy}, wait == store.SkipLocked && rand.IntN(4) == 0
	}
	r.db.reject = func(segments []store.PushSegment, _ store.LockWait) error {
		switch {
		case rand.IntN(10) == 0:
			return errLocked
		case len(segments) > 1 && rand.IntN(10) == 0:
			return errRigRejected
		}
		return nil
	}
	const clients, rounds, partitions = 24, 40, 5
	var wg sync.WaitGroup
	for c := range clients {
		wg.Go(func() {
			for n := range rounds {
				var parts []produce.Part
				for _, partition := range rand.Perm(partitions)[:1+rand.IntN(partitions)] {
					parts = append(parts, part(strconv.Itoa(partition), fmt.Sprintf("%d/%d", c, n)))
				}
				r.fuser.Push(context.Background(), parts)
				for _, o := range outcomes(parts) {
					if o != produce.Queued {
						t.Errorf("outcome %d", o)
					}
				}
			}
		})
	}
	wg.Wait()
	for partition, ids := range r.db.partitions {
		last := make(map[string]int)
		for _, id := range ids {
			client, text, _ := strings.Cut(id, "/")
			n, err := strconv.Atoi(text)
			require.NoError(t, err)
			before, seen := last[client]
			require.True(t, !seen || n > before, "partition %s: %s after %d", partition, id, before)
			last[client] = n
		}
	}
	require.Eventually(t, func() bool { return produce.Partitions(r.fuser) == 0 }, 10*time.Second, time.Millisecond)
}

// notedMarks records the calls of Wrote by partition and base offset.
type notedMarks struct {
	unverified
	mu      sync.Mutex
	written []string
}

func (m *notedMarks) Wrote(partition produce.Key, _ uuid.UUID, base int64, _ time.Time, hashes []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.written = append(m.written, fmt.Sprintf("%s@%d*%d", partition.Partition, base, len(hashes)/16))
}

func TestOnlyStoredSegmentsReachTheDedupCache(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
		marks := new(notedMarks)
		r.fuser.Watermarks, r.db.result = marks, holdPartition
		r.push(part("a", "1", "2"), part("held", "1"))
		r.next().commit()
		alone := r.next()
		synctest.Wait()
		require.Equal(t, []string{"a@0*2"}, marks.written, "a skipped partition has stored nothing")
		alone.commit()
		r.pending.Wait()
		synctest.Wait()
		require.Equal(t, []string{"a@0*2", "held@0*1"}, marks.written)
	})
}

func TestAPartitionThatFindsNoSlotOutsideItsBundleIsOverload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{Slots: 1, MaxWait: time.Minute})
		r.db.result = holdPartition
		parts := r.push(part("held", "1"))
		r.next().commit()
		last := r.next()
		go func() { _, _ = r.gate.Acquire(t.Context(), limits.ClassPush) }() // takes the next slot and keeps it
		synctest.Wait()
		last.response <- errLocked
		r.pending.Wait()
		require.ErrorIs(t, parts[0].Messages[0].Err, limits.ErrOverloaded)
	})
}
