package wire_test

import (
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
		require.JSONEq(t, want, string(ops))
	}
}

func TestBodiesWithoutOperationsAreRejected(t *testing.T) {
	t.Parallel()
	for body, text := range map[string]string{
		``:                                  "the body is empty",
		"\xff":                              "the body is not valid UTF-8",
		`7`:                                 "an object is allowed here, got a number",
		`{}`:                                "missing field `operations`",
		`{"operations":null}`:               "operations: an array is allowed here, got null",
		`{"operations":{}}`:                 "operations: an array is allowed here, got an object",
		`{"operations":[],"operations":[]}`: `key "operations" is given twice`,
		`[] []`:                             "2 bytes follow",
		`[1,]`:                              "invalid character",
		`{"operations":[`:                   "EOF",
		`[{"op":"put","value":` + strings.Repeat(`[`, 513) + strings.Repeat(`]`, 513) + `}]`: "nested deeper than 512 levels",
	} {
		_, _, err := wire.ReadKVOperations([]byte(body))
		var bad *wire.Error
		require.ErrorAs(t, err, &bad, body)
		require.Contains(t, bad.Text, text, body)
	}
}
