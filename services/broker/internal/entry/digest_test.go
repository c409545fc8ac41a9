package entry_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

func TestDigestIgnoresOnlyTheEncoding(t *testing.T) {
	t.Parallel()
	// The bodies of a row are the same request, and no two rows are.
	rows := [][]string{
		{`{"a":1,"b":{"c":"é/","d":[]}}`, ` { "b" : {"d":[ ],"\u0063":"\u00e9\/"},` + "\r\n" + `"a":1}`},
		{`{"a":1,"b":2}`, `{"b":2,"a":1}`},
		{`{"a":2,"b":1}`}, {`{"a":"1","b":2}`}, {`{"a":1,"b":2,"b":2}`}, {`{"a":1}`}, {`{"a":{}}`}, {`{"a":[]}`}, {`{"a":null}`},
		{`[1,2]`}, {`[2,1]`}, {`[12]`}, {`[[1],2]`}, {`[[1,2]]`}, {`["a","b"]`}, {`["ab",""]`},
		{`[tru,1]`}, {`[tru,2]`}, {`{"a":`}, {`{"a":[`}, {`{[]:1}`}, {`[}`}, {``}, {strings.Repeat("[", 20_000)},
		{`[9007199254740992]`}, {`[9007199254740993]`},
		{strings.Repeat(`{"b":`, 500) + "1" + strings.Repeat(`,"a":0}`, 500), strings.Repeat(`{"a":0,"b":`, 500) + "1" + strings.Repeat("}", 500)},
		{strings.Repeat(`{"b":`, 500) + "2" + strings.Repeat(`,"a":0}`, 500)},
	}
	seen := map[uint64]bool{}
	for _, row := range rows {
		digest := entry.Digest([]byte(row[0]))
		require.False(t, seen[digest], row[0])
		seen[digest] = true
		for _, body := range row {
			require.Equal(t, digest, entry.Digest([]byte(body)), body)
		}
	}
}
