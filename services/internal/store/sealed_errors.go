package store

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// This file encrypts the errors that consumers report, which can quote a payload, and decrypts them in the results
// of procedures (033_encryption/errors.sql).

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
	return letterError{sealedErrorText, string(key.Seal(nil, []byte(text))), hex.EncodeToString(key.Digest(signatureOf(text))[:16])}
}

var (
	idPattern     = regexp.MustCompile(`(?i:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})|\b(?:0x)?[0-9a-fA-F]{16,}\b`)
	datePattern   = regexp.MustCompile(`\d{4}-\d{2}-\d{2}(?:[T ]\d{2}:\d{2}(?::\d{2}(?:\.\d+)?)?(?:Z|[+-]\d{2}(?::?\d{2})?)?)?`)
	numberPattern = regexp.MustCompile(`\d+`)
)

// signatureOf is queen.dlq_signature_v1.
func signatureOf(text string) string {
	text = idPattern.ReplaceAllStringFunc(text, func(id string) string {
		if strings.Trim(strings.TrimPrefix(id, "0x"), "0123456789") == "" {
			return id
		}
		return "<id>"
	})
	text = numberPattern.ReplaceAllLiteralString(datePattern.ReplaceAllLiteralString(text, "<date>"), "<n>")
	return firstChars(strings.Join(strings.Fields(text), " "), 120)
}

func firstChars(text string, n int) string {
	for i := range text {
		if n--; n < 0 {
			return text[:i]
		}
	}
	return text
}

// addSealedMatches searches the encrypted errors for the filter's errorContains, which SQL cannot, and adds the ids
// of those that contain it (dlq_error_matches_v1).
func (s *Store) addSealedMatches(ctx context.Context, f DLQFilter, to filters) error {
	if f.ErrorContains == "" {
		return nil
	}
	body, err := f.filters().json()
	if err != nil {
		return err
	}
	matches, wanted := map[string]bool{}, []byte(f.ErrorContains)
	to["sealedMatches"] = matches
	return sqlcall.For(s.db, f.Tenant).Do(ctx, "search encrypted errors", func(ctx context.Context, conn *pgx.Conn) error {
		var id string
		var sealed, text []byte
		rows, _ := conn.Query(ctx, `SELECT r_id::TEXT, r_sealed FROM queen.dlq_sealed_errors_v1($1)`, body) // rows has the error
		_, err := pgx.ForEachRow(rows, []any{&id, &sealed}, func() error {
			var err error
			// Without its key, an error would seem not to match. A damaged one is empty, and matches nothing.
			if text, err = s.db.Keys().Open(text[:0], sealed); errors.Is(err, envelope.ErrUnknownKey) {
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

// sealedField says how to show an encrypted text of an object: the member with the envelope, and the members to
// set, each with the function that derives it from the text, or nil.
type sealedField struct {
	envelope string
	shown    map[string]func(string) string
}

func errorField(name string) sealedField {
	return sealedField{"sealedError", map[string]func(string) string{name: nil}}
}

var (
	lastErrorField    = errorField("lastError")
	errorMessageField = errorField("errorMessage")
	topErrorField     = errorField("error")
	responseField     = sealedField{"sealedResponse", map[string]func(string) string{"response": nil}}
	signatureField    = sealedField{"sealedError", map[string]func(string) string{"text": signatureOf}}
	causeField        = sealedField{"sealedError", map[string]func(string) string{
		"text": signatureOf, "example": func(text string) string { return firstChars(text, 1000) },
	}}
)

// open decrypts the field of an object. If that fails, the text that stands for it stays.
func (f sealedField) open(keys *envelope.Keyring, object map[string]json.RawMessage) {
	sealed, ok := object[f.envelope]
	if !ok {
		return
	}
	delete(object, f.envelope)
	opened, err := keys.Open(nil, sealed)
	if err != nil {
		return
	}
	for name, derive := range f.shown {
		text := string(opened)
		if derive != nil {
			text = derive(text)
		}
		object[name], _ = json.Marshal(text) //nolint:errchkjson // a string cannot fail
	}
}

// opening returns a function for the result of a call, which decrypts a field in the objects at a path of member
// names. An array on the path stands for its elements. Nothing else is searched, because clients write other parts.
func (s *Store) opening(f sealedField, path ...string) func(json.RawMessage, error) (json.RawMessage, error) {
	return func(doc json.RawMessage, err error) (json.RawMessage, error) {
		if err != nil {
			return nil, err
		}
		opened, err := f.openAt(s.db.Keys(), doc, path)
		if err != nil {
			return nil, fmt.Errorf("decrypt errors: %w", errors.Join(sqlcall.ErrUnreadable, err))
		}
		return opened, nil
	}
}

func (f sealedField) openAt(keys *envelope.Keyring, doc json.RawMessage, path []string) (_ json.RawMessage, err error) {
	if !bytes.Contains(doc, []byte(`"`+f.envelope+`"`)) {
		return doc, nil
	}
	if doc[0] == '[' {
		var elements []json.RawMessage
		err = json.Unmarshal(doc, &elements)
		for i := 0; i < len(elements) && err == nil; i++ {
			elements[i], err = f.openAt(keys, elements[i], path)
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(elements)
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(doc, &object); err != nil {
		return nil, err
	}
	if len(path) == 0 {
		f.open(keys, object)
	} else if inner, ok := object[path[0]]; ok {
		if object[path[0]], err = f.openAt(keys, inner, path[1:]); err != nil {
			return nil, err
		}
	}
	return json.Marshal(object)
}
