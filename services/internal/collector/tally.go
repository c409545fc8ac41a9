package collector

// tallySearch is the number of queues above which a Tally uses a map instead of a linear search.
const tallySearch = 8

// Tally accumulates the per-queue counts of one request. The zero value is empty. Most requests
// touch one queue, which needs no allocation.
type Tally struct {
	first  part
	others []part
	count  int
	index  map[Key]int
}

type part struct {
	key    Key
	counts Counts
}

// Add adds n to the counts of a queue.
func (t *Tally) Add(k Key, n *Counts) {
	if i := t.find(&k); i >= 0 {
		t.at(i).counts.Add(n)
		return
	}
	if t.count == 0 {
		t.first = part{k, *n}
	} else {
		t.others = append(t.others, part{k, *n})
	}
	if t.index != nil {
		t.index[k] = t.count
	}
	t.count++
}

func (t *Tally) at(i int) *part {
	if i == 0 {
		return &t.first
	}
	return &t.others[i-1]
}

// find returns the index of a queue, or -1. It checks the last entry first, because consecutive
// items usually belong to the same queue.
func (t *Tally) find(k *Key) int {
	switch {
	case t.count == 0:
		return -1
	case t.at(t.count-1).key == *k:
		return t.count - 1
	case t.count > tallySearch:
		return t.lookUp(k)
	}
	for i := range t.count {
		if t.at(i).key == *k {
			return i
		}
	}
	return -1
}

func (t *Tally) lookUp(k *Key) int {
	if t.index == nil {
		t.index = make(map[Key]int, 2*t.count)
		for i := range t.count {
			t.index[t.at(i).key] = i
		}
	}
	if i, ok := t.index[*k]; ok {
		return i
	}
	return -1
}
