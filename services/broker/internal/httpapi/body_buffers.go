package httpapi

import "sync"

// Buffers are pooled by size, from 4 KiB in steps of 4 up to 4 MiB, so that a
// small body never pins a large buffer. Larger ones are left to the collector.
const (
	smallestClass = 4 << 10
	classes       = 6
)

// buffers pools the memory of request bodies.
type buffers struct {
	pools [classes]sync.Pool // of *[]byte
}

// buffer returns an empty buffer with room for n bytes.
func (bs *buffers) buffer(n int64) *[]byte {
	class, size := classOf(n)
	if class < 0 {
		size = n
	} else if buf, ok := bs.pools[class].Get().(*[]byte); ok {
		return buf
	}
	buf := make([]byte, 0, size)
	return &buf
}

func (bs *buffers) recycle(buf *[]byte) {
	if class, size := classOf(int64(cap(*buf))); size == int64(cap(*buf)) {
		*buf = (*buf)[:0]
		bs.pools[class].Put(buf)
	}
}

// classOf returns the smallest pool whose buffers hold n bytes, or -1.
func classOf(n int64) (class int, size int64) {
	size = smallestClass
	for class := range classes {
		if n <= size {
			return class, size
		}
		size *= 4
	}
	return -1, 0
}
