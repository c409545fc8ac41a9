package wire

import (
	"encoding/json"
	"net/url"
)

func withoutWarnings[T any](request T, _ Warnings, err error) (T, error) { return request, err }

// ParsePush is ReadPush without the warnings.
//
// Deprecated: Use [ReadPush].
func ParsePush(body []byte) ([]PushItem, error) { return withoutWarnings(ReadPush(body)) }

// ParseAck is ReadAck without the warnings.
//
// Deprecated: Use [ReadAck].
func ParseAck(body []byte) (AckRequest, error) { return withoutWarnings(ReadAck(body)) }

// ParseAckBatch is ReadAckBatch without the warnings.
//
// Deprecated: Use [ReadAckBatch].
func ParseAckBatch(body []byte) (AckRequest, error) { return withoutWarnings(ReadAckBatch(body)) }

// ParseTransaction is ReadTransaction without the warnings.
//
// Deprecated: Use [ReadTransaction].
func ParseTransaction(body []byte) (TxRequest, error) { return withoutWarnings(ReadTransaction(body)) }

// ParseConfigure is ReadConfigure without the warnings.
//
// Deprecated: Use [ReadConfigure].
func ParseConfigure(body []byte) (ConfigureRequest, error) {
	return withoutWarnings(ReadConfigure(body))
}

// ParseSeek is ReadSeek without the warnings.
//
// Deprecated: Use [ReadSeek].
func ParseSeek(body []byte) (Seek, error) { return withoutWarnings(ReadSeek(body)) }

// ParseTrace is ReadTrace without the warnings.
//
// Deprecated: Use [ReadTrace].
func ParseTrace(body []byte) (Trace, error) { return withoutWarnings(ReadTrace(body)) }

// ParseNotify is ReadNotify without the warnings.
//
// Deprecated: Use [ReadNotify].
func ParseNotify(body []byte) (Notify, error) { return withoutWarnings(ReadNotify(body)) }

// ParseEnabled is ReadEnabled without the warnings.
//
// Deprecated: Use [ReadEnabled].
func ParseEnabled(body []byte) (bool, error) { return withoutWarnings(ReadEnabled(body)) }

// ParseChanged is ReadChanged without the warnings.
//
// Deprecated: Use [ReadChanged].
func ParseChanged(body []byte) ([]ChangedEntry, error) { return withoutWarnings(ReadChanged(body)) }

// ParsePopQuery is ReadPop without the warnings.
//
// Deprecated: Use [ReadPop].
func ParsePopQuery(values url.Values, d PopDefaults) (PopQuery, error) {
	pop, err := ReadPop(values, d)
	return pop.Query, err
}

// ParseSubscription is ReadSubscription without the warnings, and returns the timestamp as it
// was sent.
//
// Deprecated: Use [ReadSubscription].
func ParseSubscription(body []byte) (timestamp string, err error) {
	_, timestamp, f := readSubscription(body)
	return timestamp, f.err
}

// ParseExtend is like ReadExtend but returns the default for a body that cannot be read.
//
// Deprecated: Use [ReadExtend].
func ParseExtend(body []byte) int {
	seconds, _, err := ReadExtend(body)
	if err != nil {
		return DefaultExtendSeconds
	}
	return seconds
}

// ParseKVPut is ReadKVPut without the warnings.
//
// Deprecated: Use [ReadKVPut].
func ParseKVPut(body []byte) ([]byte, error) { return withoutWarnings(ReadKVPut(body)) }

// ParseKVDelete is ReadKVDelete without the warnings.
//
// Deprecated: Use [ReadKVDelete].
func ParseKVDelete(body []byte) ([]byte, error) { return withoutWarnings(ReadKVDelete(body)) }

// ParseKVPage is ReadKVPage without the warnings.
//
// Deprecated: Use [ReadKVPage].
func ParseKVPage(body []byte) (KVPage, error) { return withoutWarnings(ReadKVPage(body)) }

// ParseSwitchChange is ReadSwitchChange without the warnings.
//
// Deprecated: Use [ReadSwitchChange].
func ParseSwitchChange(body []byte) (SwitchChange, error) {
	return withoutWarnings(ReadSwitchChange(body))
}

// ParseOperations returns the array of operations from either form of the body, exactly as it was
// sent.
//
// Deprecated: Use [ReadKVOperations] or [ReadTimerOperations].
func ParseOperations(body []byte) (json.RawMessage, error) {
	ops, _, err := readOperations(body, func(p *parser) (Operations, error) {
		array, err := p.raw()
		return Operations{Array: array}, err
	})
	return ops.Array, err
}

// AppendError renders the generic error envelope.
//
// Deprecated: Encode the object with encoding/json.
func AppendError(dst []byte, text string) []byte {
	dst = append(dst, `{"error":`...)
	return append(appendString(dst, text), '}')
}
