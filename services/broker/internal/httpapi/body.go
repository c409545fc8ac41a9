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
	errFraming  = errors.New("request body is framed wrongly")
	errMemory   = errors.New("request is too large for this broker's memory")
	errEncoding = errors.New("one of gzip, zstd and identity is allowed")
)

const (
	slowestRate = 128 << 10 // bytes a second
	firstChunk  = 64 << 10  // reservation for a body of unknown length, or a large one
	// beginShare is the part of a large body that has to arrive before the rest gets
	// its place, and the part of the budget that there is besides for such beginnings.
	beginShare = 8
	// stride is how much of a body may arrive under one deadline.
	stride = 1 << 20
)

// line is where a request waits for the budget. Everybody gets its turn in the
// order of arrival, but a crowd in one line does not keep the other from being
// joined: what finishes work must get through while more of it pours in.
type line int

const (
	intake line = iota // pushes and transactions
	upkeep             // the rest
	lines
)

// bodies reads request bodies into pooled buffers within byte budgets. A request takes
// them in the order of the fields.
type bodies struct {
	max     int64
	wait    time.Duration
	timeout time.Duration

	begin  *budget.Budget // of large bodies that have only begun to arrive
	budget *budget.Budget // of bodies
	items  *budget.Budget // of the work on their items

	maxWaiting int64               // in each line
	waiting    [lines]atomic.Int64 // requests that wait for a budget

	buffers
}

func newBodies(cfg Config) *bodies {
	return &bodies{
		max: cfg.MaxBodyBytes, wait: cmp.Or(cfg.InflightWait, InflightWaitDefault),
		timeout:    cmp.Or(cfg.BodyTimeout, BodyTimeoutDefault),
		begin:      budget.New(cfg.MaxInflightBytes / beginShare),
		budget:     budget.New(cfg.MaxInflightBytes),
		items:      budget.New(cmp.Or(cfg.MaxItemBytes, cfg.MaxInflightBytes)),
		maxWaiting: int64(cmp.Or(cfg.MaxWaiting, MaxWaitingDefault)),
	}
}

// tooLarge is errTooLarge with the limit.
func (bs *bodies) tooLarge() error {
	return fmt.Errorf("%w: QUEEN_MAX_BODY_BYTES allows %d bytes, both as sent and as decoded", errTooLarge, bs.max)
}

// body is one request body. Its bytes are valid until release.
type body struct {
	owner    *bodies
	line     line
	buf      *[]byte // nil until bytes are reserved
	start    int     // of the text in buf, after a byte order mark
	reserved int64   // bytes that buf may be filled to
	begun    budget.Hold
	held     budget.Hold // reserved, and while decoding what is decoded from
	items    budget.Hold
	itemCost int64
	left     time.Duration // of the time to wait for a budget
}

func (b *body) bytes() []byte {
	if b.buf == nil {
		return nil
	}
	return (*b.buf)[b.start:]
}

// release gives buffer and budget back.
func (b *body) release() {
	if b.buf != nil {
		b.owner.recycle(b.buf)
	}
	b.items.Release()
	b.held.Release()
	b.begun.Release()
}

// read reads and decodes the whole body. The caller releases it when nothing refers to
// its bytes any more.
func (bs *bodies) read(w http.ResponseWriter, r *http.Request, l line) (*body, error) {
	coding, err := contentCoding(w, r)
	if err != nil {
		return nil, err
	}
	if r.ContentLength > bs.max {
		return nil, bs.tooLarge()
	}
	b := &body{owner: bs, line: l, left: bs.wait, begun: bs.begin.Hold(), held: bs.budget.Hold(), items: bs.items.Hold()}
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
	if fastpath.Arrived(r) { // it needs no deadline
		if err := b.reserve(r.Context(), r.ContentLength); err != nil {
			return err
		}
		return b.readTo(r.Body, r.ContentLength)
	}
	first, most := r.ContentLength, r.ContentLength
	if first < 0 {
		first, most = min(firstChunk, bs.max), bs.max
	}
	src := &arrival{
		src: r.Body, conn: http.NewResponseController(w), timeout: bs.timeout, stride: min(stride, most),
		expect: r.Header.Get("Expect") != "",
	}
	if err := b.listen(r.Context(), src, first); err != nil {
		return err
	}
	if err := b.reserve(r.Context(), first); err != nil {
		return err
	}
	if err := b.readAll(r.Context(), src, r.ContentLength >= 0); err != nil {
		return err
	}
	// The connection is now watched for the client leaving, without a deadline.
	_ = src.conn.SetReadDeadline(time.Time{})
	return nil
}

