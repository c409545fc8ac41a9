package hotlist

import (
	"hash/maphash"
	"math/bits"

	"github.com/google/uuid"
)

// Bounds of the open-addressing tables: they grow by a quarter once 85 of 100
// cells are taken, so that seven in ten always are.
const (
	loadNum, loadDen = 17, 20
	cellsMin         = 8
)

func crowded(used, cells int) bool { return used*loadDen >= cells*loadNum }

func larger(cells int) int { return max(cellsMin, cells+cells/4) }

// cell maps a hash onto n cells.
func cell(hash uint64, n int) int {
	hi, _ := bits.Mul64(hash, uint64(n))
	return int(hi)
}

// table numbers the partitions of one queue. Numbers are dense, and stay while anybody
// uses them.
type table struct {
	seed  maphash.Seed
	names vector[string]
	ids   vector[uuid.UUID] // uuid.Nil where unknown; may be shorter than names
	cells []int32           // number + 1 by hash of the name, 0 empty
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

// insert numbers a name that the table does not have. The caller owns its bytes.
func (t *table) insert(name string) int32 {
	if crowded(t.used+1, len(t.cells)) {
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

// remove gives a number back.
func (t *table) remove(partition int32) {
	i := t.home(*t.names.at(partition))
	for t.cells[i] != partition+1 {
		i = t.next(i)
	}
	// Close the gap: whatever probed across it moves into it.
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

// between says whether home lies in the half-open, cyclic range (gap, at].
func between(gap, home, at int) bool {
	if gap <= at {
		return gap < home && home <= at
	}
	return gap < home || home <= at
}

// name is empty for a number that is free, or none yet.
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
