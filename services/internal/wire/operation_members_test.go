package wire_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func TestOperationsGetTheirDocumentedForm(t *testing.T) {
	t.Parallel()
	const get = `{"op":"get", "ns":"n","key":"k"}`
	deep := strings.Repeat("[", wire.MaxDepth) + strings.Repeat("]", wire.MaxDepth)
	for sent, want := range map[string]string{
		get:                                 get,
		`{"key":"k","op":"get"}`:            `{"key":"k","op":"get"}`,
		`{"op":"put","value":` + deep + `}`: `{"op":"put","value":` + deep + `}`,
		`{"op":"fly","x":1}`:                `{"op":"fly","x":1}`,
		`7`:                                 `7`,
		`{"Key":"k","OP":"put_if_absent","ttl-seconds":" 60","value":"1"}`:     `{"op":"putIfAbsent","key":"k","value":"1","ttlSeconds":60}`,
		`{"op":"incr","delta":"99999999999999999999","min":"-1.5","max":"+7"}`: `{"op":"incr","delta":99999999999999999999,"min":-1.5,"max":7}`,
		`{"op":"incr","delta":"1,\"max\":2","forever":"yes","required":""}`:    `{"op":"incr","delta":"1,\"max\":2","forever":"yes","required":""}`,
		`{"op":"put","forever":"TRUE"}`:                                        `{"op":"put","forever":true}`,
		`{"op":"get","Tenant_ID":"other"}`:                                     `{"op":"get","tenantId":null}`,
	} {
		array := `[` + get + ` , ` + sent + `, ` + sent + ` ]`
		want = `[` + get + ` , ` + want + `, ` + want + ` ]`
		for _, body := range []string{" " + array, `{"operations" : ` + array + `}`} {
			ops, _, err := wire.ReadKVOperations([]byte(body))
			require.NoError(t, err, body)
			require.Equal(t, want, string(ops))
		}
		req, _, err := wire.ReadTransaction([]byte(`{"timers":[ ],"kv": ` + array + `}`))
		require.NoError(t, err, sent)
		require.Equal(t, wire.TxRequest{KV: []byte(want)}, req)
	}
}

func TestOperationWithTwoOpMembersIsRejected(t *testing.T) {
	t.Parallel()
	for _, op := range []string{`{"Op":"fly","op":"put"}`, `{"op":"get","OP":"put"}`, `{"OP":7,"op":"put"}`, `{"op":"","op":"put"}`} {
		_, _, err := wire.ReadKVOperations([]byte(`[` + op + `]`))
		require.ErrorContains(t, err, "given twice", op)
	}
}
