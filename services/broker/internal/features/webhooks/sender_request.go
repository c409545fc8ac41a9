package webhooks

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/net/http/httpguts"

	"github.com/queenmq/queen/services/internal/buildinfo"
	"github.com/queenmq/queen/services/internal/wire"
)

// delivery is one attempt to deliver a message.
type delivery struct {
	id                       uuid.UUID
	partition, transactionID string
	replayOf                 string // the transaction id of the message that it repeats, or ""
	offset                   int64
	attempt                  int
	// The payload must not be overwritten: after an early response, net/http can read it after send has returned.
	headers, payload []byte
	test             bool
}

func userAgent() string { return "Queen/" + buildinfo.Version() }

// commonHeader returns the headers that do not depend on the message.
func commonHeader(queue string, fixed map[string]string) http.Header {
	h := http.Header{"User-Agent": {userAgent()}}
	for name, value := range fixed {
		if name = http.CanonicalHeaderKey(name); strings.HasSuffix(name, "Idempotency-Key") {
			// With the canonical spelling, net/http would repeat failed requests, once for each kept connection.
			name = strings.ToLower(name)
		}
		h[name] = []string{value}
	}
	h.Set("Content-Type", "application/json")
	h.Set("Queen-Queue", percentEncode(queue))
	return h
}

// signedHeader returns all headers of a request that begins now.
func (e *endpoint) signedHeader(d *delivery) http.Header {
	const mostAdded = 12
	h := make(http.Header, len(e.header)+mostAdded)
	maps.Copy(h, e.header)
	// The standard spells its names in lower case, and some gateways pass names on as they are.
	id, now := d.id.String(), time.Now()
	h["webhook-id"] = []string{id}
	h["webhook-timestamp"] = []string{strconv.FormatInt(now.Unix(), 10)}
	h["webhook-signature"] = []string{e.signatures(id, now, d.payload)}
	h.Set("Queen-Attempt", strconv.Itoa(d.attempt))
	if d.test {
		h.Set("Queen-Test", "true")
	}
	h.Set("Queen-Partition", percentEncode(wire.UserName(d.partition)))
	h.Set("Queen-Transaction-Id", percentEncode(d.transactionID))
	if d.replayOf != "" {
		h.Set("Queen-Replay-Of", percentEncode(d.replayOf))
	}
	h.Set("Queen-Offset", strconv.FormatInt(d.offset, 10))
	if len(d.headers) > 0 {
		h.Set("Queen-Headers", asciiJSON(d.headers))
		setTraceContext(h, decodeMessageHeaders(d.headers))
	}
	return h
}

func (e *endpoint) newRequest(ctx context.Context, header http.Header, payload []byte) *http.Request {
	req := http.Request{Method: http.MethodPost, URL: e.target, Header: header, ContentLength: int64(len(payload))}
	// GetBody lets net/http take another connection if an idle one fails before anything is written.
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(payload)), nil }
	req.Body, _ = req.GetBody()
	return req.WithContext(ctx)
}

// percentEncode leaves no plus sign, so that decoders for paths and for forms give the same text.
func percentEncode(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}

// escapeURL percent-encodes the characters that no URL may contain, because servers reject them. If the path had
// one, package url would also decode its other escapes, so that %2F became a slash.
func escapeURL(text string) string {
	var out []byte
	for _, c := range []byte(text) {
		if c > '~' || strings.IndexByte("\"<>\\^`{|}", c) >= 0 {
			out = fmt.Appendf(out, "%%%02X", c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}

// asciiJSON rewrites valid JSON in printable ASCII.
func asciiJSON(text []byte) string {
	out := make([]byte, 0, len(text))
	for _, r := range string(text) {
		switch {
		case r < ' ': // white space between tokens
		case r <= '~':
			out = append(out, byte(r))
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
		}
	}
	return string(out)
}

// setTraceContext copies a valid traceparent of a message to h, and with it a valid tracestate.
func setTraceContext(h http.Header, message map[string]string) {
	parent := valueInAnyCase(message, "traceparent")
	if parent == "" || !httpguts.ValidHeaderFieldValue(parent) {
		return
	}
	carrier := propagation.MapCarrier{"traceparent": parent, "tracestate": valueInAnyCase(message, "tracestate")}
	span := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
	if !span.IsValid() {
		return
	}
	h.Set("Traceparent", parent)
	if state := span.TraceState().String(); state != "" && httpguts.ValidHeaderFieldValue(state) {
		h.Set("Tracestate", state)
	}
}

func valueInAnyCase(headers map[string]string, name string) string {
	if value, ok := headers[name]; ok {
		return value
	}
	for other, value := range headers {
		if strings.EqualFold(other, name) {
			return value
		}
	}
	return ""
}
