package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wire"
)

// The errors of Read, besides those of limits.Memory and a *wire.Error for a damaged encoding.
var (
	ErrSlowBody = errors.New("request body did not arrive in time")
	ErrCutOff   = errors.New("request body ended early")
	ErrFraming  = errors.New("request body has invalid framing")
	ErrEncoding = errors.New("one of gzip, zstd and identity is allowed")
)

const (
	timeoutDefault = 30 * time.Second
	firstChunk     = 64 << 10 // first reservation for a large body or one of unknown length
	// stride is how much of a body may arrive under one deadline.
	stride = 1 << 20
)

// BodyReader reads bodies into pooled buffers. It is safe for concurrent use.
type BodyReader struct {
	// Timeout is how long a client may pause while it sends a body, in addition to the transfer time at
	// the slowest accepted rate (default 30 s).
	Timeout time.Duration
	buffers
}

// Body is one request body.
type Body struct {
	owner    *BodyReader
	mem      *limits.RequestMemory // its Body is the reserved bytes, plus the encoded input during decoding
	buf      *[]byte               // nil until bytes are reserved
	start    int                   // offset of the text in buf, after any byte order mark
	limit    int64                 // the most bytes that it may have
	reserved int64                 // bytes that buf may be filled to
}

// Bytes returns the decoded text, which is valid until Release.
func (b *Body) Bytes() []byte {
	if b.buf == nil {
		return nil
	}
	return (*b.buf)[b.start:]
}

// Release returns the buffer and the budget.
func (b *Body) Release() {
	if b.buf != nil {
		b.owner.recycle(b.buf)
	}
	b.mem.Release()
}

// Read reads and decodes the whole body. The caller releases it when nothing refers to
// its bytes any more.
func (bs *BodyReader) Read(w http.ResponseWriter, r *http.Request, mem *limits.RequestMemory) (*Body, error) {
	coding, err := contentCoding(w, r)
	if err != nil {
		return nil, err
	}
	b, err := bs.ReadRaw(w, r, mem, mem.Limits.MaxBodyBytes)
	if err != nil {
		return nil, err
	}
	return b.unlessFailed(b.decode(r.Context(), coding))
}

// ReadRaw is like Read, but keeps the bytes as they were sent, which is what a signature covers. limit
// applies besides the limit for all bodies.
func (bs *BodyReader) ReadRaw(w http.ResponseWriter, r *http.Request, mem *limits.RequestMemory, limit int64) (*Body, error) {
	b := &Body{owner: bs, mem: mem, limit: min(limit, mem.Limits.MaxBodyBytes)}
	if r.ContentLength > b.limit {
		return nil, b.tooLarge()
	}
	return b.unlessFailed(bs.fill(b, w, r))
}

func (b *Body) tooLarge() error {
	if b.limit < b.mem.Limits.MaxBodyBytes {
		return fmt.Errorf("%w: %d bytes are allowed", limits.ErrTooLarge, b.limit)
	}
	return b.mem.Limits.TooLarge()
}

// unlessFailed returns the body, or releases it and returns the error for the client.
func (b *Body) unlessFailed(err error) (*Body, error) {
	if err == nil {
		return b, nil
	}
	b.Release()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, ErrSlowBody
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, ErrCutOff
	}
	return nil, err
}

func (bs *BodyReader) fill(b *Body, w http.ResponseWriter, r *http.Request) error {
	if r.ContentLength == 0 {
		return nil
	}
	if fastpath.Arrived(r) { // already buffered, so no deadline is needed
		if err := b.reserve(r.Context(), r.ContentLength); err != nil {
			return err
		}
		return b.readTo(r.Body, r.ContentLength)
	}
	first, most := r.ContentLength, r.ContentLength
	if first < 0 {
		most = b.limit
		first = min(firstChunk, most)
	}
	src := &deadlineReader{
		src: r.Body, conn: http.NewResponseController(w), timeout: cmp.Or(bs.Timeout, timeoutDefault), stride: min(stride, most),
		expect: r.Header.Get("Expect") != "",
	}
	if err := b.readPrefix(r.Context(), src, first); err != nil {
		return err
	}
	if err := b.reserve(r.Context(), first); err != nil {
		return err
	}
	if err := b.readAll(r.Context(), src, r.ContentLength >= 0); err != nil {
		return err
	}
	// Clear the deadline, because net/http keeps reading to detect a disconnect.
	_ = src.conn.SetReadDeadline(time.Time{})
	return nil
}

// deadlineReader reads a body under a deadline that is extended as bytes arrive. Without it, a few
// very slow clients could hold the whole budget.
type deadlineReader struct {
	src     io.Reader
	conn    *http.ResponseController
	timeout time.Duration
	stride  int64
	left    int64 // bytes until the deadline is extended
	expect  bool  // the client waits for "100 Continue"
}

func (a *deadlineReader) Read(p []byte) (int, error) {
	if a.left <= 0 {
		a.left = a.stride
		until := time.Now().Add(a.timeout + listener.TransferTime(a.stride))
		_ = a.conn.SetReadDeadline(until)
		if a.expect {
			// The first read writes "100 Continue", and the write deadline of the connection's
			// previous response may have passed.
			_ = a.conn.SetWriteDeadline(until)
		}
	}
	n, err := a.src.Read(p)
	a.left -= int64(n)
	return n, err
}

