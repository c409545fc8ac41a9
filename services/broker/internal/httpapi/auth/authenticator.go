package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// MaxTokenBytes limits a token.
	MaxTokenBytes = 32 << 10
	// MaxCachedTokens limits the cache of verified tokens. The least recently used one is dropped.
	MaxCachedTokens = 10_000
)

const textBadToken = "Bad token header"

// verified is a cached token.
type verified struct {
	caller *entry.Caller
	// set is the version of the JWKS that verified the token, or nil. The token is verified again
	// when the keys change, so that removing a key ends its tokens.
	set *keySet
}

// Authenticator identifies callers. It is safe for concurrent use.
type Authenticator struct {
	cfg        Config
	log        *slog.Logger
	algorithms []algorithm
	secret     []byte
	static     []publicKey
	jwks       *jwks // nil unless it is in use
	skipPaths  []string
	anonymous  *entry.Caller

	// cache is keyed by the digest of a token, so that the size of an entry does not depend on it.
	cache *lru.Cache[[sha256.Size]byte, verified]
}

// New builds an Authenticator from a valid configuration. With the zero Config, every caller is an
// admin of the default tenant.
func New(cfg Config, log *slog.Logger) (*Authenticator, error) {
	a := &Authenticator{cfg: cfg, log: log, anonymous: &entry.Caller{Roles: entry.Admin, Tenant: store.DefaultTenant()}}
	if !cfg.Enabled {
		return a, nil
	}
	var err error
	if a.static, err = parsePEM(cfg.PublicKey); err != nil {
		return nil, fmt.Errorf("JWT_PUBLIC_KEY: %w", err)
	}
	if a.cache, err = lru.New[[sha256.Size]byte, verified](MaxCachedTokens); err != nil {
		return nil, err
	}
	a.anonymous.Roles, a.anonymous.Exempt = 0, true
	a.algorithms, a.secret, a.skipPaths = cfg.usableAlgorithms(a.static), cfg.hmacKey(), cfg.skipPaths()
	if cfg.usesJWKS() {
		if a.jwks, err = newJWKS(cfg, log); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// Enabled reports whether callers need a token.
func (a *Authenticator) Enabled() bool { return a.cfg.Enabled }

// Anonymous returns the caller of a request whose token is not examined.
func (a *Authenticator) Anonymous() *entry.Caller { return a.anonymous }

// Skips reports whether JWT_SKIP_PATHS opens a path.
func (a *Authenticator) Skips(path string) bool {
	return slices.ContainsFunc(a.skipPaths, func(skip string) bool {
		return path == skip || len(skip) > 1 && strings.HasSuffix(skip, "/") && strings.HasPrefix(path, skip)
	})
}

// Start warns about risky settings and fetches the JWKS. An unreachable endpoint is not an error,
// because Run and the first token both fetch again.
func (a *Authenticator) Start(ctx context.Context) error {
	if a.Skips("/metrics/prometheus") {
		a.log.WarnContext(ctx, "/metrics/prometheus names the queues, so it always needs a token; scrape the operations port",
			slog.String(logging.KeyVariable, "JWT_SKIP_PATHS"))
	}
	for _, r := range a.cfg.roles() {
		if r.values.resemblesList() {
			a.log.WarnContext(ctx, "a role's setting is read as one value; several values need a JSON array of strings",
				slog.String(logging.KeyRole, r.name()), slog.String(logging.KeyValue, string(r.values)))
		}
	}
	url := slog.String(logging.KeyVariable, "JWT_JWKS_URL")
	if a.jwks == nil {
		if a.cfg.Enabled && a.cfg.JWKSURL != "" {
			a.log.WarnContext(ctx, "the JWKS is not used, because JWT_PUBLIC_KEY is set", url)
		}
		return nil
	}
	if strings.HasPrefix(a.cfg.JWKSURL.String(), "http:") {
		a.log.WarnContext(ctx, "the JWKS is fetched without TLS, so anyone on the network path can forge tokens", url)
	}
	a.jwks.refresh(ctx)
	return nil
}

// Run refreshes the JWKS until ctx ends. It retries soon while there are no keys.
func (a *Authenticator) Run(ctx context.Context) error {
	if a.jwks == nil {
		<-ctx.Done()
		return nil
	}
	for {
		wait := time.Duration(a.cfg.JWKSRefreshSeconds) * time.Second
		if len(a.jwks.current.Load().keys) == 0 {
			wait = min(wait, refetchInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(wait):
			a.jwks.refresh(ctx)
		}
	}
}

// Ready returns an error while the broker has no key from the JWKS. A rolling restart during an
// outage of the provider then keeps the brokers that know the keys.
func (a *Authenticator) Ready() error {
	if a.jwks != nil && len(a.jwks.current.Load().keys) == 0 {
		return errors.New("no key has been fetched from JWT_JWKS_URL")
	}
	return nil
}

// Authenticate returns the caller that the Authorization header identifies. Its errors are *Error
// or *entry.ForbiddenError.
func (a *Authenticator) Authenticate(ctx context.Context, header http.Header) (*entry.Caller, error) {
	if !a.cfg.Enabled {
		return a.anonymous, nil
	}
	token, err := tokenOf(header["Authorization"])
	if err != nil {
		return nil, err
	}
	digest, now := sha256.Sum256([]byte(token)), time.Now()
	if v, ok := a.cache.Get(digest); ok {
		if (v.caller.Expires.IsZero() || !now.After(v.caller.AcceptedUntil)) && (v.set == nil || v.set == a.jwks.current.Load()) {
			return v.caller, nil
		}
		a.cache.Remove(digest)
	}
	payload, set, err := a.verify(ctx, token)
	if err != nil {
		return nil, err
	}
	caller, err := a.cfg.caller(payload, now)
	if err != nil {
		return nil, err
	}
	a.cache.Add(digest, verified{caller, set})
	return caller, nil
}

// tokenOf extracts the token from the values of the header. The scheme Bearer is optional.
func tokenOf(values []string) (string, error) {
	const scheme = "Bearer "
	var token string
	if len(values) > 0 {
		token = values[0]
	}
	if len(token) >= len(scheme) && strings.EqualFold(token[:len(scheme)], scheme) {
		token = token[len(scheme):]
	}
	switch token = strings.TrimSpace(token); {
	case len(values) > 1:
		return "", unauthenticated(textBadToken, "only one Authorization header is allowed")
	case token == "", strings.EqualFold(token, "Bearer"):
		return "", unauthenticated("Authentication required", "")
	case len(token) > MaxTokenBytes:
		return "", unauthenticated(textBadToken, fmt.Sprintf("a token may have at most %d bytes", MaxTokenBytes))
	}
	return token, nil
}

// verify checks the signature of a token and returns its payload. The family of the algorithm
// selects the kind of key, so a public key is never used as a secret. Keys and key URLs in the
// token itself are ignored.
func (a *Authenticator) verify(ctx context.Context, token string) (payload []byte, set *keySet, err error) {
	signed, err := jose.ParseSignedCompact(token, a.algorithms)
	if _, unexpected := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); unexpected {
		return nil, nil, unauthenticated("Unsupported token algorithm", fmt.Sprintf("the accepted algorithms are %s", a.algorithms))
	}
	if err != nil {
		return nil, nil, unauthenticated(textBadToken, "the header Authorization must be Bearer and a signed JWT")
	}
	switch alg := algorithm(signed.Signatures[0].Protected.Algorithm); {
	case isHMAC(alg):
		payload, err = verifyWith(signed, a.secret)
	case a.jwks == nil:
		payload, err = verifyWith(signed, matching(a.static, alg, "")...)
	default:
		return a.jwks.verify(ctx, signed)
	}
	return payload, nil, err
}

// verifyWith returns the payload of a token that one of the keys has signed.
func verifyWith(signed *jose.JSONWebSignature, keys ...any) ([]byte, error) {
	if len(keys) == 0 {
		return nil, unauthenticated("Unknown key ID", "")
	}
	for _, key := range keys {
		if payload, err := signed.Verify(key); err == nil {
			return payload, nil
		}
	}
	return nil, unauthenticated("Invalid token signature", "")
}

// Kind says why a request is rejected.
type Kind int

// The kinds of rejection.
const (
	Unauthenticated Kind = iota + 1 // the token is missing or not valid
	Malformed                       // the tenant header is missing, or cannot be read or applied
	Unavailable                     // the token cannot be checked now, and may be valid
)

// Error rejects a request. Existing clients may match Text.
type Error struct {
	Kind   Kind
	Text   string
	Code   string // may be empty
	Detail string // may be empty
}

func (e *Error) Error() string { return e.Text }

func unauthenticated(text, detail string) error {
	return &Error{Kind: Unauthenticated, Text: text, Detail: detail}
}

func unavailable(detail string) error {
	return &Error{Kind: Unavailable, Text: "Signing keys unavailable", Detail: detail}
}

func forbid(detail string) error { return &entry.ForbiddenError{Detail: detail} }
