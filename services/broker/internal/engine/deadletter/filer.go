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

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

// Rejected is the wire text for a hand-off whose message is gone.
const Rejected = "dlq rejected"

// DefaultReason is filed when no acknowledgement gave one.
const DefaultReason = "Retries exhausted"

// Store is the part of the store that the hand-off needs.
type Store interface {
	SegmentAt(ctx context.Context, partition uuid.UUID, offset int64) (store.Segment, bool, error)
	DLQHead(ctx context.Context, d store.DeadLetter) (store.DLQOutcome, error)
}

// Poison is a message whose cursor stands before it, its lease still held.
type Poison struct {
	PartitionID uuid.UUID
	Group       string
	Worker      string // holder of the lease, which the ack has prolonged for the hand-off
	Offset      int64
	Reason      string // see Reason
}

// Filer completes hand-offs. It is safe for concurrent use.
type Filer struct {
	store  Store
	reader *segment.Reader
	logger *slog.Logger
}

// NewFiler returns a filer over a store.
func NewFiler(s Store, r *segment.Reader, l *slog.Logger) *Filer {
	return &Filer{store: s, reader: r, logger: l}
}

// File files one message and moves its cursor past it. It returns a wire text
// when that was refused, and an error when the database failed. Attempts start
// until the deadline.
func (f *Filer) File(ctx context.Context, deadline time.Time, p Poison) (rejection string, err error) {
	letter, rejection, err := f.letter(ctx, deadline, p)
	if rejection != "" || err != nil {
		return rejection, err
	}
	return f.head(ctx, deadline, letter)
}

// letter reads the message.
func (f *Filer) letter(ctx context.Context, deadline time.Time, p Poison) (store.DeadLetter, string, error) {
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
	if !found {
		return store.DeadLetter{}, Rejected, nil // retention was faster
	}
	frame, err := f.reader.Frame(seg.Blob, int(p.Offset-seg.Base))
	if err != nil {
		f.logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyPartitionID, p.PartitionID.String()),
			slog.Int64(logging.KeyOffset, p.Offset), logging.Err(err))
		return store.DeadLetter{}, Rejected, nil
	}
	return store.DeadLetter{
		PartitionID: p.PartitionID, Group: p.Group, Worker: p.Worker, Offset: p.Offset,
		MessageID: frame.MessageID, TransactionID: frame.TransactionID, Payload: frame.Payload,
		Error: storable(cmp.Or(p.Reason, DefaultReason)),
	}, "", nil
}

// head files the letter. After a lost answer it asks again; being told then that
// the lease is gone means that the first time did it.
func (f *Filer) head(ctx context.Context, deadline time.Time, letter store.DeadLetter) (rejection string, err error) {
	ctx, lost := pgdb.Until(ctx, deadline), false
	for attempt := 0; ; attempt++ {
		out, err := f.store.DLQHead(ctx, letter)
		if err == nil {
			if !out.OK && !lost {
				return out.Error, nil
			}
			return "", nil
		}
		if !dbcall.Definite(err) {
			if !store.Ambiguous(err) || letter.Worker == "" {
				return "", fmt.Errorf("file poison message: %w", err)
			}
			lost = true
		}
		if !dbcall.Pause(ctx, attempt, deadline) {
			return "", fmt.Errorf("file poison message: %w", errors.Join(err, ctx.Err()))
		}
	}
}

// Reason picks the error text for a dead letter: that of the item at position head, else
// the first that a negative acknowledgement gives. item returns an item by its position.
func Reason(n, head int, item func(int) *wire.AckItem) string {
	text := item(head).Error
	for i := 0; i < n && text == ""; i++ {
		if it := item(i); it.Status != wire.AckCompleted {
			text = it.Error
		}
	}
	return text
}

// storable drops what a text column refuses: a reason must not keep its message
// from being filed (design rule 9).
func storable(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "")
}
