package wire

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// simpleBodies returns typical client requests.
func simpleBodies() []string {
	return []string{
		`{"items":[{"queue":"q","partition":"p","payload":{"a":[1,"é\n"]},"transactionId":"t"},{"payload":1,"queue":"q"}]}`,
		`{"items":[{"headers":{"a":"b"},"queue":"q","payload":1},{"queue":"q","headers":{"a":"b"},"payload":1},{"queue":"q","payload":1},` +
			`{"queue":"q","payload":1,"headers": { "é": "\"\n", "b": "" }},{"queue":"q","payload":1,"headers":null},{"queue":"q","payload":1,"headers":{}}]}`,
		`{"items":[{"queue":"q","payload":1,"ordered":false},{"ordered": false,"queue":"q","payload":1},{"queue":"q","partition":"Default","payload":1,"ordered":true}]}`,
		`{"items": [{"queue": "` + strings.Repeat("q", MaxQueueNameChars) + `", "partition": null, "payload": null}]}` + "\n",
		`{"transactionId":"t","partitionId":"p","leaseId":"l","status":"failed","error":"no","consumerGroup":"g"}`,
		`{"acknowledgments":[{"transactionId":"t","partitionId":"p","status":"ok","error":null,"offset":10},` +
			`{"transactionId":"u","partitionId":"p","consumerGroup":"g","leaseId":"","offset":0}],"consumerGroup":"g"}`,
	}
}

// requireAsParsed checks that the fast reader and the general parser agree on body. It reports
// whether the fast reader accepted it.
func requireAsParsed(t *testing.T, body []byte) (taken bool) {
	t.Helper()
	same := func(want, got any, w Warnings, err error) {
		taken = true
		require.Empty(t, w, "%q", body)
		require.NoError(t, err, "%q", body)
		require.Equal(t, want, got, "%q", body)
	}
	if items, ok := readSimplePush(body); ok {
		want, w, err := readPush(body)
		same(want, Push{Items: items}, w, err)
	}
	if item, ok := readSimpleAck(body); ok {
		want, w, err := readAck(body)
		got, _, _ := ackRequest("", nil, item)
		same(want, got, w, err)
	}
	if items, group, ok := readSimpleAcks(body); ok {
		want, w, err := readAckBatch(body)
		got, _, contradiction := ackRequest(group, nil, items...)
		if contradiction != nil {
			require.Equal(t, contradiction, err, "%q", body)
			return true
		}
		same(want, got, w, err)
	}
	return taken
}

func TestFastReaderAgreesWithParserOnMutatedBodies(t *testing.T) {
	t.Parallel()
	insertions := append(strings.Split("\"\\,:{}[] \x00\x0b\x7f\xffx1é", ""),
		"", "null", `"queue":"r",`, `"payload":2,`, `"headers":{"a":"b"},`, `"status":"",`, `"status":null,`, `"acknowledgments":[{"error":""}],`)
	step := longtest.Pick(4, 1) // a short run tries a quarter of the insertions at each position
	for _, body := range simpleBodies() {
		require.True(t, requireAsParsed(t, []byte(body)), body)
		for at := range len(body) {
			requireAsParsed(t, []byte(body[:at]))
			for i := at % step; i < len(insertions); i += step {
				text := insertions[i]
				requireAsParsed(t, []byte(body[:at]+text+body[at:]))
				requireAsParsed(t, []byte(body[:at]+text+body[at+1:]))
			}
		}
	}
}

func FuzzSimpleReader(f *testing.F) {
	for _, body := range simpleBodies() {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) { requireAsParsed(t, body) })
}

func TestNeedsNoEscapeForEveryByteAndPosition(t *testing.T) {
	t.Parallel()
	for c := range 256 {
		for at := range 19 {
			text := []byte(" !#[]~ !#[]~ !#[]~ ") // the bytes adjacent to those that need escaping
			text[at] = byte(c)
			require.Equal(t, c >= ' ' && c <= '~' && c != '"' && c != '\\', needsNoEscape(string(text)), "%q", text)
		}
	}
}
