package dedup

import (
	"slices"
	"sync"

	"github.com/FastFilter/xorfilter"
)

// filter tests whether a fingerprint may be in a set. It takes a little over one byte per
// fingerprint and has a false positive rate of 1 in 256. A nil filter matches everything.
type filter = xorfilter.BinaryFuse[uint8]

func mayHold(f *filter, fp uint32) bool { return f == nil || f.Contains(uint64(fp)) }

func filterBytes(f *filter) int64 {
	if f == nil {
		return 0
	}
	return filterOverhead + int64(cap(f.Fingerprints))
}

const filterOverhead = 48 // the struct itself

// builder holds the scratch memory for building a filter, about 30 bytes per key.
type builder struct {
	fuse xorfilter.BinaryFuseBuilder
	keys []uint64
	late []uint32
	seen []uint64
	set  wanted
}

type builders struct{ pool sync.Pool }

// build returns a filter of the n fingerprints that each yields.
func (p *builders) build(each func(yield func([]uint32)), n int) *filter {
	b, ok := p.pool.Get().(*builder)
	if !ok {
		b = &builder{}
	}
	defer p.pool.Put(b)
	b.collect(each, n)
	f, err := xorfilter.BuildBinaryFuse[uint8](&b.fuse, b.keys)
	if err != nil { // there were no keys, or all attempts failed
		return nil
	}
	f.Fingerprints = slices.Clone(f.Fingerprints) // the builder reuses the original slice
	return &f
}

// collect gathers the distinct keys. Duplicates force the library to sort, and an id that occurs a
// hundred times, which is possible if the queue had no window before, makes it retry for seconds. A
// bitmap identifies almost all keys as new, and only the remaining few are sorted.
func (b *builder) collect(each func(yield func([]uint32)), n int) {
	const bitsPerKey = 64
	size := uint32(64)
	for size < uint32(n)*bitsPerKey && size < 1<<26 {
		size *= 2
	}
	b.seen = append(b.seen[:0], make([]uint64, size/64)...)
	b.keys, b.late = b.keys[:0], b.late[:0]
	each(func(fps []uint32) {
		for _, fp := range fps {
			at := fp & (size - 1)
			if b.seen[at/64]&(1<<(at%64)) != 0 {
				b.late = append(b.late, fp)
				continue
			}
			b.seen[at/64] |= 1 << (at % 64)
			b.keys = append(b.keys, uint64(fp))
		}
	})
	b.set.reset(b.late)
	b.keys = slices.DeleteFunc(b.keys, func(key uint64) bool { return b.set.has(uint32(key)) })
	b.set.fps = slices.Compact(b.set.fps)
	for _, fp := range b.set.fps {
		b.keys = append(b.keys, uint64(fp))
	}
}
