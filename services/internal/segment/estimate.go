package segment

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

const (
	sampleBytes = 1 << 10 // size of each sample
	matchBytes  = 8       // the shortest repeat that counts
	matchCost   = 3       // compressed size of one repeat, in bytes
	seenBits    = 9
)

// A segment is compressed if its estimated compression ratio is below these limits. The limit is
// looser without entropy coding (up to plainBytes), which is cheap.
const (
	worthPlain = 0.75
	worthCoded = 0.60
)

// estimator predicts from samples how well a segment compresses.
type estimator struct {
	seen     [1 << seenBits]uint16 // positions in the sample, by the hash of the bytes there
	counts   [256]uint16           // histogram of the literals, the bytes outside any repeat
	literals int
	matches  int
}

// worthCompressing reports whether a segment is likely to shrink enough. The beginning and the
// middle are sampled separately, and either is sufficient: a segment may combine different kinds of
// requests, and random data next to repetitive data costs the compressor little.
func (s *estimator) worthCompressing(raw []byte, coded bool) bool {
	if len(raw) <= 2*sampleBytes {
		return s.shrinks(raw, coded)
	}
	return s.shrinks(raw[:sampleBytes], coded) || s.shrinks(raw[len(raw)/2:][:sampleBytes], coded)
}

// shrinks estimates the compressed size of a sample from its repeats and, if coded is set, from the
// entropy of the remaining bytes.
func (s *estimator) shrinks(sample []byte, coded bool) bool {
	if coded {
		clear(s.counts[:])
	}
	s.read(sample, coded)
	left, limit := float64(s.literals), worthPlain
	if coded {
		left *= s.bitsPerByte() / 8
		limit = worthCoded
	}
	return left+float64(s.matches*matchCost) <= limit*float64(len(sample))
}

// read finds the repeats in a sample. It indexes every fourth position and looks up every third, so
// that a long repeat is found at any distance. Each match is then extended in both directions.
func (s *estimator) read(sample []byte, count bool) {
	clear(s.seen[:])
	s.literals, s.matches = 0, 0
	noted, kept := 0, 0 // noted: next position to index; kept: start of the pending literals
	for at := 0; at+matchBytes <= len(sample); {
		for ; noted < at; noted += 4 {
			s.seen[slot(sample[noted:])] = uint16(noted)
		}
		from := int(s.seen[slot(sample[at:])])
		if from >= at || binary.LittleEndian.Uint64(sample[from:]) != binary.LittleEndian.Uint64(sample[at:]) {
			at += 3
			continue
		}
		end := at + matchBytes + common(sample[from+matchBytes:], sample[at+matchBytes:])
		for from > 0 && at > kept && sample[from-1] == sample[at-1] {
			from, at = from-1, at-1
		}
		s.literal(sample[kept:at], count)
		s.matches++
		at, kept = end, end
	}
	s.literal(sample[kept:], count)
}

// slot returns the index in estimator.seen for the first eight bytes of text.
func slot(text []byte) uint64 {
	const prime = 0x9e3779b185ebca87
	return binary.LittleEndian.Uint64(text) * prime >> (64 - seenBits)
}

func (s *estimator) literal(text []byte, count bool) {
	s.literals += len(text)
	if !count {
		return
	}
	for _, c := range text {
		s.counts[c]++
	}
}

// common returns the length of the common prefix of a and b. b must not be longer than a.
func common(a, b []byte) int {
	n := 0
	for ; len(b)-n >= 8; n += 8 {
		if diff := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); diff != 0 {
			return n + bits.TrailingZeros64(diff)/8
		}
	}
	for n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// bitsPerByte estimates the coded size of a literal. It uses the collision entropy, which is close
// to the Shannon entropy and needs only one logarithm.
func (s *estimator) bitsPerByte() float64 {
	squares := 0
	for _, n := range s.counts {
		squares += int(n) * int(n)
	}
	if squares == 0 {
		return 0
	}
	return -math.Log2(float64(squares) / float64(s.literals) / float64(s.literals))
}

const (
	zstdMagic  = 0xFD2FB528
	oneSegment = 1 << 5 // the window size equals the declared content size
	checksum   = 1 << 2 // the low 32 bits of the content's XXH64 follow the last block
	lastBlock  = 1
	blockBytes = 128 << 10 // maximum size of a block
	frameHead  = 4 + 1 + 4
	frameTail  = 4
)

// store returns prefix and a zstd frame that holds raw uncompressed.
func store(prefix string, raw []byte) []byte {
	blocks := max(1, (len(raw)+blockBytes-1)/blockBytes)
	dst := append(make([]byte, 0, len(prefix)+frameHead+3*blocks+len(raw)+frameTail), prefix...)
	sum := uint32(xxhash.Sum64(raw)) //nolint:gosec // the format keeps the low half
	dst = binary.LittleEndian.AppendUint32(dst, zstdMagic)
	switch n := len(raw); {
	case n < 1<<8:
		dst = append(dst, oneSegment|checksum, byte(n))
	case n < 1<<16+1<<8:
		dst = binary.LittleEndian.AppendUint16(append(dst, oneSegment|checksum|1<<6), uint16(n-1<<8))
	default:
		dst = binary.LittleEndian.AppendUint32(append(dst, oneSegment|checksum|2<<6), uint32(n))
	}
	for range blocks {
		part := raw[:min(len(raw), blockBytes)]
		raw = raw[len(part):]
		head := uint32(len(part)) << 3 // block type 0: uncompressed
		if len(raw) == 0 {
			head |= lastBlock
		}
		dst = append(dst, byte(head), byte(head>>8), byte(head>>16))
		dst = append(dst, part...)
	}
	return binary.LittleEndian.AppendUint32(dst, sum)
}
