package hotlist

import (
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/store"
)

const manyPartitions = 100_000

// heapAlive returns the live heap size after a garbage collection.
func heapAlive() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// manyRefs returns partitions with random ids, in ascending order as a rescan lists them.
func manyRefs(n int) []store.PartitionRef {
	refs := make([]store.PartitionRef, n)
	for i := range refs {
		id := uuid.New()
		id[0], id[1], id[2], id[3] = 0, byte(i>>16), byte(i>>8), byte(i)
		refs[i] = store.PartitionRef{ID: id, Name: fmt.Sprintf("partition-%06d", i)}
	}
	return refs
}

// TestMemoryPerPartition measures the memory of 100,000 partitions with known ids, for one group
// and for two. It is not parallel, because other tests would allocate during the measurement.
func TestMemoryPerPartition(t *testing.T) {
	b := setup(t, config.Hotlist{})
	b.store.partitions["q/g"] = manyRefs(manyPartitions)
	b.store.partitions["q/h"] = b.store.partitions["q/g"]

	names := namesAlone(b.store.partitions["q/g"])
	before := heapAlive()
	b.reseed()
	one := heapAlive() - before
	require.NoError(t, b.Reseed(t.Context(), tenant, "q", "h"))
	two := heapAlive() - before
	require.Equal(t, manyPartitions, b.snapshot().partitions)
	per := func(n int64) float64 { return float64(n) / manyPartitions }
	t.Logf("bytes per partition: %.1f in total, %.1f for the name, %.1f for a second group", per(one), per(names), per(two-one))
	require.LessOrEqual(t, per(one-names), 64.0)
	require.LessOrEqual(t, per(two-one), 32.0)
}

// namesAlone returns the heap size of the partition names alone.
func namesAlone(refs []store.PartitionRef) int64 {
	before := heapAlive()
	headers := make([]string, 0, len(refs))
	for _, ref := range refs {
		headers = append(headers, strings.Clone(ref.Name))
	}
	alive := heapAlive()
	runtime.KeepAlive(headers)
	return alive - before
}

// cpu reports the processor time per operation, because wall time is unreliable on a busy machine.
func cpu(b *testing.B) (stop func()) {
	used := func() int64 {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
		return u.Utime.Nano() + u.Stime.Nano()
	}
	began := used()
	return func() { b.ReportMetric(float64(used()-began)/float64(b.N), "cpu-ns/op") }
}

// BenchmarkCheckoutReturn claims from 100 active partitions among few or many.
func BenchmarkCheckoutReturn(b *testing.B) {
	for _, partitions := range []int{100, manyPartitions} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) {
			l := setup(b, config.Hotlist{})
			refs := manyRefs(partitions)
			l.store.partitions["q/g"] = refs
			l.reseed()
			l.drainIDs(refs)
			l.deps.Waker = noopWaker{}
			for i := range 100 {
				l.Mark(tenant, "q", refs[i*(partitions/100)].Name, 1)
			}
			var vs [64]Result
			b.ReportAllocs()
			defer cpu(b)()
			for b.Loop() {
				c, _ := l.Checkout(tenant, "q", "g", 2, 1000, nil)
				for i, p := range c.Partitions() {
					vs[i] = Result{Partition: p, Kind: TookAutoAck, LastOffset: 1}
				}
				c.Return(vs[:len(c.Partitions())])
				c.Abandon()
			}
		})
	}
}

// drainIDs makes the given ready partitions idle.
func (b *fixture) drainIDs(refs []store.PartitionRef) {
	for taken := 0; taken < len(refs); {
		c := b.take(64)
		vs := make([]Result, len(c.Partitions()))
		for i, p := range c.Partitions() {
			vs[i] = Result{Partition: p, Kind: Nothing}
		}
		taken += len(vs)
		c.Return(vs)
	}
}

func BenchmarkMark(b *testing.B) {
	l := setup(b, config.Hotlist{})
	refs := manyRefs(manyPartitions)
	l.store.partitions["q/g"] = refs
	l.reseed()
	l.deps.Waker = noopWaker{}
	b.ReportAllocs()
	defer cpu(b)()
	i := 0
	for b.Loop() {
		l.Mark(tenant, "q", refs[i].Name, 1)
		if i += 7919; i >= manyPartitions {
			i -= manyPartitions
		}
	}
}

// noopWaker ignores all wakes.
type noopWaker struct{}

func (noopWaker) Wake(uuid.UUID, string, string) {}

func (noopWaker) Free(uuid.UUID, string, string) {}

// BenchmarkPromote leases and releases one partition.
func BenchmarkPromote(b *testing.B) {
	l := setup(b, config.Hotlist{})
	refs := manyRefs(manyPartitions)
	l.store.partitions["q/g"] = refs
	l.reseed()
	l.drainIDs(refs)
	l.Mark(tenant, "q", refs[0].Name, 1)
	l.deps.Waker = noopWaker{}
	v := []Result{{Partition: refs[0].Name, PartitionID: refs[0].ID, Kind: Took, LastOffset: 1}}
	b.ReportAllocs()
	defer cpu(b)()
	for b.Loop() {
		c, _ := l.Checkout(tenant, "q", "g", 2, 1000, nil)
		c.Return(v)
		l.Promote(refs[0].ID, "g", CurrentLease)
	}
}

// BenchmarkReseed fills an empty ring.
func BenchmarkReseed(b *testing.B) {
	refs := manyRefs(manyPartitions)
	b.ReportAllocs()
	defer cpu(b)()
	for b.Loop() {
		l := setup(b, config.Hotlist{})
		l.store.partitions["q/g"] = refs
		l.reseed()
	}
}
