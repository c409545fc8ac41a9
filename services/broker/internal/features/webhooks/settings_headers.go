package webhooks

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"golang.org/x/net/http/httpguts"

	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/wire"
)

// The bounds of the fixed headers and of the filter. Bytes are those of all names and values.
const (
	maxFixedHeaders     = 32
	maxFixedHeaderBytes = 16 << 10
	maxFilterNames      = headers.MaxCount
	maxFilterValues     = 1000
	maxFilterBytes      = 16 << 10
	// maxMemberBytes bounds the memory for decoding either member. It leaves room for escapes and indentation.
	maxMemberBytes = 128 << 10
)

// reservedHeaders are set by Queen or by HTTP, like all names that begin with reservedHeaderPrefix.
var reservedHeaders = []string{
	"connection", "content-encoding", "content-length", "content-type", "expect", "host", "keep-alive", "proxy-connection", "te",
	"traceparent", "tracestate", "trailer", "transfer-encoding", "upgrade", "user-agent", "webhook-id", "webhook-signature", "webhook-timestamp",
}

const reservedHeaderPrefix = "queen-"

// decodeMember decodes a member if it is given. It drops the library's error, which can quote a value.
func decodeMember[T any](f *wire.Fields, name, allowed string) (value T) {
	if !f.Given(name) {
		return value
	}
	if len(f.Raw(name)) > maxMemberBytes {
		f.Reject(name, "must have at most %d bytes of JSON", maxMemberBytes)
		return value
	}
	switch err := json.Unmarshal(f.Raw(name), &value); {
	case errors.Is(err, jsontext.ErrDuplicateName):
		f.Reject(name, "a header name is given twice")
	case err != nil:
		f.Reject(name, "must be %s", allowed)
	}
	return value
}

// readFixedHeaders returns the sorted names and their values. A value is nil if the stored one is kept.
func readFixedHeaders(f *wire.Fields) (names []string, values map[string]*string) {
	const allowed = `an object of strings, such as {"Authorization":"Bearer abc"}; a null value or an array of names keeps stored values`
	names = []string{}
	if f.Given("headers") && f.Raw("headers")[0] == '[' {
		names = append(names, decodeMember[[]string](f, "headers", allowed)...)
	} else {
		values = decodeMember[map[string]*string](f, "headers", allowed)
		names = slices.AppendSeq(names, maps.Keys(values))
	}
	if len(names) > maxFixedHeaders {
		f.Reject("headers", "at most %d are allowed", maxFixedHeaders)
		return nil, nil
	}
	slices.Sort(names)
	for i, name := range names {
		switch lower := strings.ToLower(name); {
		case !httpguts.ValidHeaderFieldName(name): // it is not quoted, because it may be a whole header line
			f.Reject("headers", "a name must consist of letters, digits and %s", "!#$%&'*+-.^_`|~")
		case slices.Contains(reservedHeaders, lower), strings.HasPrefix(lower, reservedHeaderPrefix):
			f.Reject("headers", "%.80q is set by Queen or HTTP; any name is allowed but %s*, %s", name, reservedHeaderPrefix, strings.Join(reservedHeaders, ", "))
		case slices.ContainsFunc(names[:i], func(other string) bool { return strings.EqualFold(other, name) }):
			f.Reject("headers", "%.80q is given twice; letter case does not matter", name)
		case values[name] != nil && !httpguts.ValidHeaderFieldValue(*values[name]):
			f.Reject("headers", "the value of %.80q must not have line breaks or other control characters", name)
		}
	}
	return names, values
}

// readFilter returns the accepted values by header name, or nil if all messages are accepted.
func readFilter(f *wire.Fields) map[string][]string {
	const allowed = `an object of header names, each with a list of accepted strings, such as {"type":["created","paid"]}`
	sent := decodeMember[map[string]any](f, "filter", allowed)
	if len(sent) == 0 {
		return nil
	}
	filter, size := map[string][]string{}, 0
	for _, name := range slices.Sorted(maps.Keys(sent)) {
		values, ok := stringList(sent[name])
		text := name + strings.Join(values, "")
		switch {
		case !ok, name == "":
			f.Reject("filter", "must be %s", allowed)
		case len(values) == 0, len(values) > maxFilterValues:
			f.Reject("filter", "%.80q must have 1 to %d accepted values", name, maxFilterValues)
		case strings.ContainsRune(text, 0):
			f.Reject("filter", "names and values must not hold a NUL")
		}
		filter[name], size = values, size+len(text)
	}
	if len(filter) > maxFilterNames || size > maxFilterBytes {
		f.Reject("filter", "at most %d names and %d bytes of names and values are allowed", maxFilterNames, maxFilterBytes)
	}
	return filter
}

// stringList converts a decoded array of strings. A single string counts as an array of one.
func stringList(decoded any) (list []string, ok bool) {
	elements, ok := decoded.([]any)
	if !ok {
		elements = []any{decoded}
	}
	for _, element := range elements {
		text, ok := element.(string)
		if !ok {
			return nil, false
		}
		list = append(list, text)
	}
	return list, true
}
