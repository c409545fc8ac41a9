package httpapi

import (
	"bytes"
	"regexp"
	"strings"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	traceparent = "traceparent"
	tracestate  = "tracestate"
	// maxTracestate limits what is copied into every item. It is the length that W3C Trace Context
	// asks a service to pass on.
	maxTracestate = 512
)

// traceparentForm captures the version, the trace id, the parent id and the fields of a later version.
var traceparentForm = regexp.MustCompile(`^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2}(-[!-~]{0,200})?$`)

// TraceContext copies the W3C trace context of one request into the headers of its items. A nil
// one copies nothing.
type TraceContext struct {
	parent, state string
	// alone is the result for an item without headers.
	alone []byte
	// own and merged are the input and the result of the last item with headers.
	own, merged []byte
}

// TraceContext returns nil unless propagation is on and the request has exactly one traceparent, which
// is valid.
func (a *API) TraceContext(c *Exchange) *TraceContext {
	if !a.PropagateTrace {
		return nil
	}
	h := c.Request().Header
	parents := h.Values(traceparent)
	if len(parents) != 1 || !validTraceparent(parents[0]) {
		return nil
	}
	t := &TraceContext{parent: parents[0], state: usableTracestate(strings.Join(h.Values(tracestate), ","))}
	t.alone = t.merge(nil)
	return t
}

func validTraceparent(text string) bool {
	m := traceparentForm.FindStringSubmatch(text)
	if m == nil {
		return false
	}
	version, traceID, parentID, more := m[1], m[2], m[3], m[4]
	return version != "ff" && (version != "00" || more == "") && strings.Trim(traceID, "0") != "" && strings.Trim(parentID, "0") != ""
}

// usableTracestate returns the leading entries that fit into maxTracestate, or "" for a malformed list.
func usableTracestate(text string) string {
	if state, err := trace.ParseTraceState(text); err != nil || state.Len() == 0 {
		return ""
	}
	if len(text) > maxTracestate {
		return text[:max(strings.LastIndexByte(text[:maxTracestate+1], ','), 0)]
	}
	return text
}

// Size returns the most bytes that addTo adds to an item.
func (t *TraceContext) Size() int64 {
	if t == nil {
		return 0
	}
	return int64(len(t.alone))
}

// AddTo adds the trace context to the headers of an item.
func (t *TraceContext) AddTo(item *wire.PushItem) {
	switch {
	case t == nil:
	case item.Headers == nil:
		item.Headers = t.alone
	default:
		if !bytes.Equal(item.Headers, t.own) {
			t.own, t.merged = item.Headers, t.merge(item.Headers)
		}
		item.Headers = t.merged
	}
}

// merge adds as much of the trace context as the limits of headers allow. A tracestate belongs to
// its traceparent, so it is never added alone.
func (t *TraceContext) merge(own []byte) []byte {
	if headers.Has(own, traceparent) {
		return own
	}
	withParent, err := headers.With(own, traceparent, t.parent)
	if err != nil {
		return own
	}
	if t.state == "" || headers.Has(own, tracestate) {
		return withParent
	}
	if both, err := headers.With(withParent, tracestate, t.state); err == nil {
		return both
	}
	return withParent
}
