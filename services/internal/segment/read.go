package segment

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// MaxDecodedBytes is the default limit on the decoded size of a segment. It is larger than any
// segment built from a request within the default body limit.
const MaxDecodedBytes = 256 << 20

// Reader decodes segments. It is safe for concurrent use.
type Reader struct {
	decoder *zstd.Decoder
	max     uint64
	buffers sync.Pool // *[]byte: decoded frames
}

// NewReader returns a reader that rejects blobs that decode to more than maxDecoded bytes; 0 means
// MaxDecodedBytes.
func NewReader(maxDecoded int) (*Reader, error) {
	if maxDecoded <= 0 {
		maxDecoded = MaxDecodedBytes
	}
	decoder, err := zstd.NewReader(nil,
		zstd.WithDecoderMaxMemory(uint64(maxDecoded)), zstd.WithDecoderConcurrency(runtime.GOMAXPROCS(0)))
	if err != nil {
		return nil, fmt.Errorf("create the zstd decoder: %w", err)
	}
	return &Reader{
		decoder: decoder, max: uint64(maxDecoded), buffers: sync.Pool{New: func() any { return new([]byte) }},
	}, nil
}

// Unpack calls fn, in order, for the take frames that begin at index start. A frame's payload and
// strings are valid only inside fn. Unpack returns fn's error, or one that wraps ErrCorrupt or
// ErrTooLarge; a range that extends past the segment is ErrCorrupt. The checksum covers the whole
// segment. If the segment has no checksum, frames after the range are not validated.
func (r *Reader) Unpack(blob []byte, start, take int, fn func(index int, f Frame) error) error {
	if start < 0 || take < 0 {
		return fmt.Errorf("%w: invalid range of %d frames at index %d", ErrCorrupt, take, start)
	}
	return r.decoded(blob, func(raw []byte) error { return eachFrame(raw, start, take, fn) })
}

// decoded decompresses a blob into a pooled buffer and calls fn with it.
func (r *Reader) decoded(blob []byte, fn func(raw []byte) error) error {
	buf, ok := r.buffers.Get().(*[]byte)
	if !ok {
		buf = new([]byte)
	}
	defer func() {
		if cap(*buf) <= maxPooledBuffer {
			r.buffers.Put(buf)
		}
	}()
	raw, err := r.decode(blob, (*buf)[:0])
	if err != nil {
		return err
	}
	*buf = raw
	return fn(raw)
}

// decode checks the declared size before it allocates. A blob from another implementation may
// declare no size; the decoder's own limit bounds it.
func (r *Reader) decode(blob, dst []byte) ([]byte, error) {
	h, err := header(blob)
	if err != nil {
		return nil, err
	}
	if declared := max(h.FrameContentSize, h.WindowSize); declared > r.max {
		return nil, fmt.Errorf("%w: %d bytes declared, %d allowed", ErrTooLarge, declared, r.max)
	}
	raw, err := r.decoder.DecodeAll(blob, dst)
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded), errors.Is(err, zstd.ErrWindowSizeExceeded):
		return nil, fmt.Errorf("%w: %d bytes allowed: %w", ErrTooLarge, r.max, err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case h.HasFCS && uint64(len(raw)) != h.FrameContentSize:
		// The decoder accepts concatenated zstd frames, but a blob must have exactly one.
		return nil, fmt.Errorf("%w: %d bytes declared, %d found", ErrCorrupt, h.FrameContentSize, len(raw))
	}
	return raw, nil
}

// Expand decompresses client data of one or more zstd frames, up to the reader's limit. The error
// wraps ErrTooLarge or ErrCorrupt.
func (r *Reader) Expand(data []byte) ([]byte, error) {
	out, err := r.decoder.DecodeAll(data, nil)
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded), errors.Is(err, zstd.ErrWindowSizeExceeded):
		return nil, fmt.Errorf("%w: %d bytes allowed: %w", ErrTooLarge, r.max, err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return out, nil
}

func header(blob []byte) (zstd.Header, error) {
	var h zstd.Header
	if err := h.Decode(WithoutKeyID(blob)); err != nil {
		return h, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if h.Skippable {
		return h, fmt.Errorf("%w: no data in the zstd frame", ErrCorrupt)
	}
	return h, nil
}

// DecodedSize returns the decoded size that a blob declares in its header. known is false if the
// writer omitted the size.
func DecodedSize(blob []byte) (size uint64, known bool, err error) {
	h, err := header(blob)
	return h.FrameContentSize, h.HasFCS, err
}

// eachFrame calls fn for a range of frames. It skips the frames before start without parsing them.
func eachFrame(raw []byte, start, take int, fn func(int, Frame) error) error {
	raw, headers := splitHeaders(raw)
	for i := 0; i < start || i-start < take; i++ {
		body, rest, err := cutBody(raw)
		if err != nil {
			return fmt.Errorf("frame %d: %w", i, err)
		}
		raw = rest
		if i < start {
			continue
		}
		f, err := parseBody(body)
		if err == nil {
			f.Headers, err = headers.of(i)
		}
		if err != nil {
			return fmt.Errorf("frame %d: %w", i, err)
		}
		if err := fn(i, f); err != nil {
			return err
		}
	}
	return nil
}

// Frame returns a copy of one frame.
func (r *Reader) Frame(blob []byte, index int) (Frame, error) {
	var found Frame
	err := r.Unpack(blob, index, 1, func(_ int, f Frame) error {
		found = f.clone()
		return nil
	})
	return found, err
}
