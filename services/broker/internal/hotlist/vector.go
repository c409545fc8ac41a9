package hotlist

const pageBits = 9

// vector is a paged slice. It grows without copying full pages and with little spare capacity. The
// first page starts small, because most queues have few partitions.
type vector[T any] struct {
	pages [][]T
	n     int32
	// wide is added to pageBits. The allocator rounds up the size of pages that contain pointers,
	// unless they are 32 KiB.
	wide uint8
}

func (v *vector[T]) bits() uint8 { return pageBits + v.wide }

func (v *vector[T]) at(i int32) *T {
	bits := v.bits()
	return &v.pages[i>>bits][i&(1<<bits-1)]
}

// extend grows the vector to at least n elements.
func (v *vector[T]) extend(n int32) {
	bits := v.bits()
	full := int32(1) << bits
	for v.n < n {
		last := int(v.n >> bits)
		switch {
		case last == len(v.pages) && last == 0:
			v.pages = append(v.pages, make([]T, min(n, full)))
		case last == len(v.pages):
			v.pages = append(v.pages, make([]T, full))
		case int(v.n) == len(v.pages[last]): // the first page, which is not full
			page := make([]T, min(full, max(2*v.n, n)))
			copy(page, v.pages[last])
			v.pages[last] = page
		}
		v.n = min(n, int32(last)<<bits+int32(len(v.pages[last])))
	}
}
