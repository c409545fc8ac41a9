package settle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Rejection says why no dead letter was stored. It is zero if one was, or if the database failed.
type Rejection struct {
	Code wire.AckCode
	Text string // for the client
}

// None reports whether r is zero.
func (r Rejection) None() bool { return r == Rejection{} }

var (
	// Rejected is the result for a message that is missing or unreadable.
	Rejected = Rejection{wire.CodeMessageUnreadable, "dlq rejected"}
	// Gone is the result for a Poison with a Cause whose message retention has deleted. The cursor has moved on.
	Gone = Rejection{wire.CodeUnknownMessage, "retention has deleted the message"}
)

// DefaultReason is stored if no acknowledgement gave a reason.
const DefaultReason = "Retries exhausted"

const (
	// One transaction stores up to sharedLetters dead letters, and ends with the payload that reaches
	// sharedBytes.
	sharedLetters = 256
	sharedBytes   = 4 << 20
	// sharedAttempts is how often locked cursors are tried together before each is waited for. The
	// renewal of a lease locks all of its cursors for a moment.
	sharedAttempts = 5
)

// FilerStore is the part of the store that a Filer needs.
type FilerStore interface {
	dbcall.SegmentStore
	DLQShared(ctx context.Context, letters []store.DeadLetter) ([]store.DLQOutcome, error)
	DLQHead(ctx context.Context, d store.DeadLetter) (store.DLQOutcome, error)
}

// Poison identifies a message to dead-letter. Either an ack asked for that and the lease is still
// held, or Cause is set.
type Poison struct {
	PartitionID uuid.UUID
	Group       string
	Worker      string // the lease id; the ack extended the lease to cover this step
	Offset      int64
	Reason      string // see DeadLetterReason
	// If TransactionID is set, a message with another one is Rejected.
	TransactionID string
	// With a Cause, the result is store.NotTheHead if the message no longer holds the partition up.
	Cause store.DLQCause
}

// Filer stores dead letters. It is safe for concurrent use.
type Filer struct {
	store  FilerStore
	reader *segment.Reader
	logger *slog.Logger
}

// NewFiler returns a Filer that reads segments with r.
func NewFiler(s FilerStore, r *segment.Reader, l *slog.Logger) *Filer {
	return &Filer{store: s, reader: r, logger: l}
}

// File stores one message as a dead letter and moves its cursor past it, retrying until the
// deadline. It returns an error only if the database failed.
func (f *Filer) File(ctx context.Context, deadline time.Time, p Poison) (rejection Rejection, err error) {
	f.FileAll(ctx, deadline, []Poison{p}, func(_ int, r Rejection, failure error) { rejection, err = r, failure })
	return rejection, err
}

// pending is a dead letter that is not stored yet.
type pending struct {
	store.DeadLetter
	lost bool // the response to an attempt was lost
	done func(rejection Rejection, err error)
}

// FileAll is File for many messages, which share transactions but succeed or fail independently. It
// calls done once for each of them, as soon as its result is known.
func (f *Filer) FileAll(ctx context.Context, deadline time.Time, messages []Poison, done func(i int, rejection Rejection, err error)) {
	if len(messages) == 0 {
		return
	}
	spans := make([]store.PartitionSpan, len(messages))
	for i, p := range messages {
		spans[i] = store.PartitionSpan{PartitionID: p.PartitionID, OffsetRange: store.OffsetRange{From: p.Offset, To: p.Offset + 1}}
	}
	var batch []*pending
	size := 0
	dbcall.ReadSegments(ctx, deadline, f.store, spans, func(i int, segments []store.Segment, err error) {
		if err != nil {
			done(i, Rejection{}, fmt.Errorf("read poison message: %w", err))
			return
		}
		dead, ok := f.build(ctx, messages[i], segments)
		if !ok {
			done(i, Rejected, nil)
			return
		}
		sameCursor := func(p *pending) bool { return p.PartitionID == dead.PartitionID && p.Group == dead.Group }
		if len(batch) == sharedLetters || size >= sharedBytes || slices.ContainsFunc(batch, sameCursor) {
			f.insert(ctx, deadline, batch)
			batch, size = nil, 0
		}
		size += len(dead.Payload)
		batch = append(batch, &pending{DeadLetter: dead, done: func(rejection Rejection, err error) { done(i, rejection, err) }})
	})
	f.insert(ctx, deadline, batch)
}

