package sqs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/queenmq/queen/pkg/envelope"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
)

// loaded is a claimed message with its content.
type loaded struct {
	store.SQSMessage
	content
	frame  segment.Frame // without payload and headers
	secret bool          // it is stored encrypted
}

func (m *loaded) sentMillis() int64 {
	return cmp.Or(m.meta.SentMillis, m.Segment.CreatedAt.UnixMilli())
}

// estimateSize takes all messages of a segment to be equally large.
func estimateSize(messages ...store.SQSMessage) (n int64) {
	for _, m := range messages {
		n += m.Segment.Size / (m.Segment.End - m.Segment.Base + 1)
	}
	return n
}

// damaged reports whether a segment can never be read. The claim has checked its key, so an unknown one is damage too.
func damaged(err error) bool {
	return errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrTooLarge) || errors.Is(err, envelope.ErrUnknownKey)
}

// load decodes claimed messages. It leaves out those that were deleted meanwhile, and damaged ones with the rest of their FIFO
// group. If the error reports damage, the other messages are returned with it.
func (q *queue) load(ctx context.Context, claimed []store.SQSMessage) (messages []loaded, damage error) {
	for len(claimed) > 0 {
		first, n := claimed[0], 1
		for n < len(claimed) && claimed[n].Segment == first.Segment && claimed[n].Offset == first.Offset+int64(n) {
			n++
		}
		run, err := q.loadRun(ctx, claimed[:n])
		switch claimed = claimed[n:]; {
		case err == nil:
			messages = append(messages, run...)
		case damaged(err):
			q.Logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyTenant, q.Tenant.String()), slog.String(logging.KeyQueue, q.Name),
				slog.String(logging.KeyPartition, first.Segment.Partition), slog.Int64(logging.KeyOffset, first.Offset), logging.Err(err))
			damage = err
			claimed = slices.DeleteFunc(slices.Clone(claimed), func(m store.SQSMessage) bool { return q.FIFO && m.PartitionID == first.PartitionID })
		case !errors.Is(err, deliver.ErrNotStored):
			return nil, dbcall.Failed("read segment", err)
		}
	}
	return messages, damage
}

// loadRun decodes consecutive messages of one segment.
func (q *queue) loadRun(ctx context.Context, run []store.SQSMessage) (messages []loaded, err error) {
	var opened []byte
	add := func(_ int, f segment.Frame) error {
		secret := f.Sealed
		if err := f.Open(q.Keys, &opened); err != nil {
			return err
		}
		messages = append(messages, loaded{run[len(messages)], decode(f.Payload, f.Headers), segment.Frame{
			MessageID: f.MessageID, TransactionID: strings.Clone(f.TransactionID), ProducerSub: strings.Clone(f.ProducerSub), TraceID: f.TraceID, HasTrace: f.HasTrace,
		}, secret})
		return nil
	}
	s := run[0].Segment
	start := int(run[0].Offset - s.Base)
	if s.Blob != nil {
		err = q.Reader.Unpack(s.Blob, start, len(run), add)
	} else {
		err = q.Pops.UnpackSlice(ctx, deliver.Slice{PartitionID: run[0].PartitionID, Segment: s.Segment, Size: s.Size, Start: start, Take: len(run)}, add)
	}
	return messages, err
}
