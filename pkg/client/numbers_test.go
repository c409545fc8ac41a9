package client_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

func TestAnInterfaceGetsALargeIntegerExactlyAndOtherNumbersAsFloats(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]any{
		"9007199254740991": 9007199254740991.0, "0.12345678901234568": 0.12345678901234568, "1e20": 1e20, `"9007199254740993"`: "9007199254740993",
		"9007199254740993": json.Number("9007199254740993"), "-9007199254740992": json.Number("-9007199254740992"),
		"18446744073709551615": json.Number("18446744073709551615"), "9007199254740993.00": json.Number("9007199254740993.00"),
	} {
		for indent := range 17 {
			var got any
			require.NoError(t, client.Key{Value: json.RawMessage(strings.Repeat(" ", indent) + text)}.Decode(&got))
			require.Equal(t, want, got, text)
		}
	}

	type inner struct{ Any any }
	type order struct {
		inner
		ID     int64
		Number json.Number
		Lines  map[string]inner
		Rest   *[]any
		Self   *order `json:"-"`
	}
	const payload = `{"Any":{"n":1},"ID":9007199254740993,"Number":2,"Lines":{"a":{"Any":3}},"Rest":[4.5,[9007199254740995]]}`
	var got order
	got.Self = &got
	require.NoError(t, (&client.Message{Data: json.RawMessage(payload)}).Decode(&got))
	require.Equal(t, []any{map[string]any{"n": 1.0}, 3.0, 4.5}, []any{got.Any, got.Lines["a"].Any, (*got.Rest)[0]})
	again, err := json.Marshal(got)
	require.NoError(t, err)
	require.Equal(t, payload, string(again))
}
