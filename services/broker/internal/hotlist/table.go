package hotlist

import (
	"hash/maphash"
	"math/bits"

	"github.com/google/uuid"
)

// The open-addressing tables grow by a quarter when they are 85 % full, which keeps their load at
// about 70 % or more.
const (
	loadNum, loadDen = 17, 20
	cellsMin         = 8
)

func needsGrowth(used, cells int) bool { return used*loadDen >= cells*loadNum }

func larger(cells int) int { return max(cellsMin, cells+cells/4) }

// cell maps a hash onto n cells.
func cell(hash uint64, n int) int {
	hi, _ := bits.Mul64(hash, uint64(n))
	return int(hi)
}

// table assigns dense numbers to the partitions of one queue. A number is stable until it is
// removed.
type table struct {
	seed  maphash.Seed
	names vector[string]
	ids   vector[uuid.UUID] // uuid.Nil if unknown; may be shorter than names
	cells []int32           // hash table of names, holding number + 1, or 0 if empty
	free  []int32
	used  int
}

func newTable(seed maphash.Seed) table { return table{seed: seed, names: vector[string]{wide: 2}} }

func (t *table) home(name string) int { return cell(maphash.String(t.seed, name), len(t.cells)) }

func (t *table) next(i int) int {
	if i++; i == len(t.cells) {
		return 0
	}
	return i
}

func (t *table) lookup(name string) (partition int32, ok bool) {
	if t.used == 0 {
		return none, false
	}
	for i := t.home(name); t.cells[i] != 0; i = t.next(i) {
		if partition = t.cells[i] - 1; *t.names.at(partition) == name {
			return partition, true
		}
	}
	return none, false
}

// insert assigns a number to a name that is not in the table. It retains name without copying it.
func (t *table) insert(name string) int32 {
	if needsGrowth(t.used+1, len(t.cells)) {
		t.rehash(larger(len(t.cells)))
	}
	var partition int32
	if n := len(t.free); n > 0 {
		partition, t.free = t.free[n-1], t.free[:n-1]
	} else {
		partition = t.names.n
		t.names.extend(partition + 1)
	}
	*t.names.at(partition) = name
	t.used++
	t.put(partition)
	return partition
}

func (t *table) put(partition int32) {
	i := t.home(*t.names.at(partition))
	for t.cells[i] != 0 {
		i = t.next(i)
	}
	t.cells[i] = partition + 1
}

func (t *table) rehash(n int) {
	old := t.cells
	t.cells = make([]int32, n)
	for _, c := range old {
		if c != 0 {
			t.put(c - 1)
		}
	}
}

// remove frees a number for reuse.
func (t *table) remove(partition int32) {
	i := t.home(*t.names.at(partition))
	for t.cells[i] != partition+1 {
		i = t.next(i)
	}
	// Close the gap by shifting back the entries whose probe sequence crosses it.
	gap := i
	for j := t.next(i); t.cells[j] != 0; j = t.next(j) {
		home := t.home(*t.names.at(t.cells[j] - 1))
		if between(gap, home, j) {
			continue
		}
		t.cells[gap] = t.cells[j]
		gap = j
	}
	t.cells[gap] = 0
	*t.names.at(partition) = ""
	if partition < t.ids.n {
		*t.ids.at(partition) = uuid.Nil
	}
	t.free = append(t.free, partition)
	t.used--
}

// between reports whether home lies in the half-open, cyclic range (gap, at].
func between(gap, home, at int) bool {
	if gap <= at {
		return gap < home && home <= at
	}
	return gap < home || home <= at
}

// name returns the name of a partition, or "" if the number is not assigned.
func (t *table) name(partition int32) string {
	if partition < t.names.n {
		return *t.names.at(partition)
	}
	return ""
}

func (t *table) id(partition int32) uuid.UUID {
	if partition < t.ids.n {
		return *t.ids.at(partition)
	}
	return uuid.Nil
}

func (t *table) setID(partition int32, id uuid.UUID) {
	t.ids.extend(partition + 1)
	*t.ids.at(partition) = id
}
