package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

// Heads lists stuck partitions and skips messages. Both need the contents of a segment, which SQL cannot read.
type Heads struct{ *core.Core }

// missing returns the error for a value of store.Head.Missing.
func missing(what string) error {
	return &entry.Error{Kind: entry.KindNotFound, Text: map[string]string{
		"queue": "Queue not found", "partition": "Partition not found", "group": "Consumer group not found: it has not read this queue",
	}[what]}
}

const (
	// skipTimeout limits the attempts to store the dead letter, and separately the steps after it.
	skipTimeout = 10 * time.Second
	// skipReason starts the error text of a skipped message's dead letter.
	skipReason = "Skipped by an operator"
)

// Skipped describes the message that a skip has passed.
type Skipped struct {
	Offset       int64
	DeadLettered bool // false if retention had deleted the message
}

// Skip dead-letters the message at the head of a partition and moves the cursor past it. That ends
// a lease, a halt and a retry delay, but not a pause. If offset is given, it must be that of the
// head, so that a repeated request cannot skip a second message.
func (s *Heads) Skip(ctx context.Context, at TenantScope, offset *int64) (Skipped, error) {
	head, err := s.database().BeginSkip(ctx, at, offset)
	switch {
	case err != nil:
		return Skipped{}, err
	case head.Missing != "":
		return Skipped{}, missing(head.Missing)
	case head.Offset == nil:
		return Skipped{}, &entry.Error{Kind: entry.KindConflict, Text: "nothing to skip: the group has no pending message in this partition"}
	case offset != nil && *offset != *head.Offset:
		return Skipped{}, &entry.Error{Kind: entry.KindConflict, Text: fmt.Sprintf("nothing was skipped: the head is at offset %d, not %d", *head.Offset, *offset)}
	}

	reason := skipReason
	if head.LastError != "" {
		reason += " after: " + head.LastError
	}
	s.Registry.Forget(head.PartitionID, at.Group, "")
	rejection, err := s.Filer.File(ctx, time.Now().Add(skipTimeout), settle.Poison{
		PartitionID: head.PartitionID, Group: at.Group, Offset: *head.Offset, Reason: reason, Cause: store.CauseSkip,
	})
	switch rejection {
	case settle.Rejection{}, settle.Gone:
	case settle.Rejected:
		return Skipped{}, &entry.Error{Kind: entry.KindConflict, Text: fmt.Sprintf("nothing was skipped: the message at offset %d cannot be read; seek past it instead", *head.Offset)}
	default:
		return Skipped{}, &entry.Error{Kind: entry.KindConflict, Text: fmt.Sprintf("nothing was skipped: offset %d is no longer the head", *head.Offset)}
	}
	s.announce(ctx, at) // after an error as well, because the commit may have succeeded
	if err != nil {
		return Skipped{}, err
	}
	if rejection.None() {
		s.Counters.DeadLettered()
	}
	return Skipped{Offset: *head.Offset, DeadLettered: rejection.None()}, nil
}

// announce continues if the client disconnects. A failure only delays pops until the next rescan, so
// it does not fail the skip, which the client would then repeat.
func (s *Heads) announce(ctx context.Context, at TenantScope) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), skipTimeout)
	defer cancel()
	if err := s.database().EndSkip(ctx, at); err != nil {
		s.Logger.WarnContext(ctx, "pops may notice a skip late", slog.String(logging.KeyTenant, at.Tenant.String()),
			slog.String(logging.KeyQueue, at.Queue), slog.String(logging.KeyGroup, at.Group), logging.Err(err))
	}
	s.Announcer.CursorMoved(at.Tenant, at.Queue, at.Partition, at.Group)
}

// readBytes limits the stored size of the segments that a listing holds in memory at once.
const readBytes = 8 << 20

// Stuck returns a page of a group's stuck partitions as JSON.
func (s *Heads) Stuck(ctx context.Context, f StuckFilter) ([]byte, error) {
	page, found, err := s.database().Stuck(ctx, f)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, missing("queue")
	}
	if err := s.readHeads(ctx, page.Partitions); err != nil {
		return nil, err
	}
	return json.Marshal(page)
}

// readHeads sets the transaction id of each head that is still stored, and clears its segment.
func (s *Heads) readHeads(ctx context.Context, partitions []StuckPartition) error {
	var keys []store.SegmentKey
	var heads []*StuckPartition
	for i := range partitions {
		if p := &partitions[i]; p.Segment != nil {
			keys, heads = append(keys, store.SegmentKey{PartitionID: *p.PartitionID, Base: *p.Segment}), append(heads, p)
			p.Segment = nil
		}
	}
	for len(keys) > 0 {
		segments, err := s.Store.SegmentsAt(ctx, keys, readBytes)
		if err != nil || len(segments) == 0 {
			return err
		}
		read := 0 // segments come in the order of the keys, without those that were deleted meanwhile
		for i, key := range keys {
			if seg, found := segments[key]; found {
				s.readHead(ctx, seg, heads[i])
				read = i + 1
			}
		}
		keys, heads = keys[read:], heads[read:]
	}
	return nil
}

// readHead needs no encryption key, because only payloads are encrypted. A damaged segment leaves the
// id unset, so that the other partitions are still listed.
func (s *Heads) readHead(ctx context.Context, seg store.Segment, p *StuckPartition) {
	var id string
	err := s.Reader.Unpack(seg.Blob, int(*p.Offset-seg.Base), 1, func(_ int, f segment.Frame) error {
		id = strings.Clone(f.TransactionID)
		return nil
	})
	if err != nil {
		s.Logger.ErrorContext(ctx, "segment not readable", slog.String(logging.KeyPartitionID, p.PartitionID.String()),
			slog.Int64(logging.KeyOffset, *p.Offset), logging.Err(err))
		return
	}
	p.TransactionID = &id
}
