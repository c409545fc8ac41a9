package wire_test

import (
	"strings"
	"testing"

	"github.com/queenmq/queen/services/internal/wire"
)

func TestCheckPayloadAgreesWithPush(t *testing.T) {
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	for payload, valid := range map[string]bool{
		`{"a":1}`: true, ` {"a": "é\ud800", "a": 1e999} `: true, `null`: true, nested(wire.MaxDepth): true,
		``: false, ` `: false, `1 2`: false, `{"a":1}}`: false, `{"a":`: false, "\"\xff\"": false, `01`: false,
		"\"\x00\"": false, nested(wire.MaxDepth + 1): false,
	} {
		if err := wire.CheckPayload([]byte(payload)); (err == nil) != valid {
			t.Errorf("CheckPayload(%.40q) = %v, want valid = %t", payload, err, valid)
		}
	}
}
