package manifest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestVariantsGiveTheSameDocuments(t *testing.T) {
	t.Parallel()
	const a, b = `{"name":"a","config":{"leaseTime":10}}`, `{"name":"b","config":{"leaseTime":10}}`
	for name, text := range map[string]string{
		"empty documents": "---\nname: a\nconfig: {leaseTime: 10}\n---\n# none\n---\nname: b\nconfig: {leaseTime: 10}\n---\n",
		"spellings":       "Kind: queue\r\nname: a\r\nconfig: {lease_time: '10'}\r\n---\r\nname: b\r\nconfig: {lease-time: 010}\r\n",
		"merge keys":      "- {name: a, config: &c {leaseTime: 10}}\n- {name: b, config: {<<: *c, ttl: null}}",
		"JSON array":      "[\n\t" + a + ",\n\t" + b + "\n]",
		"JSON Lines":      a + "\n" + b,
		"JSON in YAML":    a + "\n---\n" + b,
	} {
		documents, err := Parse([]byte(text), ".", time.Now())
		require.NoError(t, err, name)
		require.Len(t, documents, 2, name)
		for i, d := range documents {
			require.Equal(t, "ab"[i:i+1], d.Name, name)
			require.Equal(t, map[string]any{"leaseTime": 10.0}, d.Options, name)
		}
	}
}

func TestMistakesAreLocatedAndExplained(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"name: a\n---\nname: b\nconfig:\n  leseTime: 1":    `document 2, line 5: unknown option "leseTime"; did you mean "leaseTime"?`,
		"{\"name\":\"a\"}\n{\n\"nme\":1}":                  `document 2, line 3: unknown key "nme"; did you mean "name"?`,
		"{\"name\":\"a\"}\n{\n\"name\" 1}":                 `document 2, line 3: invalid JSON`,
		"{\n\"name\":\"a\\ud800\"}":                        `document 1, line 2: invalid JSON: invalid surrogate pair`,
		"name: \"a\\ud800\"":                               `invalid Unicode character`,
		"name: a\nconfig:\n\tttl: 1":                       `document 1, line 3: invalid YAML`,
		"name: a\nleaseTime: 1":                            `put it below "config"`,
		"name: a\nname: b":                                 `line 2: "name" is already in line 1`,
		"name: a\n---\nname: a":                            `is already in document 1`,
		"kind: Topic":                                      `use one of Queue, ConsumerGroup`,
		"orders":                                           `it must have keys and values`,
		"&a {<<: *a}":                                      `contains itself`,
		"name: a\nconfig: {leaseTime: 2m}":                 `so write 120`,
		"name: a\nconfig: {retryLimit: -1}":                `from 0 to 2147483647`,
		"name: a\nconfig: {retryLimit: 2147483648}":        `from 0 to 2147483647`,
		"name: " + strings.Repeat("é", 256):                `at most 255 characters`,
		"kind: ConsumerGroup\nname: g":                     `needs "queue"`,
		"kind: ConsumerGroup\nseek-to: soon":               `line 2: seek-to: "soon" is not a time`,
		"kind: ConsumerGroup\nseek-to: end\nstart-at: end": `exclude each other`,
		"kind: QueueDefaults\nretryLimit: 1":               `put it below "config"`,
		"kind: QueueDefaults\n---\nkind: QueueDefaults":    `QueueDefaults is already in document 1`,
		strings.Repeat("- {}\n", maxMistakes+1):            `and 1 more`,
	} {
		_, err := Parse([]byte(text), ".", time.Now())
		require.ErrorContains(t, err, want, text)
	}
	_, err := Parse([]byte("config: {retryLimit: 2147483647}\nname: "+strings.Repeat("é", 255)), ".", time.Now())
	require.NoError(t, err)
}
