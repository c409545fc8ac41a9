package admin

import (
	"context"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/settle"
)

// holdStore is the part of the store that a Holds uses.
type holdStore interface {
	Stuck(ctx context.Context, f store.StuckFilter) (store.StuckPage, bool, error)
	SegmentsAt(ctx context.Context, keys []store.SegmentKey, maxBytes int64) (map[store.SegmentKey]store.Segment, error)
	BeginSkip(ctx context.Context, at store.Scope, offset *int64) (store.Head, error)
	EndSkip(ctx context.Context, at store.Scope) error
}

// Filer stores dead letters.
type Filer interface {
	File(ctx context.Context, deadline time.Time, p settle.Poison) (rejection string, err error)
}

// holdAnnouncer tells waiting pops on all brokers that a cursor has moved.
type holdAnnouncer interface {
	CursorMoved(tenant uuid.UUID, queue, partition, group string)
}

// Holds lists held partitions and skips messages. It is safe for concurrent use.
type Holds struct {
	Store       holdStore
	Reader      *segment.Reader
	DeadLetters Filer
	Registry    *settle.Registry
	Announcer   holdAnnouncer
	Counters    *collector.Counters
	Logger      *slog.Logger
}

// RejectedError is the reason why a request changed nothing. Its text is meant for the client.
type RejectedError struct {
	Text    string
	Missing bool // the request names something that does not exist
}

// Error implements error.
func (r *RejectedError) Error() string { return r.Text }

// missing returns the RejectedError for a value of store.Head.Missing.
func missing(what string) error {
	return &RejectedError{Missing: true, Text: map[string]string{
		"queue": "Queue not found", "partition": "Partition not found", "group": "Consumer group not found: it has not read this queue",
	}[what]}
}
