package deliver

import (
	"math/bits"
	"sync"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

// Response bodies are large and short-lived. They are pooled because zeroing new memory and
// collecting the old costs more than writing them.

// Buffers are pooled by size, in powers of two, so that a small body never pins a
// large buffer. Larger ones are left to the collector.
const (
	smallestBits = 12
	largestBits  = 22
)

// BufferPool lends response buffers. A nil pool allocates them. It is safe for concurrent use.
type BufferPool struct {
	classes [largestBits - smallestBits + 1]sync.Pool // of *[]byte
	budget  *limits.Budget
}

// NewBufferPool returns a pool with a budget for the responses of pops. The zero BufferPool has none.
func NewBufferPool(pops *limits.Budget) *BufferPool { return &BufferPool{budget: pops} }

// Budget is the budget that the capacity of every pop response is charged to, or nil.
func (p *BufferPool) Budget() *limits.Budget {
	if p == nil {
		return nil
	}
	return p.budget
}

// Buffer is the memory of a result. One that did not come from Charge needs no Release.
type Buffer struct {
	Bytes []byte // must keep its capacity, which is the size of the charge
	pool  *BufferPool
}

// Charge turns a reservation into a charge for the capacity of buf, which lasts until Release.
func (p *BufferPool) Charge(buf []byte, reserved *limits.Reservation) Buffer {
	reserved.Detach(int64(cap(buf)))
	return Buffer{buf, p}
}

// Release returns the buffer to its pool and its budget. Call it on exactly one copy of a Buffer,
// whether or not the client received it.
func (b *Buffer) Release() {
	charge := b.pool.Budget().Adopt(int64(cap(b.Bytes)))
	charge.Release()
	b.pool.Put(b.Bytes)
	*b = Buffer{}
}

// Keep appends the parts to dst and points them there, so that they outlive their decoded segment.
func Keep(dst []byte, parts ...*[]byte) []byte {
	for _, part := range parts {
		if start := len(dst); *part != nil {
			dst = append(dst, *part...)
			*part = dst[start:len(dst):len(dst)]
		}
	}
	return dst
}

// Capacity returns the capacity of the buffer that Get returns for n bytes.
func (p *BufferPool) Capacity(n int) int {
	if p == nil || classFor(n) > largestBits {
		return n
	}
	return 1 << classFor(n)
}

func classFor(n int) int { return max(bits.Len(uint(max(n, 1)-1)), smallestBits) }

// Get returns an empty buffer with room for n bytes.
func (p *BufferPool) Get(n int) []byte {
	class := classFor(n)
	if p == nil || class > largestBits {
		return make([]byte, 0, n)
	}
	if buf, ok := p.classes[class-smallestBits].Get().(*[]byte); ok {
		return (*buf)[:0]
	}
	return make([]byte, 0, 1<<class)
}

// Put returns a buffer that is no longer referenced. A nil buffer, or one that has grown, is
// dropped.
func (p *BufferPool) Put(buf []byte) {
	class := bits.Len(uint(cap(buf))) - 1
	if p == nil || class < smallestBits || class > largestBits || cap(buf) != 1<<class {
		return
	}
	p.classes[class-smallestBits].Put(&buf)
}
