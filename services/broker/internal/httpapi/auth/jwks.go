package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/queenmq/queen/services/internal/certfiles"
	"github.com/queenmq/queen/services/internal/logging"
)

const (
	// MaxJWKSBytes limits the response of the JWKS endpoint.
	MaxJWKSBytes = 1 << 20
	// refetchInterval is the least time between two fetches for unknown key ids, which any client
	// can cause.
	refetchInterval = 5 * time.Second
)

// jwks holds the keys of a JWKS endpoint. A failed fetch keeps the known keys.
type jwks struct {
	endpoint Endpoint
	client   *http.Client
	log      *slog.Logger
	current  atomic.Pointer[keySet]

	mu        sync.Mutex // held during a fetch, so that waiting requests share it; protects the fields below
	refetched time.Time
	failing   bool // the last fetch failed
}

func newJWKS(cfg Config, log *slog.Logger) (*jwks, error) {
	authorities, err := certfiles.LoadAuthorities(certfiles.File{Variable: "JWT_JWKS_CA_CERT", Path: cfg.JWKSCACert}, x509.NewCertPool(), log)
	if err != nil {
		return nil, err
	}
	j := &jwks{endpoint: cfg.JWKSURL, log: log, client: &http.Client{
		Timeout:       cfg.JWKSTimeout,
		Transport:     jwksTransport{authorities},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	j.current.Store(&keySet{})
	return j, nil
}

// jwksTransport trusts what JWT_JWKS_CA_CERT holds at each request, or else the public authorities.
type jwksTransport struct {
	authorities *certfiles.Loaded[x509.CertPool]
}

func (t jwksTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if t.authorities != nil {
		t.authorities.Reload(req.Context())
		transport.TLSClientConfig = &tls.Config{RootCAs: t.authorities.Get()}
	}
	return transport.RoundTrip(req)
}

// verify returns the payload of a token and the set that has its key. If the key is unknown, the
// issuer may have a new one, so it fetches the set again.
func (j *jwks) verify(ctx context.Context, signed *jose.JSONWebSignature) ([]byte, *keySet, error) {
	header := signed.Signatures[0].Protected
	alg, id := algorithm(header.Algorithm), header.KeyID
	// A token without a key id has an unknown key if none of the keys verifies it.
	try := func(set *keySet) (payload []byte, known bool, err error) {
		keys := matching(set.keys, alg, id)
		payload, err = verifyWith(signed, keys...)
		return payload, err == nil || id != "" && len(keys) > 0, err
	}
	set := j.current.Load()
	if payload, known, err := try(set); known {
		return payload, set, err
	}
	set, failing := j.refetch(ctx, set)
	payload, known, err := try(set)
	if !known && failing { // the token may be valid, and clients stop for good at a 401
		return nil, nil, unavailable("the token's key is unknown, and the broker cannot fetch the JWKS")
	}
	return payload, set, err
}

// refetch returns the newest set after a key was not found in tried, and whether the last fetch failed.
func (j *jwks) refetch(ctx context.Context, tried *keySet) (set *keySet, failing bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.current.Load() == tried && time.Since(j.refetched) >= refetchInterval {
		j.update(context.WithoutCancel(ctx)) // other requests wait for this fetch
		j.refetched = time.Now()
	}
	return j.current.Load(), j.failing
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
	j.failing = err != nil
	if err != nil && ctx.Err() == nil {
		j.log.WarnContext(ctx, "cannot fetch the JWKS; any known keys stay in use", endpoint, slog.Int(logging.KeyCount, len(known.keys)), logging.Err(err))
	}
	if j.failing || set.digest == known.digest {
		return
	}
	j.current.Store(set)
	for _, reason := range set.skipped {
		j.log.WarnContext(ctx, "skipped a key of the JWKS", endpoint, logging.Err(reason))
	}
	if len(set.keys) == 0 {
		j.log.WarnContext(ctx, "the JWKS has no usable signing key", endpoint)
		return
	}
	j.log.InfoContext(ctx, "loaded the keys of the JWKS", endpoint, slog.Int(logging.KeyCount, len(set.keys)))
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
