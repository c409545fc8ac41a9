package browse

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

var (
	// ErrNotFound means that the message does not exist or has been deleted.
	ErrNotFound = &entry.Error{Kind: entry.KindNotFound, Text: entry.NoMessage}
	// ErrDecode means that the message exists but cannot be decoded.
	ErrDecode = &entry.Error{Kind: entry.KindInternal, Text: "frame decode failed", Code: wire.CodeSegmentCorrupt}
)

// Store is the part of the store that a Service uses.
type Store interface {
	ListMessages(ctx context.Context, f MessageFilter) (json.RawMessage, error)
	HasUnlistedMessages(ctx context.Context, f MessageFilter) (bool, error)
	ListPartitionMessages(ctx context.Context, r PartitionRange) (json.RawMessage, error)
	FindMessage(ctx context.Context, tenant, partition uuid.UUID, hash [16]byte) (Place, bool, error)
	MessageState(ctx context.Context, tenant, partition uuid.UUID, offset int64) (json.RawMessage, error)
	MessagesSkipped(ctx context.Context, partitions []uuid.UUID, offsets []int64, maxGroups int) (map[int]json.RawMessage, error)
	SearchSegments(ctx context.Context, f MessageFilter, hashes [][]byte, from SearchPosition, maxRows int, maxBytes int64) ([]SearchSegment, error)
	SearchPartitions(ctx context.Context, f MessageFilter, from SearchPosition, limit int) ([]SearchPartition, error)
	SearchDeadLetters(ctx context.Context, f MessageFilter, transactionIDs []string, limit int) (json.RawMessage, error)
	SearchSize(ctx context.Context, f MessageFilter) (partitions, messages int64, err error)
	DescribePartitions(ctx context.Context, partitions []uuid.UUID) (json.RawMessage, error)
	SegmentAt(ctx context.Context, partition uuid.UUID, offset int64) (store.Segment, bool, error)
	SegmentsAt(ctx context.Context, keys []store.SegmentKey, maxBytes int64) (map[store.SegmentKey]store.Segment, error)
	SegmentsBelow(ctx context.Context, partition uuid.UUID, below int64, maxRows int, maxBytes int64) ([]store.Segment, error)
}

// Config limits how much is read and returned. Apart from PreviewBytes, a zero field selects its default.
type Config struct {
	// PreviewBytes is the longest payload that a listing includes. Longer ones are cut to a
	// preview. Message always returns the whole payload.
	PreviewBytes int
	// PageBytes limits the stored size of the segments read for one page, not counting the first.
	// Messages in further segments are listed without payloads.
	PageBytes int64
	// ScanSegments limits the segments searched for a message whose sidecar has been purged.
	ScanSegments int
	// SearchMessages, SearchBytes and SearchTime limit one search in a listing. The last two also limit
	// SearchAll and a page of a partition. Bytes are counted after decompression, and the first segment is always
	// read.
	SearchMessages int
	SearchBytes    int64
	SearchTime     time.Duration
}

// Defaults of Config.
const (
	PageBytesDefault      = 32 << 20
	ScanSegmentsDefault   = 5000
	SearchMessagesDefault = 10_000
	SearchBytesDefault    = 64 << 20
	SearchTimeDefault     = time.Second
)

const (
	// scanPage and scanBytes bound what a search reads at once.
	scanPage  = 64
	scanBytes = 8 << 20
)

// Deps holds the dependencies of a Service.
type Deps struct {
	Store  Store
	Reader *segment.Reader
	Keys   *envelope.Keyring // nil if the broker has no encryption keys
	Logger *slog.Logger
}

// Service renders stored messages. It is safe for concurrent use.
type Service struct {
	cfg Config
	Deps
}

// New returns a service.
func New(cfg Config, deps Deps) *Service {
	cfg.PageBytes = cmp.Or(cfg.PageBytes, PageBytesDefault)
	cfg.ScanSegments = cmp.Or(cfg.ScanSegments, ScanSegmentsDefault)
	cfg.SearchMessages = cmp.Or(cfg.SearchMessages, SearchMessagesDefault)
	cfg.SearchBytes = cmp.Or(cfg.SearchBytes, SearchBytesDefault)
	cfg.SearchTime = cmp.Or(cfg.SearchTime, SearchTimeDefault)
	return &Service{cfg, deps}
}

// shown returns a payload as JSON, or null if it is empty.
func shown(payload []byte) json.RawMessage {
	if len(payload) == 0 {
		return json.RawMessage("null")
	}
	return store.AsJSON(payload)
}

// orNil returns nil for the empty string, which encodes as null.
func orNil(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// traceOf returns the trace id of a frame, or nil.
func traceOf(f *segment.Frame) *uuid.UUID {
	if !f.HasTrace {
		return nil
	}
	return &f.TraceID
}
