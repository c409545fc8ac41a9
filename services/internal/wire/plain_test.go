package wire

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func plainCases() map[string]bool {
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	cases := map[string]bool{nested(plainDepth): true, nested(plainDepth + 1): false, "": false, "[1, 2]": false, "\"\t\"": false}
	for text := range strings.FieldsSeq(`0 -0.50 123 "" "longer-than-eight" true false null {} [] {"a":[1,{"b":null}],"a":"}"}`) {
		cases[text] = true
	}
	for text := range strings.FieldsSeq(`- 01 1. .5 1e3 --1 tru nul "a "é" "\"" [1,] [,1] [1} {"a"} {"a":} {"a":1,} {1:1} {"a":1 [`) {
		cases[text] = false
	}
	return cases
}

func TestPlainValuesAreRecognised(t *testing.T) {
	t.Parallel()
	for text, plain := range plainCases() {
		want := notPlain
		if plain {
			want = len(text)
		}
		require.Equal(t, want, plainValue([]byte(text), 0, plainDepth), text)
	}
}

func FuzzPlainValuesAreValidJSON(f *testing.F) {
	for text := range plainCases() {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if n := plainValue(text, 0, plainDepth); n != notPlain {
			require.True(t, json.Valid(text[:n]) && utf8.Valid(text[:n]), "%q", text[:n])
		}
	})
}
