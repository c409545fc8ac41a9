package dedup

import "slices"

// memory holds the ids of a range of offsets in one partition. The newest are in the open block,
// and the others are in groups of sealed blocks.
type memory struct {
	groups []*group
	open   open
	newest int64 // timestamp of the newest row, in microseconds
	sealed int64 // total bytes of the groups
}

func (m *memory) bytes() int64 { return m.sealed + m.open.bytes() }

// append adds a row after all others. A gap before it is harmless, because offsets that were purged
// or never stored are not in any window.
func (m *memory) append(p *builders, base int64, hashes []byte, at int64) {
	n := len(hashes) / hashSize
	if held := len(m.open.keys); held > 0 && (held+n > blockIDs || base != m.open.end()+1) {
		m.add(p, m.open.seal(p))
	}
	m.newest = max(m.newest, at)
	if n <= blockIDs {
		m.open.append(base, hashes, at)
		return
	}
	// A row that is longer than a block gets a block of its own.
	long := open{index: make([]uint16, 1)}
	long.base, long.newest, long.starts = base, at, make(bitmap, bitmapWords(n))
	long.starts.set(0)
	long.keys = make([]uint64, 0, n)
	for ; len(hashes) > 0; hashes = hashes[hashSize:] {
		long.keys = append(long.keys, keyOf(hashes))
	}
	m.add(p, long.seal(p))
}

func (m *memory) add(p *builders, b *block) {
	if len(m.groups) == 0 || m.groups[len(m.groups)-1].full {
		m.groups = append(m.groups, &group{})
		m.sealed += groupOverhead
	}
	g := m.groups[len(m.groups)-1]
	m.sealed -= g.bytes()
	g.add(p, b)
	m.sealed += g.bytes() + b.bytes()
}

// expire drops rows that are older than before, in microseconds. A sealed block goes only as a whole.
func (m *memory) expire(before int64) {
	for len(m.groups) > 0 {
		g := m.groups[0]
		for len(g.blocks) > 0 && g.blocks[0].newest < before {
			m.sealed -= g.blocks[0].bytes()
			g.blocks[0] = nil
			g.blocks = g.blocks[1:]
		}
		if len(g.blocks) > 0 {
			return
		}
		m.sealed -= g.bytes()
		m.groups[0] = nil
		m.groups = m.groups[1:]
	}
	m.open.expire(before)
}

// find adds to q the rows that may contain one of its ids, newest first.
func (m *memory) find(q *query) {
	m.open.find(q)
	for i := len(m.groups) - 1; i >= 0 && !q.overflow(); i-- {
		m.groups[i].find(q)
	}
}

// holds reports whether the row at base is cached with these hashes, or is older than all cached
// rows.
func (m *memory) holds(base int64, hashes []byte) bool {
	if len(m.open.keys) > 0 && base >= m.open.base {
		return base <= m.open.end() && m.open.holds(base, hashes)
	}
	for _, g := range slices.Backward(m.groups) {
		for _, b := range slices.Backward(g.blocks) {
			if base >= b.base {
				return base <= b.end() && b.holds(base, hashes)
			}
		}
	}
	return true
}
