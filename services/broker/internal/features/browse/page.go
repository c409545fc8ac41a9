package browse

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// page is a message listing. The database returns it without contents, and Page fills them in.
type page struct {
	Messages []message       `json:"messages"`
	Mode     json.RawMessage `json:"mode"`
	Total    int             `json:"total"`
	Next     string          `json:"next,omitempty"`
	Search   *searchReport   `json:"search,omitempty"`
}

type message struct {
	ID               *uuid.UUID      `json:"id"`
	TransactionID    *string         `json:"transactionId"`
	TxnHash          string          `json:"txnHash"`
	PartitionID      uuid.UUID       `json:"partitionId"`
	Offset           int64           `json:"offset"`
	QueuePath        string          `json:"queuePath"`
	Queue            string          `json:"queue"`
	Partition        string          `json:"partition"`
	Ordered          *bool           `json:"ordered,omitempty"`
	Namespace        string          `json:"namespace"`
	Task             string          `json:"task"`
	QueuePriority    int             `json:"queuePriority"`
	Status           string          `json:"status"`
	QueueStatus      string          `json:"queueStatus"`
	SQSStatus        string          `json:"sqsStatus,omitempty"`
	BusStatus        json.RawMessage `json:"busStatus"`
	TraceID          *uuid.UUID      `json:"traceId"`
	ProducerSub      *string         `json:"producerSub"`
	PayloadAvailable bool            `json:"payloadAvailable"`
	IsEncrypted      bool            `json:"isEncrypted"`
	Segment          place           `json:"segment"`
	CreatedAt        string          `json:"createdAt"`
	LeaseExpiresAt   *string         `json:"leaseExpiresAt"`
	Data             json.RawMessage `json:"data"`
	Payload          json.RawMessage `json:"payload"`
	Headers          json.RawMessage `json:"headers,omitempty"`
	ReplayOf         *wire.Original  `json:"replayOf,omitempty"`
	OnlyGroup        string          `json:"onlyGroup,omitempty"`
	Skipped          json.RawMessage `json:"skipped,omitempty"`
	// Error is set if the message has no contents because its segment is damaged or its key is missing.
	Error string `json:"error,omitempty"`
	// PayloadBytes and PayloadPreview give the length and the start of a payload that is too long
	// to show.
	PayloadBytes   int    `json:"payloadBytes,omitempty"`
	PayloadPreview string `json:"payloadPreview,omitempty"`

	read  bool   // its payload was decoded
	token string // the page token that continues behind it; only a search has one
}

// place identifies a segment and a frame in it.
type place struct {
	Seq      int64 `json:"seq"`
	FrameIdx int   `json:"frameIdx"`
}

// Page lists messages with their contents. It reads each segment once.
func (s *Service) Page(ctx context.Context, f MessageFilter) ([]byte, error) {
	doc, err := s.Store.ListMessages(ctx, f)
	if err != nil {
		return nil, err
	}
	var p page
	if err := json.Unmarshal(doc, &p); err != nil {
		return nil, fmt.Errorf("read the listing: %w", err)
	}
	setOffsets(p.Messages)
	keys, members := bySegment(p.Messages)
	segments, err := s.Store.SegmentsAt(ctx, keys, s.cfg.PageBytes)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if seg, found := segments[key]; found {
			s.fill(ctx, key, seg.Blob, members[key], nil)
			delete(segments, key) // lets the blob be collected while the others are processed
		}
	}
	return s.render(ctx, &p, &p.Messages)
}

func setOffsets(messages []message) {
	for i := range messages {
		m := &messages[i]
		m.Offset = m.Segment.Seq + int64(m.Segment.FrameIdx)
	}
}

// bySegment groups messages by segment and frame index. It returns the segments in order of first
// appearance.
func bySegment(messages []message) ([]store.SegmentKey, map[store.SegmentKey]map[int]*message) {
	var keys []store.SegmentKey
	members := make(map[store.SegmentKey]map[int]*message)
	for i := range messages {
		m := &messages[i]
		key := store.SegmentKey{PartitionID: m.PartitionID, Base: m.Segment.Seq}
		if members[key] == nil {
			keys = append(keys, key)
			members[key] = make(map[int]*message)
		}
		members[key][m.Segment.FrameIdx] = m
	}
	return keys, members
}

