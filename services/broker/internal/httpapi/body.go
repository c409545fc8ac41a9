package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/broker/internal/limits/budget"
)

var (
	errTooLarge = errors.New("request body is too large")
	errBusy     = errors.New("too many request bodies are in flight")
	errSlow     = errors.New("request body did not arrive in time")
	errCutOff   = errors.New("request body ended early")
	errFraming  = errors.New("request body has invalid framing")
	errMemory   = errors.New("request is too large for this broker's memory")
	errEncoding = errors.New("one of gzip, zstd and identity is allowed")
)

const (
	slowestRate = 128 << 10 // bytes per second
	firstChunk  = 64 << 10  // first reservation for a large body or one of unknown length
	// Up to 1/prefixShare of a large body must arrive before memory is reserved for the rest. These
	// prefixes have a separate budget of 1/prefixShare of the main one.
	prefixShare = 8
	// stride is how much of a body may arrive under one deadline.
	stride = 1 << 20
)

// requestClass groups the requests that wait for memory. They are served in order of arrival, but
// each class has its own limit on waiters, so a flood of pushes cannot lock out the acks that
// finish work.
type requestClass int

const (
	classPush  requestClass = iota // pushes and transactions
	classOther                     // all other requests
	requestClasses
)

// bodies reads request bodies into pooled buffers within byte budgets. A request acquires the
// budgets in the order of the fields.
type bodies struct {
	max     int64
	wait    time.Duration
	timeout time.Duration

	prefixes *budget.Budget // for the prefixes of large bodies
	budget   *budget.Budget // for whole bodies
	items    *budget.Budget // for processing their items

	maxWaiting int64                        // per class
	waiting    [requestClasses]atomic.Int64 // requests that wait for a budget

	buffers
}

func newBodies(cfg Config) *bodies {
	return &bodies{
		max: cfg.MaxBodyBytes, wait: cmp.Or(cfg.InflightWait, InflightWaitDefault),
		timeout:    cmp.Or(cfg.BodyTimeout, BodyTimeoutDefault),
		prefixes:   budget.New(cfg.MaxInflightBytes / prefixShare),
		budget:     budget.New(cfg.MaxInflightBytes),
		items:      budget.New(cmp.Or(cfg.MaxItemBytes, cfg.MaxInflightBytes)),
		maxWaiting: int64(cmp.Or(cfg.MaxWaiting, MaxWaitingDefault)),
	}
}

// tooLarge returns errTooLarge with the limit added.
func (bs *bodies) tooLarge() error {
	return fmt.Errorf("%w: QUEEN_MAX_BODY_BYTES allows %d bytes, both as sent and as decoded", errTooLarge, bs.max)
}

// body is one request body. Its bytes are valid until release.
type body struct {
	owner    *bodies
	class    requestClass
	buf      *[]byte // nil until bytes are reserved
	start    int     // offset of the text in buf, after any byte order mark
	reserved int64   // bytes that buf may be filled to
	prefix   budget.Hold
	held     budget.Hold // the reserved bytes, plus the encoded input during decoding
	items    budget.Hold
	itemCost int64
	trace    *traceContext // what is added to the headers of its items, or nil
	left     time.Duration // remaining time to wait for a budget
}

func (b *body) bytes() []byte {
	if b.buf == nil {
		return nil
	}
	return (*b.buf)[b.start:]
}

// release returns the buffer and the budget.
func (b *body) release() {
	if b.buf != nil {
		b.owner.recycle(b.buf)
	}
	b.items.Release()
	b.held.Release()
	b.prefix.Release()
}

