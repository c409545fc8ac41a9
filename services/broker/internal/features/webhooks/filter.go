package webhooks

import (
	"slices"

	"github.com/go-json-experiment/json"
)

// accepts reports whether a message has every header of the filter, each with one of its accepted values.
func (e *endpoint) accepts(messageHeaders []byte) bool {
	if len(e.Filter) == 0 {
		return true
	}
	headers := decodeMessageHeaders(messageHeaders)
	for name, accepted := range e.Filter {
		if value, ok := headers[name]; !ok || !slices.Contains(accepted, value) {
			return false
		}
	}
	return true
}

func decodeMessageHeaders(object []byte) (headers map[string]string) {
	if len(object) > 0 {
		_ = json.Unmarshal(object, &headers) // They were validated before they were stored.
	}
	return headers
}
