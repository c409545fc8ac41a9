package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// OpenRows restores the data of the rows in one list of a page: it decrypts envelopes, and unwraps a payload that
// was stored as {"$raw": base64} because of its many values. A row that cannot be decrypted gets an error instead.
func OpenRows(keys *envelope.Keyring, doc json.RawMessage, list string) (json.RawMessage, error) {
	if !bytes.Contains(doc, []byte(`"envelope"`)) && !bytes.Contains(doc, []byte(`"sealedError"`)) &&
		(len(doc) <= maxValues || !bytes.Contains(doc, []byte(rawKey))) {
		return doc, nil
	}
	var page map[string]json.RawMessage
	var rows []map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(doc, &page), json.Unmarshal(page[list], &rows)); err != nil {
		return nil, fmt.Errorf("list %s: %w: %w", list, sqlcall.ErrUnreadable, err)
	}
	for _, row := range rows {
		openRow(keys, row)
		listing.ErrorMessage.Open(keys, row)
	}
	delete(page, list)
	opened := map[string]any{list: rows}
	for name, value := range page {
		opened[name] = value
	}
	// Both an envelope and the wrapped form are longer than their payload.
	return wire.MarshalLarge(opened, len(doc))
}

func openRow(keys *envelope.Keyring, row map[string]json.RawMessage) {
	if sealed, ok := row["envelope"]; ok {
		delete(row, "envelope")
		if payload, err := keys.Open(nil, sealed); err == nil {
			row["data"] = AsJSON(payload)
		} else {
			row["error"], _ = json.Marshal(err.Error()) //nolint:errchkjson // a string cannot fail
		}
	} else if isRawForm(row["data"]) {
		if payload := DecodeSnapshot(row["data"]); manyValues(payload) && wire.CheckPayload(payload) == nil {
			row["data"] = payload
		}
	}
}

const (
	// expandedBytes is the size above which a dead letter may be one that queen.page_row_v1 does not list.
	expandedBytes = 8 << 20
	// exponentZeros is the number of zeros from which an exponent is restored. No 64-bit integer has as
	// many, so none becomes a float for its consumer.
	exponentZeros = 20
)

// restoreExponents undoes the expansion of numbers in a large payload that jsonb has printed. Releases
// before schema generation 7 stored such payloads, which could otherwise be too large to replay.
func restoreExponents(printed []byte) []byte {
	if len(printed) <= expandedBytes {
		return printed
	}
	var out []byte
	copied, inString := 0, false
	for i := 0; i < len(printed); i++ {
		switch c := printed[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && '0' <= c && c <= '9':
			end := len(printed) - len(bytes.TrimLeft(printed[i:], "0123456789."))
			if digits, exponent := splitZeros(printed[i:end]); end-i-len(digits) >= exponentZeros {
				out = append(append(out, printed[copied:i]...), digits...)
				out, copied = strconv.AppendInt(append(out, 'e'), int64(exponent), 10), end
			}
			i = end - 1
		}
	}
	if out == nil {
		return printed
	}
	return append(out, printed[copied:]...)
}

// splitZeros writes a number without a sign or an exponent as digits times a power of ten.
func splitZeros(number []byte) (digits []byte, exponent int) {
	if fraction, ok := bytes.CutPrefix(number, []byte("0.")); ok {
		significant := max(len(bytes.TrimLeft(fraction, "0")), 1)
		return fraction[len(fraction)-significant:], -len(fraction)
	}
	if bytes.IndexByte(number, '.') >= 0 {
		return number, 0
	}
	digits = bytes.TrimRight(number, "0")
	return digits, len(number) - len(digits)
}
