package settle

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// OriginalHeader is the first header of a stored replay, and holds the id and the transaction id of its Original,
// joined by a colon. As a header it needs no new format of segments, and passes through the dead letters of any version.
// Responses show it apart from the headers, which a consumer may copy to other messages. log_dlq_replay_of_v1 reads it too.
const OriginalHeader = "queen.replayOf"

const originalStart = `{"` + OriginalHeader + `":`

// withOriginal returns the headers of a replay. A nil Original adds nothing.
func withOriginal(headers []byte, o *wire.Original) []byte {
	if o == nil {
		return headers
	}
	value, _ := json.Marshal(o.ID.String() + ":" + o.TransactionID) // a string always encodes
	if len(headers) == 0 {
		return slices.Concat([]byte(originalStart), value, []byte("}"))
	}
	return slices.Concat([]byte(originalStart), value, []byte(","), headers[1:])
}

// SplitOriginal returns the Original of a stored message, or nil if it is no replay, and the message's own headers.
func SplitOriginal(transactionID string, stored []byte) (_ *wire.Original, headers []byte) {
	if !strings.HasPrefix(transactionID, ReplayPrefix) || !bytes.HasPrefix(stored, []byte(originalStart)) {
		return nil, stored
	}
	var value string
	rest := stored[len(originalStart):]
	decoder := json.NewDecoder(bytes.NewReader(rest))
	if decoder.Decode(&value) != nil {
		return nil, stored
	}
	text, txn, found := strings.Cut(value, ":")
	id, err := uuid.Parse(text)
	if !found || err != nil {
		return nil, stored // a producer has chosen the same names
	}
	if others, more := bytes.CutPrefix(rest[decoder.InputOffset():], []byte(",")); more {
		headers = append([]byte("{"), others...)
	}
	return &wire.Original{ID: id, TransactionID: txn}, headers
}
