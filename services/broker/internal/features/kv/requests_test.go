package kv_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestSingleKeyBodyIsPassedOn(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		`{}`: ``, `{"v\u0061lue":1}`: `,"value":1`,
		` {"value": {"a" : [1, 2]} , "forever":true} `:                `,"value":{"a" : [1, 2]},"forever":true`,
		`{"expect":7,"ttlSeconds":1.5,"required":false,"value":null}`: `,"value":null,"ttlSeconds":1.5,"expect":7,"required":false`,
		`{"Value":"7","ttl_seconds":"60","REQUIRED":"True"}`:          `,"value":"7","ttlSeconds":60,"required":true`,
	} {
		put, _, err := kv.ReadPut([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, want, string(put))
		ops := kv.AppendOperation(nil, "put", "n", `a"/é`, put)
		require.JSONEq(t, `[{"op":"put","ns":"n","key":"a\"/é"`+want+`}]`, string(ops))
	}
	remove, _, err := kv.ReadDelete([]byte(`{"required":false,"Expect":"7"}`))
	require.NoError(t, err)
	require.Equal(t, `,"expect":7,"required":false`, string(remove))
}

func TestInvalidSingleKeyBodyIsRejected(t *testing.T) {
	t.Parallel()
	for body, text := range map[string]string{
		`7`: "got a number", `[]`: "got an array", `{"value":}`: "invalid character", `{} {}`: "bytes follow", "\xff": "not valid UTF-8",
		`{"expect":1,"expect":2}`: `key "expect" is given twice`,
		`{"op":"put"}`:            "field `op` is in the path", `{"ns":1}`: "field `ns`", `{"namespace":null}`: "field `namespace`", `{"\u006bey":1}`: "field `key`",
		`{"value":` + strings.Repeat("[", 513) + strings.Repeat("]", 513) + `}`: "nested deeper than 512 levels",
	} {
		_, _, err := kv.ReadPut([]byte(body))
		require.ErrorContains(t, err, text, body)
		if !strings.Contains(body, `"value"`) {
			_, _, err = kv.ReadDelete([]byte(body))
			require.ErrorContains(t, err, text, body)
		}
	}
	for _, nothing := range []string{``, `null`, ` null `} {
		members, _, err := kv.ReadDelete([]byte(nothing))
		require.NoError(t, err)
		require.Empty(t, members)
		_, _, err = kv.ReadPut([]byte(nothing))
		require.Error(t, err)
	}
}

func TestListingOfKeys(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]kv.Page{
		`{}`: {},
		`{"namespace":"n","prefix":"p","after":"\u0061","limit":7,"keysOnly":true,"includeExpired":true}`: {
			Namespace: "n", Prefix: "p", After: "a", Limit: 7, KeysOnly: true, IncludeExpired: true,
		},
		`{"namespace":null,"prefix":null,"after":null,"limit":null,"keysOnly":null,"includeExpired":null}`: {},
		`{"limit":0}`: {Limit: 1}, `{"limit":-1e99}`: {Limit: 1}, `{"limit":1000}`: {Limit: 1000}, `{"limit":1001}`: {Limit: 1000},
		`{"limit":1e999}`: {Limit: 1000}, `{"limit":2.0}`: {Limit: 2}, `{"Limit":"7","keys_only":"true"}`: {Limit: 7, KeysOnly: true},
	} {
		got, _, err := kv.ReadPage([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, want, got, body)
	}
	for body, text := range map[string]string{
		`{"limit":"x"}`: "limit: a whole number", `{"limit":1.5}`: "got 1.5",
		`{"keysOnly":1}`: "keysOnly: a boolean is allowed here", `{"prefix":"\u0000"}`: "prefix: holds a zero character",
		`{"after":"\ud800"}`: "after: holds an unpaired surrogate", `{"after":[]}`: "after: a string is allowed",
		`{"limit":1,"limit":1}`: "given twice", `[]`: "an object is allowed", `{} 1`: "bytes follow", ``: "empty",
	} {
		_, _, err := kv.ReadPage([]byte(body))
		require.ErrorContains(t, err, text, body)
	}
}

func TestKeyResponsesAreRendered(t *testing.T) {
	t.Parallel()
	require.Equal(t, `{"results":[1, 2]}`, string(wire.AppendResults(nil, []byte(`[1, 2]`))))
	require.Equal(t, `{"ok":false,"reason":"kv_precondition"}`, string(kv.AppendLost(nil, kv.Lost{})))
	require.Equal(t, `{"ok":false,"reason":"kv_precondition","failedIndex":3,"kvReason":"absent","version":0,"value":null}`,
		string(kv.AppendLost(nil, kv.Lost{Known: true, Index: 3, Reason: "absent"})))
	require.Equal(t, `{"ok":false,"reason":"kv_precondition","failedIndex":0,"kvReason":"version","version":9,"value":{"a": 1}}`,
		string(kv.AppendLost(nil, kv.Lost{Known: true, Reason: "version", Version: 9, Value: json.RawMessage(`{"a": 1}`)})))
}
