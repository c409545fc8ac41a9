package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/queenmq/queen/pkg/wire"
)

// openRows restores the data of the rows in one list of a page: it decrypts envelopes, and unwraps a payload that
// was stored as {"$raw": base64} because of its many values. A row that cannot be decrypted gets an error instead.
func (s *Store) openRows(doc RawJSON, list string) (RawJSON, error) {
	if !bytes.Contains(doc, []byte(`"envelope"`)) && (len(doc) <= maxValues || !bytes.Contains(doc, []byte(rawKey))) {
		return doc, nil
	}
	var page map[string]json.RawMessage
	var rows []map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(doc, &page), json.Unmarshal(page[list], &rows)); err != nil {
		return nil, fmt.Errorf("list %s: %w: %w", list, errUnreadable, err)
	}
	delete(page, list)
	// The payloads are appended as they are, because encoding/json rejects deeply nested ones.
	out := fmt.Appendf(nil, `{"%s":[`, list)
	for _, row := range rows {
		s.openRow(row)
		out = append(closeObject(appendMembers(append(out, '{'), row)), ',')
	}
	out = append(bytes.TrimSuffix(out, []byte(",")), "],"...)
	return closeObject(appendMembers(out, page)), nil
}

func (s *Store) openRow(row map[string]json.RawMessage) {
	if sealed, ok := row["envelope"]; ok {
		delete(row, "envelope")
		if payload, err := s.keyring().Open(nil, sealed); err == nil {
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

// appendMembers appends each member and a comma. The names need no escaping.
func appendMembers(dst []byte, members map[string]json.RawMessage) []byte {
	for name, value := range members {
		dst = append(append(fmt.Appendf(dst, `"%s":`, name), value...), ',')
	}
	return dst
}

func closeObject(dst []byte) []byte { return append(bytes.TrimSuffix(dst, []byte(",")), '}') }
