package load

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAWrappersMistakeIsNamed(t *testing.T) {
	mapping := Mapping{Wrapped: true, PartitionKey: "k", Partition: "rest"}
	for members, want := range map[string]string{
		`"partition":"a\ud800"`:                          `"partition": "a\ud800" has half of a surrogate pair`,
		`"transactionId":"\udc00"`:                       "surrogate",
		`"headers":{"a":"\ud800 b"}`:                     "surrogate",
		`"headers":{"\ud800":"b"}`:                       "surrogate",
		`"data":{"k":"\ud800"}`:                          "surrogate",
		`"delaySeconds":5`:                               "use delayMs",
		`"delayMs":-1`:                                   "whole number",
		`"deliverAt":"soon"`:                             "RFC 3339",
		`"delayMs":1,"deliverAt":"2100-01-01T00:00:00Z"`: "not both",
	} {
		_, err := mapping.message(json.RawMessage(`{"data":1,`+members+`}`), 1)
		require.ErrorContains(t, err, want, members)
	}
}

func TestAWrapperHasTheBrokersFormsOfNamesAndTimes(t *testing.T) {
	const payload = `"\ud800"` // its escapes are never decoded
	mapping := Mapping{Wrapped: true}
	m, err := mapping.message(json.RawMessage(`{"data":`+payload+`,"partition":"\ufffd\ud83d\ude00","deliverAt":"2100-01-01"}`), 1)
	require.NoError(t, err)
	require.Equal(t, json.RawMessage(payload), m.Payload)
	require.Equal(t, "\uFFFD😀", m.Partition)
	require.Equal(t, time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC), m.DeliverAt)
}
