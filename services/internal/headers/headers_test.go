package headers_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/headers"
)

func many(n int) string {
	members := make([]string, n)
	for i := range members {
		members[i] = fmt.Sprintf(`"h%d":""`, i)
	}
	return "{" + strings.Join(members, ",") + "}"
}

// sized returns headers of n bytes, with an escape that counts as the two bytes of its character.
func sized(n int) string { return `{"a":"\u00e9` + strings.Repeat("x", n-3) + `"}` }

func TestParseAcceptsObjectsOfStrings(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		``: ``, `null`: ``, ` { } `: ``,
		"{ \"a\" :\n\"x y\", \"A\": \"\" }": `{"a":"x y","A":""}`,
		`{"q\"":"\\u0000\ud83d\ude00<\\"}`:  `{"q\"":"\\u0000\ud83d\ude00<\\"}`,
		many(headers.MaxCount):              many(headers.MaxCount),
		sized(headers.MaxBytes):             sized(headers.MaxBytes),
	} {
		got, err := headers.Parse([]byte(in))
		require.NoError(t, err, in)
		require.Equal(t, want, string(got))
		require.Equal(t, want == "", got == nil)
	}
}

func TestParseSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		`[]`: "an object of strings", `"a"`: "an object of strings", `{"a":`: "an object of strings", "{\"a\":\"\xff\"}": "an object of strings",
		`{"n":1}`: `"n" must be a string`, `{"a":"","n":null}`: `"n" must be a string`, `{"":"x"}`: "empty",
		`{"a":"","\u0061":""}`: `"a" is given twice`, `{"\u0000":""}`: "NUL", `{"a":"\ud83d"}`: "surrogate", `{"a":"\ude00\ud83d"}`: "surrogate",
		many(headers.MaxCount + 1): "64 entries", sized(headers.MaxBytes + 1): "8192 bytes",
	} {
		_, err := headers.Parse([]byte(in))
		require.ErrorContains(t, err, want, in)
	}
}

func TestWithAddsAHeaderWithinTheLimits(t *testing.T) {
	t.Parallel()
	one, err := headers.With(nil, "a", "1")
	require.NoError(t, err)
	two, err := headers.With(one, "b", `"`)
	require.NoError(t, err)
	require.JSONEq(t, `{"a":"1","b":"\""}`, string(two))
	require.True(t, headers.Has(two, "B"))
	require.False(t, headers.Has(one, "b"))
	require.False(t, headers.Has(nil, "b"))
	_, err = headers.With([]byte(many(headers.MaxCount)), "b", "")
	require.ErrorContains(t, err, "64 entries")
}

func FuzzParseKeepsTheValues(f *testing.F) {
	f.Add(`{"a":"\ud83d\ude00", "b\\":"\n"}`)
	f.Fuzz(func(t *testing.T, in string) {
		got, err := headers.Parse([]byte(in))
		if err != nil || got == nil {
			return
		}
		var before, after map[string]string
		require.NoError(t, json.Unmarshal([]byte(in), &before))
		require.NoError(t, json.Unmarshal(got, &after))
		require.Equal(t, before, after)
	})
}
