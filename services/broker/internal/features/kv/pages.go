package kv

import (
	"encoding/json"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
)

// clampPages lowers the page size of every getPrefix to at most limit. It appends a "limit" member
// even if one exists, because jsonb keeps the last duplicate. The operations must have passed
// inspection.
func clampPages(ops json.RawMessage, limit int) json.RawMessage {
	var elements []json.RawMessage
	if json.Unmarshal(ops, &elements) != nil {
		return ops
	}
	out := []byte{'['}
	for i, op := range elements {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, op...)
		if want, clamp := pageOver(op, limit); clamp {
			out = append(out[:len(out)-1], `,"limit":`...)
			out = append(strconv.AppendInt(out, int64(want), 10), '}')
		}
	}
	return append(out, ']')
}

// pageOver reports whether op is a getPrefix whose page size exceeds limit.
func pageOver(op json.RawMessage, limit int) (want int, over bool) {
	var page struct {
		Op    any             `json:"op"`
		Limit json.RawMessage `json:"limit"`
	}
	if jsontext.Value(op).Kind() != '{' || json.Unmarshal(op, &page) != nil || page.Op != "getPrefix" {
		return 0, false
	}
	requested := float64(pageDefault)
	if page.Limit != nil {
		var err error
		if requested, err = strconv.ParseFloat(string(page.Limit), 64); err != nil {
			return 0, false // null, or a value that the database rejects
		}
	}
	return limit, requested > float64(limit)
}
