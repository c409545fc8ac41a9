package manifest

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/queenmq/queen/services/queenctl/internal/credential"
)

// webhookOptions are the members of a webhook that have one plain value.
var webhookOptions = []option{
	{"subscriptionMode", nil, oneOf("new", "all")},
	{"timeoutMs", 30_000.0, integerUpTo(1, 900_000, time.Millisecond)},
	{"concurrency", 16.0, integerUpTo(1, 1000, 0)},
	{"ratePerSecond", nil, numberBetween(0.0001, 1_000_000)},
	{"retryLimit", 30.0, integer(0, 0)},
	{"retryDelay", 5000.0, integerUpTo(0, 604_800_000, time.Millisecond)},
	{"retryBackoff", 2.0, numberBetween(1, 1000)},
	{"retryMaxDelay", 3_600_000.0, integerUpTo(0, 604_800_000, time.Millisecond)},
	{"onExhausted", "halt", oneOf("halt", "dlq")},
}

// reservedHeaders are set by Queen or HTTP, like all names that begin with queen-.
var reservedHeaders = []string{
	"connection", "content-encoding", "content-length", "content-type", "expect", "host", "keep-alive", "proxy-connection", "te",
	"traceparent", "tracestate", "trailer", "transfer-encoding", "upgrade", "user-agent", "webhook-id", "webhook-signature", "webhook-timestamp",
}

var errHeaderForm = errors.New("it must have names and values, as in {Authorization: Bearer abc}")

func checkURL(text string) error {
	switch u, err := url.Parse(text); {
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "":
		return errors.New("it must be an http or https URL with a host")
	case u.User != nil:
		return errors.New("it must not have user information; put an Authorization header into headers")
	case strings.ContainsAny(text, " #"):
		return errors.New("blanks and # must be percent-encoded")
	}
	return nil
}

func checkHeaderName(name string) error {
	if !credential.IsHeaderName(name) {
		return errHeaderForm
	}
	if lower := strings.ToLower(name); slices.Contains(reservedHeaders, lower) || strings.HasPrefix(lower, "queen-") {
		return fmt.Errorf("%s is set by Queen or HTTP, so remove it", name)
	}
	return nil
}

func checkHeaderValue(value string) error {
	if strings.ContainsFunc(value, func(r rune) bool { return r != '\t' && unicode.IsControl(r) }) {
		return errors.New("it must be one line without control characters")
	}
	return nil
}