// read reads and decodes the whole body. The caller releases it when nothing refers to
// its bytes any more.
func (bs *bodies) read(w http.ResponseWriter, r *http.Request, l requestClass) (*body, error) {
	coding, err := contentCoding(w, r)
	if err != nil {
		return nil, err
	}
	if r.ContentLength > bs.max {
		return nil, bs.tooLarge()
	}
	b := &body{owner: bs, class: l, left: bs.wait, prefix: bs.prefixes.Hold(), held: bs.budget.Hold(), items: bs.items.Hold()}
	if err = bs.fill(b, w, r); err == nil {
		err = b.decode(r.Context(), coding)
	}
	if err == nil {
		return b, nil
	}
	b.release()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, errSlow
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, errCutOff
	}
	return nil, err
}

func (bs *bodies) fill(b *body, w http.ResponseWriter, r *http.Request) error {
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
		first, most = min(firstChunk, bs.max), bs.max
	}
	src := &deadlineReader{
		src: r.Body, conn: http.NewResponseController(w), timeout: bs.timeout, stride: min(stride, most),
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
		until := time.Now().Add(a.timeout + transferTime(a.stride))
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
func (b *body) readPrefix(ctx context.Context, src io.Reader, length int64) error {
	if length <= firstChunk || firstChunk > b.owner.prefixes.Size() {
		return nil
	}
	if !b.prefix.TryGrow(firstChunk) && b.owner.budget.Small(length) {
		return nil
	}
	if err := b.wait(ctx, &b.prefix, firstChunk); err != nil {
		return err
	}
	for {
		n := b.prefix.Bytes()
		b.grow(n)
		if err := b.readTo(src, n); err != nil {
			return err
		}
		if 2*n > length/prefixShare || !b.prefix.TryGrow(2*n) {
			return nil
		}
	}
}

// readTo reads until the buffer holds n bytes of a body of known length.
func (b *body) readTo(src io.Reader, n int64) error {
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
		return errCutOff
	}
	return fmt.Errorf("%w: %w", errFraming, err)
}

// readAll reads into the reserved bytes and, for a body of unknown length,
// doubles the reservation as it goes.
func (b *body) readAll(ctx context.Context, src io.Reader, known bool) error {
	if known {
		return b.readTo(src, b.reserved)
	}
	for {
		if have := int64(len(*b.buf)); have == b.reserved {
			more := min(b.reserved, b.owner.max-b.reserved)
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
func (b *body) expectEnd(src io.Reader) error {
	var one [1]byte
	switch n, err := io.ReadFull(src, one[:]); {
	case n > 0:
		return b.owner.tooLarge()
	case errors.Is(err, io.EOF):
		return nil
	default:
		return framingError(err)
	}
}

// framingError wraps a read error in errFraming, unless a decoder has already given a cause.
func framingError(err error) error {
	if _, named := errors.AsType[*wire.Error](err); named {
		return err
	}
	return fmt.Errorf("%w: %w", errFraming, err)
}

// reserve acquires n more bytes of the budget and only then allocates them, so that a waiting
// request holds no memory except its prefix.
func (b *body) reserve(ctx context.Context, n int64) error {
	if err := b.wait(ctx, &b.held, b.held.Bytes()+n); err != nil {
		return err
	}
	b.reserved += n
	b.grow(b.reserved)
	b.prefix.Release()
	return nil
}

// grow makes the buffer large enough for n bytes.
func (b *body) grow(n int64) {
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

// wait grows a share to n bytes. Only time spent waiting counts against the timeout, not the time
// that the body takes to arrive. Each waiter holds a connection, so their number is limited too.
func (b *body) wait(ctx context.Context, share *budget.Hold, n int64) error {
	if share.TryGrow(n) {
		return nil
	}
	waiting := &b.owner.waiting[b.class]
	defer waiting.Add(-1)
	if waiting.Add(1) > b.owner.maxWaiting {
		return errBusy
	}
	began := time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, b.left, errBusy)
	defer cancel()
	if err := share.Grow(ctx, n); err != nil {
		return err
	}
	b.left -= time.Since(began)
	return nil
}

// transferTime returns how long n bytes take at the slowest accepted rate.
func transferTime(n int64) time.Duration { return time.Duration(n/slowestRate) * time.Second }
