package wire_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func TestOperationsAreFoundInBothForms(t *testing.T) {
	t.Parallel()
	deepest := `[{"op":"put","value":` + strings.Repeat(`[`, 512) + strings.Repeat(`]`, 512) + `}]`
	for body, want := range map[string]string{
		` [ {"op":"get"} ] `:            `[{"op":"get"}]`,
		`[]`:                            `[]`,
		deepest:                         deepest,
		`{"operations":[{"op":"get"}]}`: `[{"op":"get"}]`,
		`{"oper\u0061tions": []}`:       `[]`,
	} {
		ops, _, err := wire.ReadKVOperations([]byte(body))
		require.NoError(t, err, body)
		require.JSONEq(t, want, string(ops.Array))
	}
}

func TestBodiesWithoutOperationsAreRejected(t *testing.T) {
	t.Parallel()
	for body, text := range map[string]string{
		``:                                  "bad body: empty",
		"\xff":                              "bad body: not valid UTF-8",
		`7`:                                 "bad body: an object is allowed here, got a number",
		`{}`:                                "bad body: missing field `operations`",
		`{"operations":null}`:               "bad body: operations: an array is allowed here, got null",
		`{"operations":{}}`:                 "bad body: operations: an array is allowed here, got an object",
		`{"operations":[],"operations":[]}`: `bad body: key "operations" is given twice`,
		`[] []`:                             "bad body: 2 bytes follow",
		`[1,]`:                              "bad body: ",
		`{"operations":[`:                   "bad body: ",
		`[{"op":"put","value":` + strings.Repeat(`[`, 513) + strings.Repeat(`]`, 513) + `}]`: "nested deeper than 512 levels",
	} {
		_, _, err := wire.ReadKVOperations([]byte(body))
		var bad *wire.Error
		require.ErrorAs(t, err, &bad, body)
		require.Equal(t, http.StatusBadRequest, bad.Status)
		require.Contains(t, bad.Text, text, body)
	}
}
