package settle

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"math/bits"
	"sync"
)

const hashSize = 16

// sum is a number modulo 2^128.
type sum struct{ hi, lo uint64 }

func (s *sum) add(o sum) {
	var carry uint64
	s.lo, carry = bits.Add64(s.lo, o.lo, 0)
	s.hi, _ = bits.Add64(s.hi, o.hi, carry)
}

// mixer maps hashes to numbers that cannot be predicted outside this process. The mapping is a
// permutation, so equal numbers imply equal hashes.
type mixer struct {
	block   cipher.Block
	scratch sync.Pool
}

// scratch is the working memory of one digest.
type scratch struct {
	out   [hashSize]byte
	mixed []sum
	slots []uint32 // hash table of positions in mixed, plus 1, indexed by the low bits
}

func newMixer() *mixer {
	key := make([]byte, 16)
	_, _ = rand.Read(key)          // never fails
	block, _ := aes.NewCipher(key) // fails only for an invalid key length
	return &mixer{block: block, scratch: sync.Pool{New: func() any { return new(scratch) }}}
}

func (m *mixer) mix(s *scratch, hash []byte) sum {
	m.block.Encrypt(s.out[:], hash)
	return sum{binary.BigEndian.Uint64(s.out[:8]), binary.BigEndian.Uint64(s.out[8:])}
}

// fingerprint is a digest of the messages of a batch.
type fingerprint struct {
	set sum // independent of the order of the messages
	// places weights each message by its distance from the end of the batch, so it changes if an
	// offset is paired with a different id.
	places uint64
}

func (f *fingerprint) add(v sum, fromEnd int64) {
	f.set.add(v)
	f.places += v.hi * uint64(fromEnd)
}

// distinct digests the concatenated hashes of a batch. ok is false if a hash occurs twice.
func (m *mixer) distinct(hashes []byte) (total fingerprint, ok bool) {
	s := m.scratch.Get().(*scratch)
	defer m.scratch.Put(s)
	n := len(hashes) / hashSize
	s.reset(n)
	for i := range n {
		v := m.mix(s, hashes[i*hashSize:][:hashSize])
		if !s.insert(v) {
			return fingerprint{}, false
		}
		total.add(v, int64(n-1-i))
	}
	return total, true
}

// matches reports whether hashes are exactly the messages of b, in any order. Unless offsets is
// nil, each message must also be at its given offset.
func (m *mixer) matches(b *leasedBatch, hashes [][hashSize]byte, offsets []int64) bool {
	s := m.scratch.Get().(*scratch)
	defer m.scratch.Put(s)
	var total fingerprint
	for i := range hashes {
		var fromEnd int64
		if offsets != nil {
			if fromEnd = b.end - offsets[i]; fromEnd < 0 || fromEnd >= int64(b.count) {
				return false
			}
		}
		total.add(m.mix(s, hashes[i][:]), fromEnd)
	}
	return total.set == b.ids.set && (offsets == nil || total.places == b.ids.places)
}

// reset empties the table and makes it at least twice as large as n.
func (s *scratch) reset(n int) {
	size := 4
	for size < 2*n {
		size *= 2
	}
	if cap(s.slots) < size {
		s.slots = make([]uint32, size)
	}
	s.slots = s.slots[:size]
	clear(s.slots)
	s.mixed = s.mixed[:0]
}

// insert adds v to the table, and returns false if it was already there.
func (s *scratch) insert(v sum) bool {
	mask := uint64(len(s.slots) - 1)
	at := v.lo & mask
	for ; s.slots[at] != 0; at = (at + 1) & mask {
		if s.mixed[s.slots[at]-1] == v {
			return false
		}
	}
	s.mixed = append(s.mixed, v)
	s.slots[at] = uint32(len(s.mixed))
	return true
}
