package store

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// This file encrypts the errors that consumers report, which can quote a payload, and searches them
// (033_encryption/errors.sql).

// sealedErrorText stands for an encrypted error. queen.hidden_error_v1 has the same text.
const sealedErrorText = "(the error is encrypted)"

// cutTo returns the whole characters in the first n bytes of a text.
func cutTo(text string, n int) string { return strings.ToValidUTF8(text[:min(len(text), n)], "") }

// failureColumns holds the failures of an ack as the procedures take them.
type failureColumns struct {
	Delays []*int64          `json:"delays,omitempty"` // in milliseconds
	Errors []string          `json:"errors,omitempty"`
	Sealed []json.RawMessage `json:"sealedErrors,omitempty"` // nil without a key
}

// columnsOf converts failures. With a key, each error also gets an envelope, and the database stores one of the two.
func columnsOf(failures []AckFailure, key *envelope.Key) (c failureColumns) {
	for _, f := range failures {
		var delay *int64
		if f.HasDelay {
			delay = new(f.Delay.Milliseconds())
		}
		text := cutTo(Storable(f.Error), MaxLastErrorBytes)
		if key != nil {
			var sealed json.RawMessage
			if text != "" {
				if sealed = key.Seal(nil, []byte(text)); f.Secret {
					text = sealedErrorText
				}
			}
			c.Sealed = append(c.Sealed, sealed)
		}
		c.Delays, c.Errors = append(c.Delays, delay), append(c.Errors, text)
	}
	return c
}

// letterError is the error of a dead letter as log_dlq_head_v3 takes it.
type letterError struct{ text, sealed, cause string }

// errorOf returns the error of a dead letter, which is encrypted if its payload is.
func (s *Store) errorOf(ctx context.Context, d *DeadLetter) (letterError, error) {
	text, key := Storable(d.Error), s.db.Keys().Current()
	// The error of a skipped or given-up message ends with that of its cursor.
	if start, ok := strings.CutSuffix(text, sealedErrorText); ok && d.Cause != "" && key != nil {
		var sealed []byte
		err := sqlcall.ForAll(s.db).Row(ctx, "read last error", `SELECT queen.log_cursor_sealed_error_v1($1, $2)`, []any{d.PartitionID, d.Group}, &sealed)
		if err != nil {
			return letterError{}, err
		}
		if last, err := s.db.Keys().Open(nil, sealed); err == nil {
			return sealError(key, start+string(last)), nil
		}
	}
	switch {
	case d.KeyID == "":
		return letterError{text: text}, nil
	case key == nil:
		return letterError{}, nil
	}
	return sealError(key, text), nil
}

func sealError(key *envelope.Key, text string) letterError {
	text = cutTo(text, wire.MaxErrorBytes)
	return letterError{sealedErrorText, string(key.Seal(nil, []byte(text))), hex.EncodeToString(key.Digest(listing.Signature(text))[:16])}
}

// addSealedMatches searches the encrypted errors for the filter's errorContains, which SQL cannot, and adds the ids
// of those that contain it (dlq_error_matches_v1).
func (f DLQFilter) addSealedMatches(ctx context.Context, db *pgdb.DB, to listing.Filters) error {
	if f.ErrorContains == "" {
		return nil
	}
	body, err := f.filters().JSON()
	if err != nil {
		return err
	}
	matches, wanted := map[string]bool{}, []byte(f.ErrorContains)
	to["sealedMatches"] = matches
	return sqlcall.For(db, f.Tenant).Do(ctx, "search encrypted errors", func(ctx context.Context, conn *pgx.Conn) error {
		var id string
		var sealed, text []byte
		rows, _ := conn.Query(ctx, `SELECT r_id::TEXT, r_sealed FROM queen.dlq_sealed_errors_v1($1)`, body) // rows has the error
		_, err := pgx.ForEachRow(rows, []any{&id, &sealed}, func() error {
			var err error
			// Without its key, an error would seem not to match. A damaged one is empty, and matches nothing.
			if text, err = db.Keys().Open(text[:0], sealed); errors.Is(err, envelope.ErrUnknownKey) {
				return err
			}
			if bytes.Contains(text, wanted) {
				matches[id] = true
			}
			return nil
		})
		return err
	})
}
