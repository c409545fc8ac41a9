package webhooks

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/wire"
)

// The defaults of the settings. The retries last about 21 hours.
const (
	defaultTimeoutMs     = 30_000
	defaultConcurrency   = 16
	defaultRetryLimit    = 30
	defaultRetryDelay    = 5000
	defaultRetryBackoff  = 2
	defaultRetryMaxDelay = 3_600_000
)

// The bounds of the settings.
const (
	maxURLBytes      = 4096
	maxTimeoutMs     = 15 * 60 * 1000
	maxConcurrency   = 1000
	minRatePerSecond = 0.0001
	maxRatePerSecond = 1_000_000
	maxRetryLimit    = math.MaxInt32
	maxRetryDelay    = 7 * 24 * 60 * 60 * 1000 // Retry-After becomes the delayMs of an ack, which has this limit
	maxRetryBackoff  = 1000
)

// settingNames is strict, because a misspelled filter or limit would send requests that nobody wanted. It
// ignores the members that only a response has, so that a response can be sent back.
var settingNames = wire.NewNames("url", "secret", "headers", "subscriptionMode", "timeoutMs", "concurrency", "ratePerSecond", "filter",
	"retryLimit", "retryDelay", "retryBackoff", "retryMaxDelay", "onExhausted", "urlShortened").
	Ignoring("queue", "group", "created", "createdAt", "updatedAt", "oldSecretExpiresAt", "state", "broker", "inFlight", "throttled",
		"haltedPartitions", "lastSuccessAt", "lastError", "recentErrors").
	Mistake("endpoint", "url").Mistake("timeout", "timeoutMs").Mistake("rate", "ratePerSecond").Mistake("rateLimit", "ratePerSecond").
	Mistake("retries", "retryLimit").Mistake("maxRetries", "retryLimit").
	Strict()

// PutRequest is a webhook as a client has sent it. Only ReadPutRequest makes a valid one.
type PutRequest struct {
	settings Settings
	url      *url.URL
	secret   string             // empty keeps the stored one
	headers  map[string]*string // nil keeps the stored value
}

// ReadPutRequest reads and validates the body of a PUT. Its errors quote no URL, secret or header value.
func ReadPutRequest(body []byte) (*PutRequest, wire.Warnings, error) {
	f := wire.ReadObject(body, settingNames)
	r := new(PutRequest)
	s := &r.settings
	s.URL, r.url = readURL(f)
	r.secret = readSecret(f)
	s.HeaderNames, r.headers = readFixedHeaders(f)
	s.SubscriptionMode = readSubscriptionMode(f)
	s.TimeoutMs = f.Int("timeoutMs", defaultTimeoutMs, 1, maxTimeoutMs)
	s.Concurrency = f.Int("concurrency", defaultConcurrency, 1, maxConcurrency)
	if f.Given("ratePerSecond") {
		s.RatePerSecond = new(entry.Number(f, "ratePerSecond", 0, minRatePerSecond, maxRatePerSecond))
	}
	s.Filter = readFilter(f)
	s.RetryLimit = f.Int("retryLimit", defaultRetryLimit, 0, maxRetryLimit)
	s.RetryDelay = f.Int("retryDelay", defaultRetryDelay, 0, maxRetryDelay)
	s.RetryBackoff = entry.Number(f, "retryBackoff", defaultRetryBackoff, 1, maxRetryBackoff)
	s.RetryMaxDelay = f.Int("retryMaxDelay", defaultRetryMaxDelay, 0, maxRetryDelay)
	s.OnExhausted = cmp.Or(f.Word("onExhausted", "halt", "dlq"), "halt")
	if f.Given("retryDelay") && s.RetryDelay > s.RetryMaxDelay {
		f.Warn(fmt.Sprintf("retryDelay exceeds retryMaxDelay, so no retry waits longer than %d ms", s.RetryMaxDelay))
	}
	return r, f.Warnings(), f.Err()
}

func readURL(f *wire.Fields) (string, *url.URL) {
	const allowed = "an http or https URL with a host, such as https://example.com/hook"
	text := strings.TrimSpace(f.TextUpTo("url", maxURLBytes))
	u, err := url.Parse(text) // its error quotes the URL
	switch {
	case f.Bool("urlShortened", false):
		f.Reject("url", "was read without its path and query; give the whole URL, and leave out `urlShortened`")
	case text == "":
		f.Reject("url", "is required: %s", allowed)
	case strings.ContainsFunc(text, func(r rune) bool { return r == ' ' || r == unicode.ReplacementChar || !unicode.IsPrint(r) }):
		f.Reject("url", "blanks and control characters must be percent-encoded")
	case errors.As(err, new(url.EscapeError)):
		f.Reject("url", "has a %% without two hexadecimal digits; write %% as %%25")
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "":
		f.Reject("url", "must be %s", allowed)
	case u.User != nil:
		f.Reject("url", "must not have user information; give an Authorization header in `headers`")
	case strings.Contains(text, "#"):
		f.Reject("url", "must not have a fragment, which is never sent; write # as %%23")
	case u.Port() != "" && !isPort(u.Port()):
		f.Reject("url", "the port must be from 1 to %d", math.MaxUint16)
	}
	return text, u
}

