package kv_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/kv"
	"github.com/queenmq/queen/services/internal/wire"
)

func repeat(op string, n int) string {
	return "[" + strings.TrimSuffix(strings.Repeat(op+",", n), ",") + "]"
}

const aGet = `{"op":"get","ns":"n","key":"k"}`

func TestDemandOfOperations(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		ops  string
		want kv.Demand
	}{
		"nothing":              {`[]`, kv.Demand{}},
		"a get":                {`[` + aGet + `]`, kv.Demand{Ops: 1, Keys: 1, Reads: 1}},
		"a put":                {`[{"op":"put","ns":"n","key":"k","value":{"a": 1},"forever":true}]`, kv.Demand{Ops: 1, Keys: 1, Writes: 1, Rows: 1, Bytes: 7}},
		"escapes":              {`[{"\u006fp":"p\u0075t","value":null}]`, kv.Demand{Ops: 1, Keys: 1, Writes: 1, Rows: 1, Bytes: 4}},
		"putIfAbsent":          {`[{"op":"putIfAbsent","value":"abc"}]`, kv.Demand{Ops: 1, Keys: 1, Writes: 1, Rows: 1, Bytes: 5}},
		"incr":                 {`[{"op":"incr","delta":-10}]`, kv.Demand{Ops: 1, Keys: 1, Writes: 1, Rows: 1, Bytes: 3}},
		"delete":               {`[{"op":"delete","value":"ignored"}]`, kv.Demand{Ops: 1, Keys: 1, Writes: 1}},
		"getMany":              {`[{"op":"getMany","keys":["a","b","a"]}]`, kv.Demand{Ops: 1, Keys: 3, Reads: 1}},
		"getMany without keys": {`[{"op":"getMany","keys":7}]`, kv.Demand{Ops: 1, Reads: 1}},
		"a page":               {`[{"op":"getPrefix","prefix":"a"}]`, kv.Demand{Ops: 1, Keys: 100, Reads: 1}},
		"a short page":         {`[{"op":"getPrefix","prefix":"a","limit":7}]`, kv.Demand{Ops: 1, Keys: 7, Reads: 1}},
		"a page too long":      {`[{"op":"getPrefix","prefix":"a","limit":1e9}]`, kv.Demand{Ops: 1, Keys: 1000, Reads: 1}},
		"an unknown operation": {`[{"op":"fly"}, 7, null, {}]`, kv.Demand{Ops: 4, Keys: 4, Reads: 4}},
		"members of values":    {`[{"op":"put","value":{"op":"get","op":"get"}}]`, kv.Demand{Ops: 1, Keys: 1, Writes: 1, Rows: 1, Bytes: 23}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := kv.Inspect(json.RawMessage(tc.ops), brokertest.Defaults(config.KVLimits{}), false)
			require.NoError(t, err)
			require.Equal(t, tc.want, got)
		})
	}
}

func TestLimitsOfACallOnBothSides(t *testing.T) {
	t.Parallel()
	put := func(value int) string {
		return fmt.Sprintf(`[{"op":"put","value":"%s"}]`, strings.Repeat("v", value-2))
	}
	get := func(key string) string { return fmt.Sprintf(`[{"op":"get","ns":"n","key":"%s"}]`, key) }
	many := func(n int) string { return `[{"op":"getMany","keys":` + repeat(`"k"`, n) + `}]` }
	prefix := func(n int) string { return `[{"op":"getPrefix","prefix":"` + strings.Repeat("p", n) + `"}]` }
	page := `{"op":"getPrefix","prefix":"p","limit":256}`
	for name, tc := range map[string]struct {
		good, bad     string
		inTransaction bool
		code, reason  string
	}{
		"operations":                  {repeat(aGet, 256), repeat(aGet, 257), false, entry.CodeKVBadRequest, "kv_too_many_ops"},
		"operations in a transaction": {repeat(aGet, 64), repeat(aGet, 65), true, entry.CodeKVBadRequest, "kv_too_many_ops"},
		"keys":                        {many(1024), many(1025), false, entry.CodeKVBadRequest, "kv_too_many_keys"},
		"keys of pages":               {repeat(page, 4), repeat(page, 5), false, entry.CodeKVBadRequest, "kv_too_many_keys"},
		"keys in a transaction":       {many(256), many(257), true, entry.CodeKVBadRequest, "kv_too_many_keys"},
		"a value":                     {put(65536), put(65537), false, wire.CodePayloadTooLarge, "kv_value_too_large"},
		"a key":                       {get(strings.Repeat("k", 512)), get(strings.Repeat("k", 513)), false, wire.CodePayloadTooLarge, "kv_key_too_large"},
		"a key with escapes":          {get(strings.Repeat(`\u006b`, 512)), get(strings.Repeat(`\u006b`, 513)), false, wire.CodePayloadTooLarge, "kv_key_too_large"},
		"a key counts bytes":          {get(strings.Repeat("é", 256)), get(strings.Repeat("é", 257)), false, wire.CodePayloadTooLarge, "kv_key_too_large"},
		"a key of many":               {`[{"op":"getMany","keys":["a"]}]`, `[{"op":"getMany","keys":["a","` + strings.Repeat("k", 513) + `"]}]`, false, wire.CodePayloadTooLarge, "kv_key_too_large"},
		"a prefix":                    {prefix(512), prefix(513), false, wire.CodePayloadTooLarge, "kv_key_too_large"},
		"a member given twice":        {`[{"op":"get","x":1,"x":2}]`, `[{"op":"get","\u006fp":"put"}]`, false, entry.CodeKVBadRequest, "kv_bad_request"},
		"not an array":                {`[]`, `{}`, false, entry.CodeKVBadRequest, "kv_bad_body"},
		"not JSON":                    {`[1]`, `[1`, false, entry.CodeKVBadRequest, "kv_bad_body"},
		"a key that is not a string":  {`[{"op":"get","key":7}]`, `[{"op":"get","key":}]`, false, entry.CodeKVBadRequest, "kv_bad_body"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := kv.Inspect(json.RawMessage(tc.good), brokertest.Defaults(config.KVLimits{}), tc.inTransaction)
			require.NoError(t, err)
			_, err = kv.Inspect(json.RawMessage(tc.bad), brokertest.Defaults(config.KVLimits{}), tc.inTransaction)
			var r *wire.RejectionError
			require.ErrorAs(t, err, &r)
			require.Equal(t, tc.code, r.Code)
			require.Equal(t, tc.reason, r.Reason, r.Detail)
		})
	}
}
