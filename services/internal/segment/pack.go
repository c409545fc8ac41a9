package segment

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"github.com/queenmq/queen/services/internal/envelope"
)

// These are the bounds and the default of the zstd level, QUEEN_V2_ZSTD_LEVEL.
const (
	MinLevel     = 1
	MaxLevel     = 22
	DefaultLevel = 3
)

const (
	// maxPooledBuffer is the largest buffer kept for reuse, so that one huge push does not pin its
	// memory.
	maxPooledBuffer = 4 << 20
	// plainBytes is the size up to which a segment is not entropy coded. For a small segment,
	// building and reading the tables takes several times as long as the rest of the work, and
	// saves only 10 to 15 % of the size.
	plainBytes = 2 << 10
)

// Packer encodes segments. It is safe for concurrent use.
//
// At the default level and below, payloads that compress badly (random, encrypted or already
// compressed) are stored uncompressed. Only entropy coding could shrink them, and it would cost
// more than all other work on a message. Above the default level size takes priority over speed,
// and every segment is compressed.
//
// A higher level helps only with repetitive data, so the configured level is used while segments
// are repetitive and the fastest one otherwise. The choice carries over from one segment to the
// next. A segment is compressed twice only when the payloads turn repetitive.
type Packer struct {
	encoder    *zstd.Encoder // at the configured level
	fastest    *zstd.Encoder // nil when the configured level is the fastest
	plain      *zstd.Encoder // without entropy coding
	repetitive atomic.Bool   // the last segment was repetitive
	always     bool          // compress every segment
	scratch    sync.Pool     // *packBuffers
}

// packBuffers is the scratch space of one Pack call.
type packBuffers struct {
	raw  []byte // the encoded frames
	blob []byte // the compressed form of raw
	estimator
}

// NewPacker returns a packer for a zstd level. The level is mapped to the nearest one that the
// encoder supports.
func NewPacker(level int) (*Packer, error) {
	if level < MinLevel || level > MaxLevel {
		return nil, fmt.Errorf("zstd level %d: %d to %d is allowed", level, MinLevel, MaxLevel)
	}
	p := &Packer{always: level > DefaultLevel, scratch: sync.Pool{New: func() any { return new(packBuffers) }}}
	var err error
	chosen := zstd.EncoderLevelFromZstd(level)
	if p.encoder, err = newEncoder(chosen); err != nil {
		return nil, err
	}
	if p.plain, err = newEncoder(zstd.SpeedFastest, zstd.WithNoEntropyCompression(true)); err != nil {
		return nil, err
	}
	if chosen != zstd.SpeedFastest {
		p.fastest, err = newEncoder(zstd.SpeedFastest)
	}
	return p, err
}

func newEncoder(level zstd.EncoderLevel, more ...zstd.EOption) (*zstd.Encoder, error) {
	e, err := zstd.NewWriter(nil, append(more,
		zstd.WithEncoderLevel(level), zstd.WithEncoderCRC(true), zstd.WithSingleSegment(true))...)
	if err != nil {
		return nil, fmt.Errorf("create the zstd encoder: %w", err)
	}
	return e, nil
}

// compress appends the compressed form of raw to dst.
func (p *Packer) compress(dst, raw []byte) []byte {
	switch {
	case len(raw) <= plainBytes:
		return p.plain.EncodeAll(raw, dst)
	case p.fastest == nil:
		return p.encoder.EncodeAll(raw, dst)
	}
	if p.repetitive.Load() {
		out := p.encoder.EncodeAll(raw, dst)
		p.repetitive.Store(repeats(out, raw))
		return out
	}
	out := p.fastest.EncodeAll(raw, dst)
	if repeats(out, raw) {
		p.repetitive.Store(true)
		out = p.encoder.EncodeAll(raw, dst)
	}
	return out
}

// repeats reports whether a segment shrank by more than entropy coding alone achieves on random
// text.
func repeats(out, raw []byte) bool { return len(out) <= len(raw)/2 }

// Pack is the encoding step of Build, which writers call instead. It returns the compressed blob
// and the hashes (HashSize bytes per frame, in frame order). Both are allocated at their exact
// size, because they stay in memory until the database has stored them, and nothing is allocated
// per frame. Pack returns ErrTooLarge for a segment that a default Reader would reject.
func (p *Packer) Pack(frames []Frame) (blob, hashes []byte, err error) { return p.pack(frames, nil) }

// pack is Pack with a key, which may be nil.
func (p *Packer) pack(frames []Frame, key *envelope.Key) (blob, hashes []byte, err error) {
	if len(frames) == 0 {
		return nil, nil, errors.New("a segment needs at least one frame")
	}
	total, block := 0, 0
	for i := range frames {
		total += frames[i].sizeWith(key)
		if len(frames[i].Headers) > 0 {
			block = blockOverhead
		}
	}
	total += block
	if total > MaxDecodedBytes {
		return nil, nil, fmt.Errorf("%w: %d bytes, %d allowed", ErrTooLarge, total, MaxDecodedBytes)
	}
	b, ok := p.scratch.Get().(*packBuffers)
	if !ok {
		b = new(packBuffers)
	}
	defer p.release(b)
	if cap(b.raw) < total {
		b.raw = make([]byte, 0, total)
	}
	b.raw = b.raw[:0]
	hashes = make([]byte, 0, HashSize*len(frames))
	for i := range frames {
		if b.raw, err = frames[i].appendTo(b.raw, key); err != nil {
			return nil, nil, fmt.Errorf("frame %d: %w", i, err)
		}
		hashes = AppendHash(hashes, frames[i].TransactionID)
	}
	b.raw = appendHeaderBlock(b.raw, frames)
	if key != nil { // ciphertext is not worth compressing at any level
		return store(keyPrefix+key.ID(), b.raw), hashes, nil
	}
	if !p.always && !b.worthCompressing(b.raw, len(b.raw) > plainBytes) {
		return store("", b.raw), hashes, nil
	}
	b.blob = p.compress(b.blob[:0], b.raw)
	return bytes.Clone(b.blob), hashes, nil
}

func (p *Packer) release(b *packBuffers) {
	if max(cap(b.raw), cap(b.blob)) <= maxPooledBuffer {
		p.scratch.Put(b)
	}
}
