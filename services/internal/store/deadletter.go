package store

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// DLQOutcome is the result of DLQHead. Error is the text for the client, and is set exactly when
// OK is false.
type DLQOutcome struct {
	OK    bool
	Error string
	Code  wire.AckCode
	ID    uuid.UUID // of the dead-letter row
	// Locked means that DLQShared left the dead letter out, because its cursor was locked.
	Locked bool
}

// NotTheHead is the error for a dead letter with a Cause whose message no longer holds the
// partition up.
const NotTheHead = "the message is no longer at the head of the partition"

// DLQHead stores a dead letter, moves the cursor past it, and ends the lease, a wait and a halt
// (log_dlq_head_v3).
// It accepts any payload (invariant dead-letters-accept-any-payload): one that jsonb rejects is
// stored as {"$raw": base64}, and so is one that already has that form. DecodeSnapshot reverses
// the encoding. A payload in the clear is encrypted if the queue asks for that, and the error if the payload is.
func (s *Store) DLQHead(ctx context.Context, d DeadLetter) (DLQOutcome, error) {
	if d.Gone {
		return s.dlqHead(ctx, d, nil)
	}
	out, err := s.dlqSnapshot(ctx, d)
	if key := s.db.Keys().Current(); key != nil && sqlcall.MustEncrypt(err) {
		d.KeyID = key.ID()
		return s.dlqHead(ctx, d, key.Seal(nil, d.Payload))
	}
	return out, err
}

// dlqSnapshot stores the payload in a form that jsonb accepts.
func (s *Store) dlqSnapshot(ctx context.Context, d DeadLetter) (DLQOutcome, error) {
	if isRawForm(d.Payload) || !fitsJSONB(d.Payload) {
		return s.dlqHead(ctx, d, rawForm(d.Payload))
	}
	out, err := s.dlqHead(ctx, d, d.Payload)
	if sqlcall.UnstorableJSON(err) {
		return s.dlqHead(ctx, d, rawForm(d.Payload))
	}
	return out, err
}

func (s *Store) dlqHead(ctx context.Context, d DeadLetter, payload []byte) (DLQOutcome, error) {
	e, err := s.errorOf(ctx, &d)
	if err != nil {
		return DLQOutcome{}, err
	}
	text, err := sqlcall.ForAll(s.db).JSON(ctx, "dead-letter",
		`SELECT queen.log_dlq_head_v3($1, $2, $3, $4, $5, $6, $7::text::jsonb, $8, NULLIF($9, ''), NULLIF($10, ''), NULLIF($11, '')::jsonb,
			NULLIF($12, '')::jsonb, NULLIF($13, ''))`,
		d.PartitionID, d.Group, d.Worker, d.Offset, d.MessageID, d.TransactionID, pgtype.Text{String: string(payload), Valid: !d.Gone},
		e.text, d.KeyID, string(d.Cause), string(d.Headers), e.sealed, e.cause)
	if err != nil {
		return DLQOutcome{}, err
	}
	var out DLQOutcome
	if err := json.Unmarshal(text, &out); err != nil {
		return DLQOutcome{}, fmt.Errorf("dead-letter: %w: %w", sqlcall.ErrUnreadable, err)
	}
	return out, nil
}

// Storable replaces invalid UTF-8 and removes NUL bytes, which a text column rejects.
func Storable(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "")
}
