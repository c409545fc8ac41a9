package segment

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// StreamWindow returns the window size, in bytes, that the first zstd frame of data requires. A
// Stream needs about that much memory. The result is 0 if data does not begin with a data frame.
func StreamWindow(data []byte) uint64 {
	h, err := header(data)
	switch {
	case err != nil:
		return 0
	case h.SingleSegment:
		return h.FrameContentSize
	}
	return h.WindowSize
}

// Stream decompresses client data of one or more zstd frames.
type Stream struct{ decoder *zstd.Decoder }

// NewStream reads from src. It rejects frames with a window of more than maxWindow bytes,
// which is at least 1 KiB. The caller closes the Stream.
func NewStream(src io.Reader, maxWindow uint64) (*Stream, error) {
	decoder, err := zstd.NewReader(src, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderMaxMemory(maxWindow))
	if err != nil {
		return nil, fmt.Errorf("create the zstd decoder: %w", err)
	}
	return &Stream{decoder}, nil
}

// Read implements io.Reader. The error for a window that is too large wraps ErrTooLarge.
func (s *Stream) Read(p []byte) (int, error) {
	n, err := s.decoder.Read(p)
	if errors.Is(err, zstd.ErrDecoderSizeExceeded) || errors.Is(err, zstd.ErrWindowSizeExceeded) {
		return n, fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	return n, err
}

// Close frees the decoder.
func (s *Stream) Close() error {
	s.decoder.Close()
	return nil
}
