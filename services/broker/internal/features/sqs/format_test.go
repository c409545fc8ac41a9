package sqs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/wire"
)

// Messages in these forms are stored, so they must stay readable.
func TestStoredForms(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", headers.MaxBytes)
	for _, c := range []struct {
		content
		payload, headers string
	}{
		{content{Body: `{"a": 1}`}, `{"a": 1}`, `{"AWS.Queen":"{\"body\":\"json\"}"}`},
		{content{Body: `{"a": 1} `}, `"{\"a\": 1} "`, `{"AWS.Queen":"{\"body\":\"text\"}"}`},
		{
			content{Body: "12", Attributes: map[string]Attribute{"a": {DataType: "String", StringValue: "x"}, "b": {DataType: "Binary.gif", BinaryValue: []byte{1, 2}}}},
			`"12"`, `{"AWS.Queen":"{\"body\":\"text\",\"types\":{\"b\":\"Binary.gif\"}}","a":"x","b":"AQI="}`,
		},
		{
			content{Body: "[]", Attributes: map[string]Attribute{"a": {DataType: "String", StringValue: long}}},
			`{"body":"[]","attributes":{"a":{"DataType":"String","StringValue":"` + long + `"}}}`, `{"AWS.Queen":"{\"body\":\"wrapped\"}"}`,
		},
		{
			content{Body: "[]", meta: metadata{GroupID: "g", DeduplicationID: "d", Trace: "t", Source: "q", SentMillis: 5}},
			`[]`, `{"AWS.Queen":"{\"body\":\"json\",\"groupId\":\"g\",\"deduplicationId\":\"d\",\"trace\":\"t\",\"source\":\"q\",\"sent\":5}"}`,
		},
	} {
		payload, header, err := c.encode()
		require.NoError(t, err)
		require.Equal(t, []string{c.payload, c.headers}, []string{string(payload), string(header)})
		read := decode(payload, header)
		read.meta.Form, read.meta.Types, read.others = "", nil, nil
		require.Equal(t, c.content, read)
	}
}

func TestTheLongestMetadataFitsIntoTheHeaders(t *testing.T) {
	t.Parallel()
	id, trace := strings.Repeat(`"`, maxIDChars), strings.Repeat(`"`, maxTraceBytes)
	check := func(value string) error {
		return checkSystemAttributes(map[string]Attribute{traceHeader: {DataType: stringType, StringValue: value}})
	}
	require.NoError(t, check(trace))
	require.Error(t, check(trace+"x"))
	c := content{Body: "b", meta: metadata{GroupID: id, DeduplicationID: id, Trace: trace, Source: strings.Repeat("q", maxNameChars)}}
	payload, header, err := c.encode()
	require.NoError(t, err)
	require.Equal(t, trace, decode(payload, header).meta.Trace)
}

func TestAMoveKeepsThePayloadAndHeadersOfANativeMessage(t *testing.T) {
	t.Parallel()
	c := decode([]byte(`"text"`), []byte(`{"no attribute":"x"}`))
	payload, header, err := c.encode()
	require.NoError(t, err)
	require.Equal(t, `"text"`, string(payload))
	require.True(t, headers.Has(header, "no attribute"))
}

// Whatever a native producer stores is delivered as a valid message, and is the same after a move.
func FuzzDecode(f *testing.F) {
	f.Add("\"\uffff\"", `{"a":"\u0001","b":""}`)
	f.Add("\xff", ``)
	f.Add(`{"body":"b"}`, `{"AWS.Queen":"{\"body\":\"text\"}"}`)
	f.Add(`""`, `{"AWS.Queen":"{\"body\":\"text\"}"}`)
	f.Add(`{"body":"b","attributes":{"a":{}}}`, `{"AWS.Queen":"{\"body\":\"wrapped\"}"}`)
	f.Add(`1`, `{"AWS.Queen":"{\"body\":\"json\",\"types\":{\"a\":\"Binary\",\"b\":\"?\"}}","a":"!","b":"x"}`)
	f.Fuzz(func(t *testing.T, payload, header string) {
		c := decode([]byte(payload), []byte(header))
		require.NotEmpty(t, c.Body)
		require.True(t, validText(c.Body))
		require.NoError(t, checkAttributes(c.Attributes))
		copied, copiedHeader, err := c.encode()
		require.NoError(t, err)
		require.NoError(t, wire.CheckPayload(copied))
		require.Equal(t, c.Body, decode(copied, copiedHeader).Body)
	})
}
