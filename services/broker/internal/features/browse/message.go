package browse

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// millis is the time format of the management routes.
const millis = "2006-01-02T15:04:05.000Z"

// found is a message with its offset and creation time.
type found struct {
	offset int64
	at     time.Time
	frame  segment.Frame
}

// messageDetail is one message with its whole payload.
type messageDetail struct {
	wire.Members                  // its state
	ID            uuid.UUID       `json:"id"`
	TransactionID string          `json:"transactionId"`
	TraceID       *uuid.UUID      `json:"traceId"`
	ProducerSub   *string         `json:"producerSub"`
	CreatedAt     string          `json:"createdAt"`
	IsEncrypted   bool            `json:"isEncrypted"`
	Skipped       json.RawMessage `json:"skipped,omitempty"`
	Headers       json.RawMessage `json:"headers,omitempty"`
	ReplayOf      *wire.Original  `json:"replayOf,omitempty"`
	Data          json.RawMessage `json:"data"`
	Payload       json.RawMessage `json:"payload"`
}

// otherFieldsBytes is about what the names, ids and times of a message take in a response.
const otherFieldsBytes = 1 << 10

// Message returns the newest message in a partition with the given transaction id, including its
// whole payload. The error is ErrNotFound, ErrDecode, envelope.ErrUnknownKey or a database error.
func (s *Service) Message(ctx context.Context, tenant, partition uuid.UUID, txn string) ([]byte, error) {
	m, err := s.find(ctx, tenant, partition, txn)
	if err != nil {
		return nil, err
	}
	return s.detail(ctx, tenant, partition, &m)
}

// detail renders a message with its state.
func (s *Service) detail(ctx context.Context, tenant, partition uuid.UUID, m *found) ([]byte, error) {
	if err := m.frame.Open(s.Keys, new([]byte)); errors.Is(err, envelope.ErrUnknownKey) {
		return nil, err
	} else if err != nil {
		s.unreadable(ctx, partition, m.offset, err)
		return nil, ErrDecode
	}
	state, err := s.Store.MessageState(ctx, tenant, partition, m.offset)
	if err != nil {
		return nil, err
	}
	if state == nil { // deleted meanwhile
		return nil, ErrNotFound
	}
	skipped, err := s.Store.MessagesSkipped(ctx, []uuid.UUID{partition}, []int64{m.offset}, skippedGroups)
	if err != nil {
		return nil, err
	}
	payload := shown(m.frame.Payload)
	doc := messageDetail{
		Members: wire.MembersOf(state), ID: m.frame.MessageID, TransactionID: m.frame.TransactionID, TraceID: traceOf(&m.frame),
		ProducerSub: orNil(m.frame.ProducerSub), CreatedAt: m.at.UTC().Format(millis), IsEncrypted: m.frame.Encrypted,
		Skipped: skipped[0], Data: payload, Payload: payload,
	}
	doc.ReplayOf, doc.Headers = settle.SplitOriginal(m.frame.TransactionID, m.frame.Headers)
	return wire.MarshalLarge(&doc, otherFieldsBytes+len(state)+len(doc.Skipped)+len(doc.Headers)+2*len(payload))
}

// find reads a message at the offset recorded in the sidecar. If the sidecar has been purged, it
// searches the segments.
func (s *Service) find(ctx context.Context, tenant, partition uuid.UUID, txn string) (found, error) {
	place, exists, err := s.Store.FindMessage(ctx, tenant, partition, segment.Hash(txn))
	switch {
	case err != nil:
		return found{}, err
	case !exists:
		return found{}, ErrNotFound
	case !place.Known:
		return s.search(ctx, partition, place.Floor, txn)
	}
	return s.at(ctx, partition, place.Offset)
}

// at reads the message at an offset.
func (s *Service) at(ctx context.Context, partition uuid.UUID, offset int64) (found, error) {
	seg, exists, err := s.Store.SegmentAt(ctx, partition, offset)
	switch {
	case err != nil:
		return found{}, err
	case !exists:
		return found{}, ErrNotFound
	}
	frame, err := s.Reader.Frame(seg.Blob, int(offset-seg.Base))
	if err != nil {
		s.unreadable(ctx, partition, offset, err)
		return found{}, ErrDecode
	}
	return found{offset, seg.CreatedAt, frame}, nil
}

// search reads the segments of a partition below an offset, newest first.
func (s *Service) search(ctx context.Context, partition uuid.UUID, below int64, txn string) (found, error) {
	for left := s.cfg.ScanSegments; left > 0; {
		segs, err := s.Store.SegmentsBelow(ctx, partition, below, min(left, scanPage), scanBytes)
		switch {
		case err != nil:
			return found{}, err
		case len(segs) == 0:
			return found{}, ErrNotFound
		}
		for _, seg := range segs {
			if m, ok := s.lastIn(ctx, partition, seg, txn); ok {
				return m, nil
			}
			below = seg.Base
		}
		left -= len(segs)
	}
	return found{}, ErrNotFound
}

// lastIn returns the last message in a segment with the given transaction id. An unreadable segment
// is logged and skipped.
func (s *Service) lastIn(ctx context.Context, partition uuid.UUID, seg store.Segment, txn string) (found, bool) {
	at := -1
	err := s.Reader.Unpack(seg.Blob, 0, int(seg.End-seg.Base+1), func(i int, f segment.Frame) error {
		if f.TransactionID == txn {
			at = i
		}
		return nil
	})
	if err != nil {
		s.unreadable(ctx, partition, seg.Base, err)
	}
	if at < 0 {
		return found{}, false
	}
	frame, err := s.Reader.Frame(seg.Blob, at)
	return found{seg.Base + int64(at), seg.CreatedAt, frame}, err == nil
}

func (s *Service) unreadable(ctx context.Context, partition uuid.UUID, offset int64, err error) {
	s.Logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyPartitionID, partition.String()),
		slog.Int64(logging.KeyOffset, offset), logging.Err(err))
}

// skippedGroups is how many of the groups that skipped a message are named.
const skippedGroups = 50

// render encodes a page after its messages have been marked with the groups that skipped them.
func (s *Service) render(ctx context.Context, page any, member *[]message) ([]byte, error) {
	size := otherFieldsBytes
	if messages := *member; len(messages) == 0 {
		*member = []message{} // not null
	} else {
		partitions, offsets := make([]uuid.UUID, len(messages)), make([]int64, len(messages))
		for i := range messages {
			partitions[i], offsets[i] = messages[i].PartitionID, messages[i].Offset
		}
		skipped, err := s.Store.MessagesSkipped(ctx, partitions, offsets, skippedGroups)
		if err != nil {
			return nil, err
		}
		for i := range messages {
			m := &messages[i]
			m.Skipped = skipped[i]
			size += otherFieldsBytes + len(m.Skipped) + len(m.Headers) + len(m.Data) + len(m.Payload) + len(m.PayloadPreview)
		}
	}
	return wire.MarshalLarge(page, size)
}
