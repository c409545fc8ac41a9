package webhooks

import (
	"cmp"
	"io"
	"net/http"
	"testing"

	"github.com/google/uuid"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSenderDescribesAndSignsTheMessage(t *testing.T) {
	t.Parallel()
	d := &delivery{
		id: uuid.New(), partition: "a b+c%\r\n", transactionID: "ü/1", offset: 1 << 40, attempt: 3,
		payload: []byte(`{ "a": 1.50, "b": "<é>" }`), headers: []byte("{\"Host\":\n\"é😀\x7f\\r\\n\"}"),
	}
	verifier, err := standardwebhooks.NewWebhook(secretOfZeros)
	require.NoError(t, err)
	url := serveHandler(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		assert.Equal(t, d.payload, body)
		assert.Equal(t, "POST /a%2Fb?token=1", r.Method+" "+r.RequestURI)
		assert.NoError(t, verifier.Verify(body, r.Header))
		r.Header.Del("Webhook-Signature")
		r.Header.Del("Webhook-Timestamp")
		assert.Equal(t, http.Header{
			"Authorization": {"Bearer x"}, "User-Agent": {"Queen/devel"}, "Content-Type": {"application/json"}, "Content-Length": {"26"},
			"Webhook-Id": {d.id.String()}, "Queen-Queue": {"orders%2F%C3%A9"}, "Queen-Partition": {"a%20b%2Bc%25%0D%0A"},
			"Queen-Transaction-Id": {"%C3%BC%2F1"}, "Queen-Offset": {"1099511627776"}, "Queen-Attempt": {"3"},
			"Queen-Headers": {`{"Host":"\u00e9\ud83d\ude00\u007f\r\n"}`},
		}, r.Header)
	})
	e := storedEndpoint(t, url+"/a%2Fb?token=1", secrets{Secret: secretOfZeros, Headers: map[string]string{"authorization": "Bearer x"}}, 0)
	r := loopbackSender(t).send(t.Context(), e, d)
	require.Equal(t, outcomeSuccess, r.outcome)
	require.Positive(t, r.elapsed)
	require.Equal(t, "true", e.signedHeader(&delivery{test: true}).Get("Queen-Test"))
}

func TestSenderPassesOnOnlyAValidTraceContext(t *testing.T) {
	t.Parallel()
	const ids = "-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	const parent = "00" + ids
	e := endpointAt(t, "")
	for headers, want := range map[string][2]string{
		`{"traceparent":"` + parent + `","tracestate":"a=1,b=2"}`:  {parent, "a=1,b=2"},
		`{"Traceparent":"` + parent + `","TraceState":"a=1"}`:      {parent, "a=1"},
		`{"traceparent":"` + parent + `","tracestate":"a=1\r\nb"}`: {parent, ""},
		`{"traceparent":"01` + ids + `-\r\n"}`:                     {},
		`{"traceparent":"ff` + ids + `","tracestate":"a=1"}`:       {},
		`{"tracestate":"a=1"}`:                                     {},
	} {
		h := e.signedHeader(&delivery{headers: []byte(headers)})
		assert.Equal(t, want, [2]string{h.Get("Traceparent"), h.Get("Tracestate")}, headers)
	}
}

func TestSenderRequestsTheGivenURL(t *testing.T) {
	t.Parallel()
	got := make(chan string, 1)
	origin := serveHandler(t, func(_ http.ResponseWriter, r *http.Request) { got <- r.RequestURI })
	for given, want := range map[string]string{
		"": "/", "?a": "/?a", "/a?": "", "//a/./../b/": "", "/%7e%41%2f%2F;x=[1]@:!$'()*,+": "", "/a?b=%2f&b=+&&c=100%&d=[?/]": "",
		"/a%2Fb/é?é": "/a%2Fb/%C3%A9?%C3%A9", "/a%3F%25|{b}": "/a%3F%25%7C%7Bb%7D",
	} {
		require.Equal(t, outcomeSuccess, loopbackSender(t).send(t.Context(), endpointAt(t, origin+given), smallDelivery).outcome, given)
		assert.Equal(t, cmp.Or(want, given), <-got)
	}
}