// fill sets the contents of the messages of one segment, or of those that match if only is not
// nil. If the segment is damaged, it sets their Error instead.
func (s *Service) fill(ctx context.Context, key store.SegmentKey, blob []byte, members map[int]*message, only *filter) {
	first, last := -1, -1
	for i := range members {
		if first < 0 || i < first {
			first = i
		}
		last = max(last, i)
	}
	var opened []byte
	err := s.Reader.Unpack(blob, first, last-first+1, func(i int, f segment.Frame) error {
		if m := members[i]; m != nil {
			m.IsEncrypted = f.Encrypted
			if err := f.Open(s.Keys, &opened); err != nil {
				return err
			}
			m.read = true
			if only == nil || only.matches(&f) {
				s.copyFrame(m, &f)
			}
		}
		return nil
	})
	if err != nil {
		s.unreadable(ctx, key.PartitionID, key.Base, err)
		code := wire.CodeSegmentCorrupt
		if errors.Is(err, envelope.ErrUnknownKey) {
			code = wire.CodeKeyMissing
		}
		for _, m := range members {
			if !m.read {
				m.Error = code
			}
		}
	}
}

// copyFrame copies a frame into its message, because the frame's memory is reused.
func (s *Service) copyFrame(m *message, f *segment.Frame) {
	id, txn := f.MessageID, strings.Clone(f.TransactionID)
	m.ID, m.TransactionID = &id, &txn
	if m.TxnHash == "" {
		m.TxnHash = hex.EncodeToString(segment.AppendHash(nil, txn))
	}
	if trace := traceOf(f); trace != nil {
		copied := *trace
		m.TraceID = &copied
	}
	m.ProducerSub = orNil(strings.Clone(f.ProducerSub))
	m.ReplayOf, m.Headers = settle.SplitOriginal(txn, bytes.Clone(f.Headers))
	m.PayloadAvailable = true
	if len(f.Payload) > s.cfg.PreviewBytes {
		m.PayloadBytes = len(f.Payload)
		m.PayloadPreview = strings.ToValidUTF8(string(f.Payload[:s.cfg.PreviewBytes]), "")
		return
	}
	m.Data = bytes.Clone(shown(f.Payload))
	m.Payload = m.Data
}

// partitionPage is a listing of one partition by offset.
type partitionPage struct {
	Queue       string        `json:"queue"`
	Partition   string        `json:"partition"`
	Ordered     *bool         `json:"ordered,omitempty"`
	PartitionID uuid.UUID     `json:"partitionId"`
	FirstOffset *int64        `json:"firstOffset"`
	LastOffset  int64         `json:"lastOffset"`
	Messages    []message     `json:"messages"`
	NextStart   *int64        `json:"nextStart"`
	Search      *searchReport `json:"search,omitempty"`
}

// PartitionPage lists the retained messages of a partition with their contents, newest first. If c
// is not empty, it lists those that match. An unknown partition returns entry.ErrNoPartition.
func (s *Service) PartitionPage(ctx context.Context, r PartitionRange, c Criteria) ([]byte, error) {
	var p partitionPage
	sc, err := s.scan(ctx, func(ctx context.Context, behind *message, limit int) (_ []message, more bool, err error) {
		part := r
		part.Limit = limit
		if behind != nil {
			part.Start = behind.Offset - 1
		}
		if p, err = s.listPartition(ctx, part); err != nil || len(p.Messages) == 0 {
			return nil, false, err
		}
		return p.Messages, p.Messages[len(p.Messages)-1].Offset > *p.FirstOffset, nil
	}, c, r.Limit)
	if err != nil {
		return nil, err
	}
	p.Messages = sc.kept
	if !sc.report.Complete {
		next := sc.last.Offset - 1
		p.NextStart = &next
	}
	if !c.Empty() {
		p.Search = &sc.report
	}
	return s.render(ctx, &p, &p.Messages)
}

// MessageAt is like Message, for the message at the offset r.Start. It can also return entry.ErrNoPartition.
func (s *Service) MessageAt(ctx context.Context, r PartitionRange) ([]byte, error) {
	r.Limit = 0
	p, err := s.listPartition(ctx, r)
	if err != nil {
		return nil, err
	}
	m, err := s.at(ctx, p.PartitionID, r.Start)
	if err != nil {
		return nil, err
	}
	return s.detail(ctx, r.Tenant, p.PartitionID, &m)
}

func (s *Service) listPartition(ctx context.Context, r PartitionRange) (p partitionPage, err error) {
	doc, err := s.Store.ListPartitionMessages(ctx, r)
	switch {
	case err != nil:
		return p, err
	case doc == nil:
		return p, entry.ErrNoPartition
	}
	if err := json.Unmarshal(doc, &p); err != nil {
		return p, fmt.Errorf("read the listing: %w", err)
	}
	setOffsets(p.Messages)
	return p, nil
}
