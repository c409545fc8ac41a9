package auth

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/queenmq/queen/pkg/logging"
)

const (
	// MaxJWKSBytes limits the response of the JWKS endpoint.
	MaxJWKSBytes = 1 << 20
	// refetchInterval is the least time between two fetches for unknown key ids, which any client
	// can cause.
	refetchInterval = 5 * time.Second
)

// keySet is one version of the endpoint's keys. It is never modified.
type keySet struct {
	digest [sha256.Size]byte // of the response
	keys   []publicKey
}

// jwks holds the keys of a JWKS endpoint. A failed fetch keeps the known keys.
type jwks struct {
	endpoint Endpoint
	client   *http.Client
	log      *slog.Logger
	current  atomic.Pointer[keySet]

	mu        sync.Mutex // held during a fetch, so that waiting requests share it; protects refetched
	refetched time.Time
}

func newJWKS(cfg Config, log *slog.Logger) (*jwks, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if cfg.JWKSCACert != "" {
		text, err := os.ReadFile(cfg.JWKSCACert)
		if err != nil {
			return nil, fmt.Errorf("JWT_JWKS_CA_CERT must be the path of a PEM file: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("JWT_JWKS_CA_CERT: %s holds no PEM certificate", cfg.JWKSCACert)
		}
	}
	j := &jwks{endpoint: cfg.JWKSURL, log: log, client: &http.Client{
		Timeout:       cfg.JWKSTimeout,
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	j.current.Store(&keySet{})
	return j, nil
}

// find returns the keys for a token and the set that they belong to. If there are none, the issuer
// may have a new key, so it fetches the set again.
func (j *jwks) find(ctx context.Context, alg algorithm, id string) ([]any, *keySet) {
	set := j.current.Load()
	if keys := matching(set.keys, alg, id); len(keys) > 0 {
		return keys, set
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.current.Load() == set && time.Since(j.refetched) >= refetchInterval {
		j.update(context.WithoutCancel(ctx)) // other requests wait for this fetch
		j.refetched = time.Now()
	}
	set = j.current.Load()
	return matching(set.keys, alg, id), set
}

func (j *jwks) refresh(ctx context.Context) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.update(ctx)
}

// update fetches the keys. The caller holds j.mu.
func (j *jwks) update(ctx context.Context) {
	known := j.current.Load()
	endpoint := slog.String(logging.KeyAddr, j.endpoint.String())
	set, err := j.fetch(ctx)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		j.log.WarnContext(ctx, "cannot fetch the JWKS; any known keys stay in use", endpoint, slog.Int(logging.KeyCount, len(known.keys)), logging.Err(err))
	case set.digest == known.digest:
	case len(set.keys) == 0:
		j.current.Store(set)
		j.log.WarnContext(ctx, "the JWKS has no usable signing key", endpoint)
	default:
		j.current.Store(set)
		j.log.InfoContext(ctx, "loaded the keys of the JWKS", endpoint, slog.Int(logging.KeyCount, len(set.keys)))
	}
}

func (j *jwks) fetch(ctx context.Context) (*keySet, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSpace(string(j.endpoint)), nil)
	if err != nil {
		return nil, err
	}
	res, err := j.client.Do(req)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err // the URL may hold credentials
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d instead of 200 (redirects are not followed)", res.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, MaxJWKSBytes+1))
	if err != nil {
		return nil, err
	}
	if len(body) > MaxJWKSBytes {
		return nil, fmt.Errorf("the response is longer than %d bytes", MaxJWKSBytes)
	}
	return parseJWKS(body)
}

// parseJWKS reads a key set. As RFC 7517 asks, it skips the keys that it cannot use.
func parseJWKS(body []byte) (*keySet, error) {
	var doc struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(body, &doc); err != nil || doc.Keys == nil {
		return nil, errors.New(`the response is not a JSON object with "keys"; for OpenID Connect, use the provider's jwks_uri`)
	}
	set := &keySet{digest: sha256.Sum256(body)}
	for _, text := range doc.Keys {
		var jwk jose.JSONWebKey
		if jwk.UnmarshalJSON(text) != nil || jwk.Use == "enc" {
			continue
		}
		if key, err := newPublicKey(jwk.KeyID, jwk.Key); err == nil {
			set.keys = append(set.keys, key)
		}
	}
	return set, nil
}