func isPort(text string) bool {
	port, err := strconv.ParseUint(text, 10, 16)
	return err == nil && port > 0
}

// readSubscriptionMode returns "" without the member. webhook_put_v1 then decides.
func readSubscriptionMode(f *wire.Fields) string {
	switch f.Word("subscriptionMode", wire.ModeNew, wire.ModeAll, "latest", "new-only", "earliest", "from_beginning") {
	case wire.ModeAll, "earliest", "from_beginning":
		return wire.ModeAll
	case "":
		return ""
	}
	return wire.ModeNew
}

// oldSecretSigns is how long the previous secret also signs after a change.
const oldSecretSigns = 24 * time.Hour

// Settings are the members of a webhook that reads show. They are stored in this form.
type Settings struct {
	URL              string              `json:"url"`
	HeaderNames      []string            `json:"headers"`
	SubscriptionMode string              `json:"subscriptionMode,omitempty"`
	TimeoutMs        int                 `json:"timeoutMs"`
	Concurrency      int                 `json:"concurrency"`
	RatePerSecond    *float64            `json:"ratePerSecond"`
	Filter           map[string][]string `json:"filter"`
	RetryLimit       int                 `json:"retryLimit"`
	RetryDelay       int                 `json:"retryDelay"`
	RetryBackoff     float64             `json:"retryBackoff"`
	RetryMaxDelay    int                 `json:"retryMaxDelay"`
	OnExhausted      string              `json:"onExhausted"`
}

// secrets are the members that no read shows. They are stored in this form, encrypted if the broker has a key.
type secrets struct {
	Secret    string            `json:"secret"`
	OldSecret string            `json:"oldSecret,omitempty"`
	Headers   map[string]string `json:"headers,omitempty"`
}

// openSecrets reads stored secrets. keyID is empty if they are not encrypted.
func openSecrets(keys *envelope.Keyring, stored []byte, keyID string) (s secrets, err error) {
	if keyID != "" {
		if stored, err = keys.Open(nil, stored); err != nil {
			return s, fmt.Errorf("decrypt the secrets of the webhook: %w", err)
		}
	}
	if err := json.Unmarshal(stored, &s); err != nil {
		return s, fmt.Errorf("read the secrets of the webhook: %w", err)
	}
	return s, nil
}

// endpoint is one revision of a webhook, prepared for sending. Its fields never change.
type endpoint struct {
	Settings
	target *url.URL
	header http.Header // what all its requests have in common

	key, oldKey []byte    // of the signatures
	oldKeyUntil time.Time // zero without an old secret

	dials chan struct{} // has an element for each connection that is being opened
}

func newEndpoint(w *Webhook, keys *envelope.Keyring) (*endpoint, error) {
	e := &endpoint{}
	if err := json.Unmarshal(w.Settings, &e.Settings); err != nil {
		return nil, fmt.Errorf("read the settings of the webhook: %w", err)
	}
	opened, err := openSecrets(keys, w.Secrets, w.KeyID)
	if err != nil {
		return nil, err
	}
	if e.target, err = url.Parse(escapeURL(e.URL)); err != nil {
		return nil, errors.New("the URL of the webhook is not valid") // err would quote it.
	}
	if e.key, err = parseSecret(opened.Secret); err != nil {
		return nil, fmt.Errorf("read the secret of the webhook: %w", err)
	}
	if opened.OldSecret != "" {
		if e.oldKey, err = parseSecret(opened.OldSecret); err != nil {
			return nil, fmt.Errorf("read the old secret of the webhook: %w", err)
		}
		e.oldKeyUntil = time.Now().Add(oldSecretSigns - time.Duration(w.SecretAgeMs)*time.Millisecond)
	}
	e.header = commonHeader(w.Queue, opened.Headers)
	e.dials = make(chan struct{}, max(e.Concurrency, 1))
	return e, nil
}

// signatures returns the value of webhook-signature.
func (e *endpoint) signatures(id string, now time.Time, payload []byte) string {
	if !now.Before(e.oldKeyUntil) {
		return sign(e.key, id, now, payload)
	}
	return sign(e.key, id, now, payload) + " " + sign(e.oldKey, id, now, payload)
}

// sign follows Standard Webhooks. Its library would copy the payload several times, outside the memory budget.
func sign(key []byte, id string, now time.Time, payload []byte) string {
	mac := hmac.New(sha256.New, key)
	mac.Write(fmt.Appendf(nil, "%s.%d.", id, now.Unix()))
	mac.Write(payload)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