// build makes the dead letter from the message's segment, if that is still stored. It returns false if
// the message is Rejected.
func (f *Filer) build(ctx context.Context, p Poison, segments []store.Segment) (store.DeadLetter, bool) {
	dead := store.DeadLetter{PartitionID: p.PartitionID, Group: p.Group, Worker: p.Worker, Offset: p.Offset, Cause: p.Cause, Gone: len(segments) == 0}
	if dead.Gone {
		return dead, p.Cause != "" // otherwise the lease will expire
	}
	seg := segments[0]
	frame, err := f.reader.Frame(seg.Blob, int(p.Offset-seg.Base))
	var keyID string
	if err == nil && frame.Sealed { // the envelope is copied as it is, which needs no key
		keyID, err = envelope.KeyID(frame.Payload)
	}
	if err != nil {
		f.logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyPartitionID, p.PartitionID.String()),
			slog.Int64(logging.KeyOffset, p.Offset), logging.Err(err))
		return dead, false
	}
	if p.TransactionID != "" && p.TransactionID != frame.TransactionID {
		return dead, false
	}
	dead.MessageID, dead.TransactionID, dead.Payload, dead.KeyID = frame.MessageID, frame.TransactionID, frame.Payload, keyID
	dead.Headers = frame.Headers
	dead.Error = storable(cmp.Or(p.Reason, DefaultReason))
	return dead, true
}

// insert stores dead letters and reports their results. It retries after a lost response.
func (f *Filer) insert(ctx context.Context, deadline time.Time, batch []*pending) {
	ctx = pgdb.Until(ctx, deadline)
	for attempt := 0; len(batch) > 0; attempt++ {
		outcomes, err := f.submit(ctx, batch)
		if dbcall.Halved(batch, err, func(half []*pending) { f.insert(ctx, deadline, half) }) {
			return
		}
		batch = settle(batch, outcomes, err)
		if len(batch) == 0 || (err != nil || attempt+1 < sharedAttempts) && dbcall.Pause(ctx, attempt, deadline) {
			continue
		}
		for _, p := range batch {
			if err == nil {
				f.insert(ctx, deadline, []*pending{p})
			} else {
				p.done(Rejection{}, fmt.Errorf("file poison message: %w", errors.Join(err, ctx.Err())))
			}
		}
		return
	}
}

// submit calls the database. A single dead letter waits for its cursor; several skip locked ones.
func (f *Filer) submit(ctx context.Context, batch []*pending) ([]store.DLQOutcome, error) {
	if len(batch) == 1 {
		out, err := f.store.DLQHead(ctx, batch[0].DeadLetter)
		return []store.DLQOutcome{out}, err
	}
	letters := make([]store.DeadLetter, len(batch))
	for i, p := range batch {
		letters[i] = p.DeadLetter
	}
	return f.store.DLQShared(ctx, letters)
}

// settle reports the final results of a call, and returns the dead letters to try again. If a retry
// after a lost response finds the lease gone or the head moved, the first attempt has committed.
func settle(batch []*pending, outcomes []store.DLQOutcome, err error) (again []*pending) {
	for i, p := range batch {
		switch {
		case dbcall.Definite(err), err == nil && outcomes[i].Locked:
			again = append(again, p)
		case sqlcall.Ambiguous(err) && (p.Worker != "" || p.Cause != ""):
			p.lost, again = true, append(again, p)
		case err != nil:
			p.done(Rejection{}, fmt.Errorf("file poison message: %w", err))
		case !outcomes[i].OK && !p.lost:
			p.done(Rejection{outcomes[i].Code, outcomes[i].Error}, nil)
		case p.Gone:
			p.done(Gone, nil)
		default:
			p.done(Rejection{}, nil)
		}
	}
	return again
}

// DeadLetterReason picks the error text for a dead letter from n items: that of the item at position head, or
// else the first one given by an item that is not completed. item returns the item at a position.
func DeadLetterReason(n, head int, item func(int) *wire.AckItem) string {
	text := item(head).Error
	for i := 0; i < n && text == ""; i++ {
		if it := item(i); it.Status != wire.AckCompleted {
			text = it.Error
		}
	}
	return text
}

// storable removes the bytes that a text column rejects, so that a bad reason cannot prevent a dead
// letter from being stored (invariant dead-letters-accept-any-payload).
func storable(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "")
}
