package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/envelope"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

// Rejected is the error text for a message that cannot be dead-lettered because it is missing or
// unreadable.
const Rejected = "dlq rejected"

// Gone is the result for a Poison with a Cause whose message retention has deleted. No dead letter
// is stored, but the cursor has moved on.
const Gone = "retention has deleted the message"

// DefaultReason is stored if no acknowledgement gave a reason.
const DefaultReason = "Retries exhausted"

// Store is the part of the store that a Filer needs.
type Store interface {
	SegmentAt(ctx context.Context, partition uuid.UUID, offset int64) (store.Segment, bool, error)
	DLQHead(ctx context.Context, d store.DeadLetter) (store.DLQOutcome, error)
}

// Poison identifies a message to dead-letter. Either an ack asked for that and the lease is still
// held, or Cause is set.
type Poison struct {
	PartitionID uuid.UUID
	Group       string
	Worker      string // the lease id; the ack extended the lease to cover this step
	Offset      int64
	Reason      string // see Reason
	// With a Cause, the result is store.NotTheHead if the message no longer holds the partition up.
	Cause store.DLQCause
}

// Filer stores dead letters. It is safe for concurrent use.
type Filer struct {
	store  Store
	reader *segment.Reader
	logger *slog.Logger
}

// NewFiler returns a Filer that reads segments with r.
func NewFiler(s Store, r *segment.Reader, l *slog.Logger) *Filer {
	return &Filer{store: s, reader: r, logger: l}
}

// File stores one message as a dead letter and moves its cursor past it, retrying until the
// deadline. It returns an error text for the client if the message was rejected, and an error if
// the database failed.
func (f *Filer) File(ctx context.Context, deadline time.Time, p Poison) (rejection string, err error) {
	dead, rejection, err := f.read(ctx, deadline, p)
	if rejection != "" || err != nil {
		return rejection, err
	}
	rejection, err = f.insert(ctx, deadline, dead)
	if dead.Gone && rejection == "" && err == nil {
		return Gone, nil
	}
	return rejection, err
}

// read builds the dead letter from the message's segment.
func (f *Filer) read(ctx context.Context, deadline time.Time, p Poison) (store.DeadLetter, string, error) {
	var seg store.Segment
	var found bool
	err := dbcall.RetryRead(ctx, deadline, func(ctx context.Context) error {
		var err error
		seg, found, err = f.store.SegmentAt(ctx, p.PartitionID, p.Offset)
		return err
	})
	if err != nil {
		return store.DeadLetter{}, "", fmt.Errorf("read poison message: %w", err)
	}
	dead := store.DeadLetter{PartitionID: p.PartitionID, Group: p.Group, Worker: p.Worker, Offset: p.Offset, Cause: p.Cause, Gone: !found}
	switch {
	case !found && p.Cause == "": // retention has deleted it, and the lease will expire
		return store.DeadLetter{}, Rejected, nil
	case !found:
		return dead, "", nil
	}
	frame, err := f.reader.Frame(seg.Blob, int(p.Offset-seg.Base))
	var keyID string
	if err == nil && frame.Sealed { // the envelope is copied as it is, which needs no key
		keyID, err = envelope.KeyID(frame.Payload)
	}
	if err != nil {
		f.logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyPartitionID, p.PartitionID.String()),
			slog.Int64(logging.KeyOffset, p.Offset), logging.Err(err))
		return store.DeadLetter{}, Rejected, nil
	}
	dead.MessageID, dead.TransactionID, dead.Payload, dead.KeyID = frame.MessageID, frame.TransactionID, frame.Payload, keyID
	dead.Headers = frame.Headers
	dead.Error = storable(cmp.Or(p.Reason, DefaultReason))
	return dead, "", nil
}

// insert stores the dead letter. It retries after a lost response. If the retry finds the lease
// gone or the head moved, the first attempt has committed.
func (f *Filer) insert(ctx context.Context, deadline time.Time, dead store.DeadLetter) (rejection string, err error) {
	ctx, lost := pgdb.Until(ctx, deadline), false
	for attempt := 0; ; attempt++ {
		out, err := f.store.DLQHead(ctx, dead)
		if err == nil {
			if !out.OK && !lost {
				return out.Error, nil
			}
			return "", nil
		}
		if !dbcall.Definite(err) {
			if !store.Ambiguous(err) || dead.Worker == "" && dead.Cause == "" {
				return "", fmt.Errorf("file poison message: %w", err)
			}
			lost = true
		}
		if !dbcall.Pause(ctx, attempt, deadline) {
			return "", fmt.Errorf("file poison message: %w", errors.Join(err, ctx.Err()))
		}
	}
}

// Reason picks the error text for a dead letter from n items: that of the item at position head, or
// else the first one given by an item that is not completed. item returns the item at a position.
func Reason(n, head int, item func(int) *wire.AckItem) string {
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
