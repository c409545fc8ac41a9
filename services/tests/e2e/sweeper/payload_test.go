package sweeper_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A timer's payload is delivered as it is only if a push would accept it, compressed or not.
// The same holds for its dead letter.
func TestPayloadsThatAPushWouldReject(t *testing.T) {
	t.Parallel()
	c := own(t)
	breakPartition(t, c.DB, "broken", "22000")
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	var delivered, dead []object
	var want []string
	for _, text := range []string{`1},{"id":"forged"`, "\"caf\xe9\"", "{\"\xff\":1}", "\"\xed\xa0\x80\"", nested(513), nested(10000), nested(512)} {
		expected := fmt.Sprintf(`{"$raw":%q}`, base64.StdEncoding.EncodeToString([]byte(text)))
		if text == nested(512) {
			expected = text
		}
		for _, payload := range [][]byte{[]byte(text), zstdFrame(text)} {
			i := len(want)
			for partition, ops := range map[string]*[]object{"sound": &delivered, "broken": &dead} {
				op := schedule(c.queue, fmt.Sprint(partition, i), partition, i-100)
				op["payload"], op["payloadZstd"] = base64.StdEncoding.EncodeToString(payload), string(payload) != text
				*ops = append(*ops, op)
			}
			want = append(want, expected)
		}
	}
	c.promise(t, delivered...)
	(&fixture{Broker: c.Broker, queue: c.queue}).promise(t, dead...)
	require.Len(t, c.Get(t, "/api/v1/timers/"+c.queue).Object(t)["rows"], 2*len(want))
	harness.StartSweeper(t, c.DB, quickAttempts...)
	c.fired(t)
	require.Equal(t, want, c.PopPartition(t, c.queue, "sound", "batch=100").Payloads())
	var deadLetters []string
	for _, l := range c.DLQ(t, c.queue, "") {
		deadLetters = append(deadLetters, strings.ReplaceAll(string(l.Data), " ", ""))
	}
	require.ElementsMatch(t, want, deadLetters)
}

// zstdFrame holds a text of at most 64 KiB as one raw block.
func zstdFrame(text string) []byte {
	block := len(text)<<3 | 1
	return append([]byte{0x28, 0xb5, 0x2f, 0xfd, 0, 6 << 3, byte(block), byte(block >> 8), byte(block >> 16)}, text...)
}
