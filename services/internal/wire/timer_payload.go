package wire

import "encoding/base64"

// memberPayloadJSON takes any JSON value. "payload" cannot take a string as JSON, because it means base64 there.
const memberPayloadJSON = "payloadJson"

// encodeTimerPayload replaces a timer's JSON payload by its base64, which is the only form that the
// database takes. It reports whether it changed the members.
func (f *Fields) encodeTimerPayload() bool {
	payload, asJSON := &f.fields[f.names.index("payload")], &f.fields[f.names.index(memberPayloadJSON)]
	changed, value := asJSON.sent != nil, asJSON.value
	switch {
	case !f.Given("payload"):
	case f.Given(memberPayloadJSON):
		f.Reject(memberPayloadJSON, "only one of %q and %q is allowed", "payload", memberPayloadJSON)
	case payload.value[0] == '"':
		value = nil
	default:
		value = payload.value
	}
	*asJSON = field{}
	if value == nil {
		return changed
	}
	if zstd, _ := f.boolean("payloadZstd", false); zstd {
		f.Reject("payloadZstd", "a compressed payload must be sent as base64 in %q, not as JSON", "payload")
	}
	payload.value = append(base64.StdEncoding.AppendEncode([]byte{'"'}, value), '"')
	return true
}
