package httpapi

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/wire"
)

// The supported content codings.
const (
	codingGzip     = "gzip"
	codingZstd     = "zstd"
	codingIdentity = "identity"
)

const (
	// decoderBytes estimates the memory of a decoder, not counting a zstd window.
	decoderBytes = 256 << 10
	// A zstd window of leastWindowLimit is always allowed (RFC 9659). Windows up to
	// mostWindowLimit, which the highest compression level uses, are allowed if the budget is that
	// large.
	leastWindowLimit = 8 << 20
	mostWindowLimit  = 128 << 20
	// expansion is the expected compression ratio of a body.
	expansion = 8
)

// errWindow means that a zstd frame needs a larger window than was reserved.
var errWindow = errors.New("zstd window is too large")

// contentCoding returns the compression of a request body, or "" for none.
func contentCoding(w http.ResponseWriter, r *http.Request) (string, error) {
	coding, sent := "", strings.Join(r.Header[echo.HeaderContentEncoding], ", ")
	if sent == "" {
		return "", nil
	}
	for name := range strings.SplitSeq(strings.ToLower(sent), ",") {
		switch name = strings.TrimSpace(name); {
		case name == "", name == codingIdentity:
		case coding == "" && (name == codingGzip || name == "x-gzip"):
			coding = codingGzip
		case coding == "" && name == codingZstd:
			coding = codingZstd
		default:
			w.Header().Set(echo.HeaderAcceptEncoding, codingGzip+", "+codingZstd)
			return "", fmt.Errorf("Content-Encoding %.100q is not supported; %w", sent, ErrEncoding)
		}
	}
	return coding, nil
}

// decode turns the bytes that were sent into UTF-8 without a byte order mark.
func (b *Body) decode(ctx context.Context, coding string) (err error) {
	switch {
	case len(b.Bytes()) == 0:
		return nil
	case coding == codingGzip:
		err = b.replace(func(sent []byte) error { return b.gunzip(ctx, sent) })
	case coding == codingZstd:
		err = b.replace(func(sent []byte) error { return b.unzstd(ctx, sent) })
	}
	switch text := b.Bytes(); {
	case err != nil:
		return err
	case bytes.HasPrefix(text, []byte("\ufeff")):
		b.start = len("\ufeff")
	case bytes.HasPrefix(text, []byte{0xff, 0xfe}):
		return b.replace(func(sent []byte) error { return b.fromUTF16(ctx, sent, binary.LittleEndian) })
	case bytes.HasPrefix(text, []byte{0xfe, 0xff}):
		return b.replace(func(sent []byte) error { return b.fromUTF16(ctx, sent, binary.BigEndian) })
	}
	return nil
}

// replace empties the body and lets fill rewrite it from its previous bytes, which count against
// the budget until fill returns.
func (b *Body) replace(fill func(sent []byte) error) error {
	sent := b.buf
	b.buf, b.reserved = nil, 0
	err := fill(*sent)
	b.owner.recycle(sent)
	if b.reserved = 0; b.buf != nil {
		b.reserved = int64(len(*b.buf))
	}
	b.mem.Body.Set(b.reserved)
	return err
}

func (b *Body) gunzip(ctx context.Context, sent []byte) error {
	if err := b.mem.Grow(ctx, &b.mem.Body, b.mem.Body.Bytes()+decoderBytes); err != nil {
		return err
	}
	src, err := gzip.NewReader(bytes.NewReader(sent))
	if err != nil {
		return damaged(codingGzip, err)
	}
	return b.expand(ctx, decompressor{src, codingGzip}, len(sent))
}

// unzstd sets aside the window of the first frame, and starts over with a larger one if
// a later frame needs that.
func (b *Body) unzstd(ctx context.Context, sent []byte) error {
	limit := uint64(min(max(b.mem.Limits.Bodies.Size(), leastWindowLimit), mostWindowLimit))
	held := b.mem.Body.Bytes() + decoderBytes
	for window := max(segment.StreamWindow(sent), firstChunk); window <= limit; window = max(min(4*window, limit), window+1) {
		if err := b.mem.Grow(ctx, &b.mem.Body, held+int64(window)); err != nil {
			return err
		}
		src, err := segment.NewStream(bytes.NewReader(sent), window)
		if err != nil {
			return err
		}
		err = b.expand(ctx, decompressor{src, codingZstd}, len(sent))
		_ = src.Close()
		if !errors.Is(err, errWindow) {
			return err
		}
		*b.buf, b.reserved = (*b.buf)[:0], 0
		b.mem.Body.Set(held)
	}
	return fmt.Errorf("%w: its zstd window may take %d bytes (QUEEN_MAX_INFLIGHT_BYTES, within 8 to 128 MiB), and QUEEN_MAX_BODY_BYTES allows %d decoded bytes",
		limits.ErrTooLarge, limit, b.mem.Limits.MaxBodyBytes)
}

// expand fills the body from a decompressor, up to the limit of a body.
func (b *Body) expand(ctx context.Context, src io.Reader, compressed int) error {
	if err := b.reserve(ctx, min(int64(compressed)*expansion, b.mem.Limits.MaxBodyBytes)); err != nil {
		return err
	}
	return b.readAll(ctx, src, false)
}

// decompressor converts the errors of a decoder to errors for the client.
type decompressor struct {
	src    io.Reader
	coding string
}

func (d decompressor) Read(p []byte) (int, error) {
	n, err := d.src.Read(p)
	switch {
	case err == nil, errors.Is(err, io.EOF):
		return n, err
	case errors.Is(err, segment.ErrTooLarge):
		return n, errWindow
	}
	return n, damaged(d.coding, err)
}

func damaged(coding string, cause error) error {
	return wire.Invalid("Content-Encoding is %s, but the body is not a complete %s stream (%v)", coding, coding, cause)
}

// fromUTF16 fills the body from text that begins with a byte order mark.
func (b *Body) fromUTF16(ctx context.Context, sent []byte, order binary.ByteOrder) error {
	var size int64
	if err := eachUTF16(sent, order, func(r rune) { size += int64(utf8.RuneLen(r)) }); err != nil {
		return err
	}
	if size > b.mem.Limits.MaxBodyBytes {
		return b.mem.Limits.TooLarge()
	}
	if err := b.reserve(ctx, size); err != nil {
		return err
	}
	return eachUTF16(sent, order, func(r rune) { *b.buf = utf8.AppendRune(*b.buf, r) })
}

// eachUTF16 calls use for every character after the byte order mark. Unlike the decoders
// of the libraries it rejects what is not UTF-16, since replacing it would change a payload.
func eachUTF16(text []byte, order binary.ByteOrder, use func(rune)) error {
	const unit = 2
	if len(text)%unit != 0 {
		return wire.Invalid("the body begins with a UTF-16 byte order mark, but has an odd number of bytes")
	}
	for at := unit; at < len(text); at += unit {
		r := rune(order.Uint16(text[at:]))
		if utf16.IsSurrogate(r) {
			var low rune
			if at+unit < len(text) {
				low = rune(order.Uint16(text[at+unit:]))
			}
			if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
				return wire.Invalid("the body is not valid UTF-16: unpaired surrogate at byte %d", at)
			}
			at += unit
		}
		use(r)
	}
	return nil
}
