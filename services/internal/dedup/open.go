package dedup

// open is the block to which new rows are appended. It stores 64 bits of each hash, indexed by a
// small hash table.
type open struct {
	base   int64
	newest int64
	keys   []uint64
	starts bitmap
	index  []uint16 // open addressing; holds position + 1 of a key's newest occurrence, or 0
	older  []uint16 // for each position, the previous occurrence of its key, encoded as in index
	// prefixes lets the oldest ids expire. A partition with few messages takes many windows to fill a block.
	prefixes []prefix
}

// prefix is the first rows of an open block.
type prefix struct {
	ids    int
	newest int64
}

// Each prefix is longer than the one before by a quarter of the block, and by at least prefixStep ids.
// That limits both the expired ids that stay, and how often the block is copied.
const prefixStep = 8

func (o *open) bytes() int64 {
	return 8*int64(cap(o.keys)) + 8*int64(cap(o.starts)) + 2*int64(cap(o.index)) + 2*int64(cap(o.older)) + 16*int64(cap(o.prefixes))
}

func (o *open) end() int64 { return o.base + int64(len(o.keys)) - 1 }

// append adds a row, which must directly follow the last one unless the block is empty.
func (o *open) append(base int64, hashes []byte, at int64) {
	if len(o.keys) == 0 {
		o.base = base
	}
	n, covered := len(o.keys), 0
	if len(o.prefixes) > 0 {
		covered = o.prefixes[len(o.prefixes)-1].ids
	}
	if n-covered >= max(n/4, prefixStep) {
		o.prefixes = append(o.prefixes, prefix{n, o.newest})
	}
	for words := bitmapWords(n + len(hashes)/hashSize); len(o.starts) < words; {
		o.starts = append(o.starts, 0)
	}
	o.starts.set(n)
	for ; len(hashes) > 0; hashes = hashes[hashSize:] {
		o.keys = append(o.keys, keyOf(hashes))
	}
	o.newest = max(o.newest, at)
	o.indexFrom(n)
}

// expire drops the whole block, or else its longest prefix, if those rows are all older than before.
func (o *open) expire(before int64) {
	if len(o.keys) > 0 && o.newest < before {
		*o = open{}
	}
	expired := 0
	for ; len(o.prefixes) > 0 && o.prefixes[0].newest < before; o.prefixes = o.prefixes[1:] {
		expired = o.prefixes[0].ids
	}
	if expired > 0 {
		*o = o.after(expired)
	}
}

// after returns a copy without the first n ids. It has room to grow until the next prefix expires.
func (o *open) after(n int) open {
	kept := len(o.keys) - n
	room := min(kept+kept/2, blockIDs)
	rest := open{
		base: o.base + int64(n), newest: o.newest,
		keys: append(make([]uint64, 0, room), o.keys[n:]...), starts: make(bitmap, bitmapWords(kept)), older: make([]uint16, 0, room),
	}
	for i := n; i < len(o.keys); i = o.starts.after(i, len(o.keys)) {
		rest.starts.set(i - n)
	}
	for _, p := range o.prefixes {
		rest.prefixes = append(rest.prefixes, prefix{p.ids - n, p.newest})
	}
	rest.indexFrom(0)
	return rest
}

// indexFrom adds the keys from position n on to the index.
func (o *open) indexFrom(n int) {
	if 2*len(o.keys) > len(o.index) {
		size := max(len(o.index), 16)
		for size < 2*len(o.keys) {
			size *= 2
		}
		o.index, n = make([]uint16, size), 0
	}
	for o.older = o.older[:n]; n < len(o.keys); n++ {
		slot := o.slot(o.keys[n])
		o.older = append(o.older, o.index[slot])
		o.index[slot] = uint16(n + 1)
	}
}

// slot returns the index cell that holds key, or the empty cell where it belongs.
func (o *open) slot(key uint64) int {
	slot := int(key & uint64(len(o.index)-1))
	for o.index[slot] != 0 && o.keys[o.index[slot]-1] != key {
		slot = (slot + 1) & (len(o.index) - 1)
	}
	return slot
}

func (o *open) find(q *query) {
	if len(o.keys) == 0 {
		return
	}
	for _, key := range q.keys {
		for at := int(o.index[o.slot(key)]); at != 0; at = int(o.older[at-1]) {
			from := o.starts.before(at - 1)
			q.add(row{base: o.base + int64(from), frames: o.starts.after(at-1, len(o.keys)) - from})
		}
	}
}

func (o *open) holds(base int64, hashes []byte) bool {
	i := int(base - o.base)
	n := len(hashes) / hashSize
	return o.starts.has(i) && i+n <= len(o.keys) &&
		o.keys[i] == keyOf(hashes) && o.keys[i+n-1] == keyOf(hashes[len(hashes)-hashSize:])
}

// seal converts the contents to a sealed block and empties o for reuse.
func (o *open) seal(p *builders) *block {
	b := &block{base: o.base, newest: o.newest, fps: make([]uint32, len(o.keys)), starts: append(bitmap(nil), o.starts...)}
	for i, key := range o.keys {
		b.fps[i] = fingerprint(key)
	}
	b.filter = p.build(func(yield func([]uint32)) { yield(b.fps) }, len(b.fps))
	o.keys, o.starts, o.older, o.prefixes, o.newest = o.keys[:0], o.starts[:0], o.older[:0], o.prefixes[:0], 0
	clear(o.index)
	return b
}
