package store

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// DLQFilter selects dead-lettered messages. Zero values do not filter.
type DLQFilter struct {
	sqlcall.Scope
	Queue         string
	ConsumerGroup string
	Partition     string
	From, To      time.Time // bounds on the failure time
	ErrorContains string
	Cause         string // from DLQSummary
	Limit, Offset int
	After         string // the "next" of an earlier page
}

func (f DLQFilter) filters() listing.Filters {
	out := listing.NewFilters(f.Tenant)
	out.Text("queue", f.Queue)
	out.Text("consumerGroup", f.ConsumerGroup)
	out.Text("partition", f.Partition)
	out.Time("from", f.From)
	out.Time("to", f.To)
	out.Text("errorContains", f.ErrorContains)
	out.Text("cause", f.Cause)
	return out
}

// Argument returns the filter keys of f, with what only this process can find out about encrypted errors.
func (f DLQFilter) Argument(ctx context.Context, db *pgdb.DB, more func(listing.Filters)) (string, error) {
	out := f.filters()
	if more != nil {
		more(out)
	}
	if err := f.addSealedMatches(ctx, db, out); err != nil {
		return "", err
	}
	return out.JSON()
}

// Letter is one dead letter.
type Letter struct {
	ID               uuid.UUID
	Queue, Partition string
	Group            string
	TransactionID    string
	Payload          []byte // decrypted, and equal in value to the pushed JSON; jsonb does not keep formatting
	Headers          []byte // from headers.Parse
}

// OpenSnapshot returns the payload of a dead letter from its stored form.
func OpenSnapshot(keys *envelope.Keyring, stored []byte, sealed bool) ([]byte, error) {
	if !sealed {
		return DecodeSnapshot(restoreExponents(stored)), nil
	}
	payload, err := keys.Open(nil, stored)
	if err != nil {
		return nil, fmt.Errorf("read dead letter: %w: %w", sqlcall.ErrUnreadable, err)
	}
	return payload, nil
}

// ReplayResult is the outcome of a replay.
type ReplayResult string

// The results of a replay.
const (
	ReplayMoved     ReplayResult = "moved"
	ReplayDuplicate ReplayResult = "duplicate" // the partition already has the message; nothing changed
	ReplayGone      ReplayResult = "gone"      // the dead letter does not exist
)

// Replayed is the result of log_dlq_replay_v1.
type Replayed struct {
	Result ReplayResult `json:"result"`
	Offset int64        `json:"offset"` // offset of the moved message, or of the existing duplicate
}