// arrival reads a body from a connection, under a deadline that moves on as the body
// does: without one, a few clients that trickle could hold the whole budget.
type arrival struct {
	src     io.Reader
	conn    *http.ResponseController
	timeout time.Duration
	stride  int64
	left    int64 // of the stride
	expect  bool  // the client waits to be told to send
}

func (a *arrival) Read(p []byte) (int, error) {
	if a.left <= 0 {
		a.left = a.stride
		until := time.Now().Add(a.timeout + transferTime(a.stride))
		_ = a.conn.SetReadDeadline(until)
		if a.expect {
			// Reading answers "100 Continue", and the deadline of the connection's
			// previous response may have passed.
			_ = a.conn.SetWriteDeadline(until)
		}
	}
	n, err := a.src.Read(p)
	a.left -= int64(n)
	return n, err
}

// listen has a large body prove itself: an announcement costs nothing, so only what has
// arrived makes room for more. The room is not of the budget, of which a body takes all
// it needs at once. A small body does not wait for that room, which large ones may have
// filled.
func (b *body) listen(ctx context.Context, src io.Reader, length int64) error {
	if length <= firstChunk || firstChunk > b.owner.begin.Size() {
		return nil
	}
	if !b.begun.TryGrow(firstChunk) && b.owner.budget.Small(length) {
		return nil
	}
	if err := b.wait(ctx, &b.begun, firstChunk); err != nil {
		return err
	}
	for {
		n := b.begun.Bytes()
		b.room(n)
		if err := b.readTo(src, n); err != nil {
			return err
		}
		if 2*n > length/beginShare || !b.begun.TryGrow(2*n) {
			return nil
		}
	}
}

// readTo reads until n bytes of a body of known length are there.
func (b *body) readTo(src io.Reader, n int64) error {
	have := len(*b.buf)
	got, err := io.ReadFull(src, (*b.buf)[have:n])
	*b.buf = (*b.buf)[:have+got]
	return readError(err)
}

// readError tells a body that ends early from one that cannot be read.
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

// expectEnd refuses a body that goes on beyond the largest one.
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

// framingError blames a failed read on the framing, unless a decoder has named the cause.
func framingError(err error) error {
	if _, named := errors.AsType[*wire.Error](err); named {
		return err
	}
	return fmt.Errorf("%w: %w", errFraming, err)
}

// reserve takes n more bytes of the budget and only then makes room for them, so
// that requests which wait for their turn hold no memory but that of a beginning.
func (b *body) reserve(ctx context.Context, n int64) error {
	if err := b.wait(ctx, &b.held, b.held.Bytes()+n); err != nil {
		return err
	}
	b.reserved += n
	b.room(b.reserved)
	b.begun.Release()
	return nil
}

// room makes the buffer large enough for n bytes.
func (b *body) room(n int64) {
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

// wait grows a share to n bytes. Only the waiting counts against its bound, not the
// time that a body takes to arrive in between. Those who wait hold a connection
// each, so there is a bound on them too.
func (b *body) wait(ctx context.Context, share *budget.Hold, n int64) error {
	if share.TryGrow(n) {
		return nil
	}
	waiting := &b.owner.waiting[b.line]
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

// transferTime is how long n bytes may take on the slowest line that is accepted.
func transferTime(n int64) time.Duration { return time.Duration(n/slowestRate) * time.Second }