// readPrefix reads the start of a large body before memory is reserved for all of it. Declaring a
// Content-Length costs a client nothing, so only received bytes justify a larger reservation.
// Prefixes use a separate budget, because a body takes its share of the main budget in one step. A
// small body does not wait for the prefix budget, which large ones may have filled.
func (b *Body) readPrefix(ctx context.Context, src io.Reader, length int64) error {
	if length <= firstChunk || firstChunk > b.mem.Limits.Prefixes.Size() {
		return nil
	}
	if !b.mem.Prefix.TryGrow(firstChunk) && b.mem.Limits.Bodies.Small(length) {
		return nil
	}
	if err := b.mem.Grow(ctx, &b.mem.Prefix, firstChunk); err != nil {
		return err
	}
	for {
		n := b.mem.Prefix.Bytes()
		b.grow(n)
		if err := b.readTo(src, n); err != nil {
			return err
		}
		if 2*n > length/limits.PrefixShare || !b.mem.Prefix.TryGrow(2*n) {
			return nil
		}
	}
}

// readTo reads until the buffer holds n bytes of a body of known length.
func (b *Body) readTo(src io.Reader, n int64) error {
	have := len(*b.buf)
	got, err := io.ReadFull(src, (*b.buf)[have:n])
	*b.buf = (*b.buf)[:have+got]
	return readError(err)
}

// readError distinguishes a truncated body from an unreadable one.
func readError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return ErrCutOff
	}
	return fmt.Errorf("%w: %w", ErrFraming, err)
}

// readAll reads into the reserved bytes and, for a body of unknown length,
// doubles the reservation as it goes.
func (b *Body) readAll(ctx context.Context, src io.Reader, known bool) error {
	if known {
		return b.readTo(src, b.reserved)
	}
	for {
		if have := int64(len(*b.buf)); have == b.reserved {
			more := min(b.reserved, b.limit-b.reserved)
			if more == 0 {
				return b.expectEnd(src)
			}
			if err := b.reserve(ctx, more); err != nil {
				return err
			}
		}
		n, err := src.Read((*b.buf)[len(*b.buf):b.reserved])
		*b.buf = (*b.buf)[:len(*b.buf)+n]
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return framingError(err)
		}
	}
}

// expectEnd rejects a body that continues past the size limit.
func (b *Body) expectEnd(src io.Reader) error {
	var one [1]byte
	switch n, err := io.ReadFull(src, one[:]); {
	case n > 0:
		return b.tooLarge()
	case errors.Is(err, io.EOF):
		return nil
	default:
		return framingError(err)
	}
}

// framingError wraps a read error in ErrFraming, unless a decoder has already given a cause.
func framingError(err error) error {
	if _, named := errors.AsType[*wire.Error](err); named {
		return err
	}
	return fmt.Errorf("%w: %w", ErrFraming, err)
}

// reserve acquires n more bytes of the budget and only then allocates them, so that a waiting
// request holds no memory except its prefix.
func (b *Body) reserve(ctx context.Context, n int64) error {
	if err := b.mem.Grow(ctx, &b.mem.Body, b.mem.Body.Bytes()+n); err != nil {
		return err
	}
	b.reserved += n
	b.grow(b.reserved)
	b.mem.Prefix.Release()
	return nil
}

// grow makes the buffer large enough for n bytes.
func (b *Body) grow(n int64) {
	switch {
	case b.buf == nil:
		b.buf = b.owner.buffer(n)
	case int64(cap(*b.buf)) < n:
		grown := b.owner.buffer(n)
		*grown = append(*grown, *b.buf...)
		b.owner.recycle(b.buf)
		b.buf = grown
	}
}

// Buffers are pooled by size, from 4 KiB in steps of 4 up to 4 MiB, so that a
// small body never pins a large buffer. Larger ones are left to the collector.
const (
	smallestClass = 4 << 10
	classes       = 6
)

// buffers pools the memory of request bodies.
type buffers struct {
	pools [classes]sync.Pool // of *[]byte
}

// buffer returns an empty buffer with room for n bytes.
func (bs *buffers) buffer(n int64) *[]byte {
	class, size := classOf(n)
	if class < 0 {
		size = n
	} else if buf, ok := bs.pools[class].Get().(*[]byte); ok {
		return buf
	}
	buf := make([]byte, 0, size)
	return &buf
}

func (bs *buffers) recycle(buf *[]byte) {
	if class, size := classOf(int64(cap(*buf))); size == int64(cap(*buf)) {
		*buf = (*buf)[:0]
		bs.pools[class].Put(buf)
	}
}

// classOf returns the smallest pool whose buffers hold n bytes, or -1.
func classOf(n int64) (class int, size int64) {
	size = smallestClass
	for class := range classes {
		if n <= size {
			return class, size
		}
		size *= 4
	}
	return -1, 0
}
