package hotlist

// heapEntry is a parked slot and the time at which it is due.
type heapEntry struct {
	due       int64
	partition int32
}

// heap is a min-heap ordered by due time. container/heap is not used because it would allocate for
// every entry.
type heap []heapEntry

func (h *heap) push(v heapEntry) {
	*h = append(*h, v)
	q := *h
	i := len(q) - 1
	for i > 0 {
		up := (i - 1) / 2
		if q[up].due <= v.due {
			break
		}
		q[i] = q[up]
		i = up
	}
	q[i] = v
}

func (h *heap) pop() heapEntry {
	q := *h
	root, last := q[0], q[len(q)-1]
	q = q[:len(q)-1]
	if len(q) > 0 {
		q.sink(0, last)
	}
	*h = q
	if cap(q) > 1024 && len(q) < cap(q)/4 {
		*h = append(make(heap, 0, cap(q)/2), q...) // release the memory of a burst
	}
	return root
}

// sink sifts v down from position i.
func (h heap) sink(i int, v heapEntry) {
	for {
		child := 2*i + 1
		if child >= len(h) {
			break
		}
		if child+1 < len(h) && h[child+1].due < h[child].due {
			child++
		}
		if h[child].due >= v.due {
			break
		}
		h[i] = h[child]
		i = child
	}
	h[i] = v
}

// visit calls f for the entries at and below position i that are due no later than limit, until f
// returns false. It skips the later entries without reading them all.
func (h heap) visit(i int, limit int64, f func(heapEntry) bool) bool {
	return i >= len(h) || h[i].due > limit || f(h[i]) && h.visit(2*i+1, limit, f) && h.visit(2*i+2, limit, f)
}

// prune removes the entries for which keep returns false.
func (h *heap) prune(keep func(heapEntry) bool) {
	q := (*h)[:0]
	for _, v := range *h {
		if keep(v) {
			q = append(q, v)
		}
	}
	for i := len(q)/2 - 1; i >= 0; i-- {
		q.sink(i, q[i])
	}
	*h = q
}
