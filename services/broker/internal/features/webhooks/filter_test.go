package webhooks

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestFilterNeedsAnAcceptedValueOfEveryHeader(t *testing.T) {
	t.Parallel()
	e := &endpoint{Settings: Settings{Filter: map[string][]string{"type": {"paid", "é"}, "region": {"eu", ""}}}}
	for headers, want := range map[string]bool{
		`{"type":"paid","region":"eu","other":"x"}`: true,
		`{"region": "", "\u0074ype": "\u00e9"}`:     true,
		`{"type":"paid"}`:                           false,
		`{"type":"paid","region":"us"}`:             false,
		`{"type":"Paid","region":"eu"}`:             false,
		`{"Type":"paid","region":"eu"}`:             false,
		``:                                          false,
	} {
		assert.Equal(t, want, e.accepts([]byte(headers)), headers)
		assert.True(t, new(endpoint).accepts([]byte(headers)))
	}
}
