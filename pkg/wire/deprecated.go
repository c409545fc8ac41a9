package wire

import "net/url"

// The functions in this file are for callers that do not need warnings.

func withoutWarnings[T any](request T, _ Warnings, err error) (T, error) { return request, err }

// ParsePush is ReadPush without the warnings.
func ParsePush(body []byte) ([]PushItem, error) { return withoutWarnings(ReadPush(body)) }

// ParseAck is ReadAck without the warnings.
func ParseAck(body []byte) (AckRequest, error) { return withoutWarnings(ReadAck(body)) }

// ParseAckBatch is ReadAckBatch without the warnings.
func ParseAckBatch(body []byte) (AckRequest, error) { return withoutWarnings(ReadAckBatch(body)) }

// ParseTransaction is ReadTransaction without the warnings.
func ParseTransaction(body []byte) (TxRequest, error) { return withoutWarnings(ReadTransaction(body)) }

// ParseConfigure is ReadConfigure without the warnings.
func ParseConfigure(body []byte) (ConfigureRequest, error) {
	return withoutWarnings(ReadConfigure(body))
}

// ParseSeek is ReadSeek without the warnings.
func ParseSeek(body []byte) (Seek, error) { return withoutWarnings(ReadSeek(body)) }

// ParseTrace is ReadTrace without the warnings.
func ParseTrace(body []byte) (Trace, error) { return withoutWarnings(ReadTrace(body)) }

// ParseNotify is ReadNotify without the warnings.
func ParseNotify(body []byte) (Notify, error) { return withoutWarnings(ReadNotify(body)) }

// ParseEnabled is ReadEnabled without the warnings.
func ParseEnabled(body []byte) (bool, error) { return withoutWarnings(ReadEnabled(body)) }

// ParseChanged is ReadChanged without the warnings.
func ParseChanged(body []byte) ([]ChangedEntry, error) { return withoutWarnings(ReadChanged(body)) }

// ParsePopQuery is ReadPop without the warnings.
func ParsePopQuery(values url.Values, d PopDefaults) (PopQuery, error) {
	pop, err := ReadPop(values, d)
	return pop.Query, err
}

// ParseSubscription is ReadSubscription without the warnings, and returns the timestamp as it
// was sent.
func ParseSubscription(body []byte) (timestamp string, err error) {
	_, timestamp, f := readSubscription(body)
	return timestamp, f.err
}

// ParseExtend is like ReadExtend but returns the default for a body that cannot be read.
func ParseExtend(body []byte) int {
	seconds, _, err := ReadExtend(body)
	if err != nil {
		return DefaultExtendSeconds
	}
	return seconds
}
