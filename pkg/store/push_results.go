package store

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"
)

// parseResults decodes the result of log_push_multi_v1 for n segments.
func parseResults(text []byte, n int) ([]PushVerdict, error) {
	if results, ok := parseQueued(text, n); ok {
		return results, nil
	}
	var rows []struct {
		Status      PushStatus `json:"status"`
		BaseOffset  int64      `json:"baseOffset"`
		CreatedAt   time.Time  `json:"createdAt"`
		PartitionID uuid.UUID  `json:"partitionId"`
		Dups        []Dup      `json:"dups"`
	}
	if err := json.Unmarshal(text, &rows); err != nil {
		return nil, err
	}
	if len(rows) != n {
		return nil, fmt.Errorf("%d results for %d segments", len(rows), n)
	}
	results := make([]PushVerdict, n)
	for i, r := range rows {
		results[i] = PushVerdict{Status: r.Status, PartitionID: r.PartitionID, BaseOffset: r.BaseOffset, CreatedAt: r.CreatedAt, Dups: r.Dups}
	}
	return results, nil
}

// parseQueued is the fast path for the usual result, in which every segment was stored. It relies
// on PostgreSQL's exact output format and returns false for anything else.
func parseQueued(text []byte, n int) ([]PushVerdict, bool) {
	text, ok := bytes.CutPrefix(text, []byte("["))
	results := make([]PushVerdict, n)
	for i := range results {
		if i > 0 {
			if text, ok = bytes.CutPrefix(text, []byte(", ")); !ok {
				return nil, false
			}
		}
		if !ok {
			return nil, false
		}
		if text, ok = parseOneQueued(text, &results[i]); !ok {
			return nil, false
		}
	}
	return results, string(text) == "]"
}

func parseOneQueued(text []byte, v *PushVerdict) (rest []byte, ok bool) {
	at, text, ok := between(text, `{"status": "queued", "createdAt": "`, `"`)
	if !ok {
		return nil, false
	}
	base, text, ok := between(text, `, "baseOffset": `, `,`)
	if !ok {
		return nil, false
	}
	id, text, ok := between(text, ` "partitionId": "`, `"}`)
	if !ok {
		return nil, false
	}
	v.Status = PushQueued
	var errs [3]error
	v.CreatedAt, errs[0] = time.Parse(time.RFC3339Nano, string(at))
	v.BaseOffset, errs[1] = strconv.ParseInt(string(base), 10, 64)
	v.PartitionID, errs[2] = uuid.ParseBytes(id)
	return text, errs == [3]error{}
}

// between expects text to start with before, and splits the remainder at after.
func between(text []byte, before, after string) (inner, rest []byte, ok bool) {
	text, ok = bytes.CutPrefix(text, []byte(before))
	if !ok {
		return nil, nil, false
	}
	return bytes.Cut(text, []byte(after))
}
