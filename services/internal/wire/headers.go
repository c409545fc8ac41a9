package wire

import (
	"bytes"

	"github.com/queenmq/queen/services/internal/headers"
)

// MemberHeaders is the name of the headers in a message.
const MemberHeaders = "headers"

// Headers reads the member "headers" as headers.Parse does.
func (f *Fields) Headers() []byte { return f.headersAfter(nil) }

func (f *Fields) headersAfter(previous []byte) []byte {
	parsed, err := parseHeaders(f.Raw(MemberHeaders), previous)
	if err != nil {
		f.Fail(f.Errorf("%v", err))
	}
	return parsed
}

// parseHeaders returns previous, the headers of the item before, if raw is the same text. The items
// of a request often repeat their headers.
func parseHeaders(raw, previous []byte) ([]byte, error) {
	if bytes.Equal(raw, previous) {
		return previous, nil
	}
	return headers.Parse(raw)
}

// AppendHeaders appends the member "headers" after a comma, or nothing if there are none.
func AppendHeaders(dst, object []byte) []byte {
	if len(object) == 0 {
		return dst
	}
	return append(append(dst, `,"headers":`...), object...)
}
