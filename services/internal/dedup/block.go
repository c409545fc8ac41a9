package dedup

import (
	"encoding/binary"
	"math/bits"
)

const (
	hashSize = 16

	// blockIDs is the capacity of a block, except for a single longer row. It limits the cost of a
	// filter hit to scanning 16 KiB.
	blockIDs = 4096
)

// keyOf returns the part of a hash that the open block stores.
func keyOf(hash []byte) uint64 { return binary.BigEndian.Uint64(hash) }

// fingerprint returns the part of a key that a sealed block stores.
func fingerprint(key uint64) uint32 { return uint32(key >> 32) }

// bitmap has a bit set for each position in a block at which a row begins.
type bitmap []uint64

func (b bitmap) set(i int)      { b[i/64] |= 1 << (i % 64) }
func (b bitmap) has(i int) bool { return b[i/64]&(1<<(i%64)) != 0 }

// before returns the last set position at or before i.
func (b bitmap) before(i int) int {
	w := i / 64
	word := b[w] << (63 - i%64) >> (63 - i%64)
	for word == 0 && w > 0 {
		w--
		word = b[w]
	}
	return 64*w + bits.Len64(word) - 1
}

// after returns the first set position after i, or n if there is none.
func (b bitmap) after(i, n int) int {
	i++
	for w := i / 64; w < len(b); w++ {
		word := b[w]
		if w == i/64 {
			word = word >> (i % 64) << (i % 64)
		}
		if word != 0 {
			return min(64*w+bits.TrailingZeros64(word), n)
		}
	}
	return n
}

func bitmapWords(n int) int { return (n + 63) / 64 }

// block is an immutable sequence of whole rows. Its ids are in offset order, so the position of an
// id gives its offset.
type block struct {
	base   int64
	newest int64 // timestamp of its last row or later, in microseconds
	fps    []uint32
	starts bitmap
	filter *filter
}

func (b *block) bytes() int64 {
	const overhead = 96
	return overhead + 4*int64(cap(b.fps)) + 8*int64(cap(b.starts)) + filterBytes(b.filter)
}

// row returns the row that covers position i.
func (b *block) row(i int) row {
	from := b.starts.before(i)
	return row{base: b.base + int64(from), frames: b.starts.after(i, len(b.fps)) - from}
}

// find adds to q the rows that may contain one of the fingerprints.
func (b *block) find(q *query, fps []uint32) {
	q.block = q.block[:0]
	for _, fp := range fps {
		if mayHold(b.filter, fp) {
			q.block = append(q.block, fp)
		}
	}
	if len(q.block) == 0 {
		return
	}
	// Search for all fingerprints in one pass, because a client that resends a thousand ids usually
	// hits a single block.
	q.wanted.reset(q.block)
	for i := 0; i < len(b.fps); i++ {
		if q.wanted.passes(b.fps[i]) && q.wanted.has(b.fps[i]) { // passes is redundant, but the compiler inlines it
			q.add(b.row(i))
			i = b.starts.after(i, len(b.fps)) - 1
		}
	}
}

// holds reports whether a row with these ids begins at base.
func (b *block) holds(base int64, hashes []byte) bool {
	i := int(base - b.base)
	n := len(hashes) / hashSize
	return b.starts.has(i) && i+n <= len(b.fps) &&
		b.fps[i] == fingerprint(keyOf(hashes)) && b.fps[i+n-1] == fingerprint(keyOf(hashes[len(hashes)-hashSize:]))
}

func (b *block) end() int64 { return b.base + int64(len(b.fps)) - 1 }
