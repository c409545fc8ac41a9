package auth

import (
	"crypto"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/logtest"
)

const keysUnavailable = "Signing keys unavailable"

// provider is a JWKS endpoint without a socket, so that tests can use synctest's clock.
type provider struct {
	mu      sync.Mutex // protects the fields below
	status  int        // 0 means unreachable
	body    string
	fetches int
}

func (p *provider) RoundTrip(*http.Request) (*http.Response, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fetches++; p.status == 0 {
		return nil, errors.New("unreachable")
	}
	res := httptest.NewRecorder()
	res.Header().Set("Location", "/elsewhere")
	res.WriteHeader(p.status)
	_, _ = res.WriteString(p.body)
	return res.Result(), nil
}

func (p *provider) serve(status int, body string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status, p.body = status, body
}

func (p *provider) fetchCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fetches
}

func jwk(id string, key crypto.Signer) string {
	return string(must(jose.JSONWebKey{KeyID: id, Key: key.Public()}.MarshalJSON()))
}

func keysOf(keys ...string) string { return `{"keys":[` + strings.Join(keys, ",") + `]}` }

// buildForAnyAudience skips Validate, so that the tokens in the tests of keys need no claims.
func buildForAnyAudience(t *testing.T, cfg Config) *Authenticator {
	t.Helper()
	return must(New(cfg, logtest.New(t)))
}

// withProvider runs a test with a started Authenticator whose endpoint serves body.
func withProvider(t *testing.T, status int, body string, test func(*testing.T, *Authenticator, *provider)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Algorithm, cfg.Secret, cfg.JWKSURL = "auto", "", "https://example.test/keys"
		a, p := buildForAnyAudience(t, cfg), &provider{status: status, body: body}
		a.jwks.client.Transport = p
		require.NoError(t, a.Start(t.Context()))
		go func() { _ = a.Run(t.Context()) }()
		test(t, a, p)
	})
}

func TestJWKSVerifiesEveryKindOfKeyAndSkipsTheRest(t *testing.T) {
	t.Parallel()
	forEncryption := newEd25519()
	keys := []string{`{"kty":"oct","kid":"s","k":"c2VjcmV0"}`, `{"kty":"new"}`, `7`, `{"use":"enc",` + jwk("enc", forEncryption)[1:]}
	for alg, key := range privateKeys() {
		keys = append(keys, jwk(string(alg), key))
	}
	withProvider(t, http.StatusOK, keysOf(keys...), func(t *testing.T, a *Authenticator, _ *provider) {
		for alg, key := range privateKeys() {
			for _, id := range []string{string(alg), ""} {
				_, err := present(t, a, signWith(alg, key, id, `{}`))
				require.NoError(t, err, alg)
			}
		}
		_, err := present(t, a, signWith(jose.EdDSA, forEncryption, "enc", `{}`))
		require.EqualError(t, err, "Unknown key ID")
		_, err = present(t, a, signWith(jose.EdDSA, newEd25519(), "EdDSA", `{}`))
		require.EqualError(t, err, "Invalid token signature")
	})
}

func TestJWKSRotation(t *testing.T) {
	t.Parallel()
	old, next := newEd25519(), newEd25519()
	oldToken, nextToken := signWith(jose.EdDSA, old, "old", `{}`), signWith(jose.EdDSA, next, "next", `{}`)
	withProvider(t, http.StatusOK, keysOf(jwk("old", old)), func(t *testing.T, a *Authenticator, p *provider) {
		must(present(t, a, oldToken))
		for range 10 {
			_, err := present(t, a, nextToken)
			require.EqualError(t, err, "Unknown key ID")
		}
		require.Equal(t, 2, p.fetchCount(), "unknown key ids cause one fetch in a while")

		p.serve(http.StatusOK, keysOf(jwk("old", old), jwk("next", next)))
		time.Sleep(refetchInterval)
		must(present(t, a, nextToken))
		must(present(t, a, oldToken))

		p.serve(http.StatusOK, keysOf(jwk("next", next)))
		time.Sleep(time.Hour)
		synctest.Wait()
		_, err := present(t, a, oldToken)
		require.EqualError(t, err, "Unknown key ID", "removing a key ends its cached tokens")
		must(present(t, a, nextToken))
	})
}

func TestFailedFetchKeepsTheKnownKeys(t *testing.T) {
	t.Parallel()
	key := newEd25519()
	padded := func(doc string, size int) string { return doc + strings.Repeat(" ", size-len(doc)) }
	withProvider(t, 0, "", func(t *testing.T, a *Authenticator, p *provider) {
		synctest.Wait()
		p.serve(http.StatusOK, padded(keysOf(jwk("k", key)), MaxJWKSBytes))
		must(present(t, a, signWith(jose.EdDSA, key, "k", `{}`))) // the first token repeats the fetch that failed at startup
		time.Sleep(time.Minute)                                   // past the early retry

		for _, bad := range []struct {
			status int
			body   string
		}{{0, ""}, {500, keysOf()}, {302, keysOf()}, {200, "<html>"}, {200, "{}"}, {200, padded(keysOf(), MaxJWKSBytes+1)}} {
			p.serve(bad.status, bad.body)
			before := p.fetchCount()
			time.Sleep(time.Hour)
			synctest.Wait()
			require.Equal(t, before+1, p.fetchCount())
			a.cache.Purge()
			_, err := present(t, a, signWith(jose.EdDSA, key, "k", `{}`))
			require.NoError(t, err, "after %d %.20s", bad.status, bad.body)
			for _, id := range []string{"new", "new", "other", ""} {
				_, err = present(t, a, signWith(jose.EdDSA, newEd25519(), id, `{}`))
				require.EqualError(t, err, keysUnavailable, "key %q after %d %.20s", id, bad.status, bad.body)
			}
			require.Equal(t, before+2, p.fetchCount())
			_, err = present(t, a, signWith(jose.EdDSA, newEd25519(), "k", `{}`))
			require.EqualError(t, err, "Invalid token signature")
		}
	})
}

func TestUnreadyUntilTheJWKSIsFetched(t *testing.T) {
	t.Parallel()
	withProvider(t, 0, "", func(t *testing.T, a *Authenticator, p *provider) {
		time.Sleep(time.Minute)
		synctest.Wait()
		require.ErrorContains(t, a.Ready(), "JWT_JWKS_URL")

		p.serve(http.StatusOK, keysOf(jwk("k", newEd25519())))
		time.Sleep(refetchInterval)
		synctest.Wait()
		require.NoError(t, a.Ready())

		p.serve(0, "")
		time.Sleep(24 * time.Hour)
		require.NoError(t, a.Ready())
	})
}

func TestJWKSBehindAPrivateCA(t *testing.T) {
	t.Parallel()
	key := newEd25519()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, keysOf(jwk("k", key)))
	}))
	defer server.Close()
	cfg, token := testConfig(), signWith(jose.EdDSA, key, "k", `{}`)
	cfg.Algorithm, cfg.JWKSURL = "EdDSA", Endpoint(server.URL)
	_, err := present(t, buildForAnyAudience(t, cfg), token)
	require.EqualError(t, err, keysUnavailable, "the certificate is not trusted")

	cfg.JWKSCACert = filepath.Join(t.TempDir(), "ca.pem")
	_, err = New(cfg, nil)
	require.ErrorContains(t, err, "JWT_JWKS_CA_CERT")

	require.NoError(t, os.WriteFile(cfg.JWKSCACert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	must(present(t, buildForAnyAudience(t, cfg), token))
}

func TestKeyIsRejectedOnlyAfterASuccessfulFetch(t *testing.T) {
	t.Parallel()
	old, next, unnamed := newEd25519(), newEd25519(), newEd25519()
	withProvider(t, 0, "", func(t *testing.T, a *Authenticator, p *provider) {
		expect := func(id, want string) {
			t.Helper()
			_, err := present(t, a, signWith(jose.EdDSA, next, id, `{}`))
			require.EqualError(t, err, want)
		}
		expect("absent", keysUnavailable)
		p.serve(http.StatusOK, keysOf(jwk("old", old)))
		expect("absent", keysUnavailable)
		time.Sleep(time.Minute)
		expect("absent", "Unknown key ID")

		p.serve(http.StatusOK, keysOf(jwk("", unnamed)))
		time.Sleep(refetchInterval)
		must(present(t, a, signWith(jose.EdDSA, unnamed, "", `{}`)))
	})
}

func TestMalformedCertificateMembersAreIgnored(t *testing.T) {
	t.Parallel()
	key := privateKeys()[jose.RS256]
	for _, member := range []string{
		`"x5t":"2jmj7l5rSw0yVb/vlWAYkK/YBwk="`, `"x5t":"c2hvcnQ"`, `"x5t":7`, `"x5t#S256":"AB:CD"`,
		`"x5c":["bm8gY2VydGlmaWNhdGU="]`, `"x5c":["-----BEGIN"]`, `"x5c":"text"`, `"x5u":"::"`,
	} {
		withProvider(t, http.StatusOK, keysOf("{"+member+","+jwk("k", key)[1:]), func(t *testing.T, a *Authenticator, _ *provider) {
			_, err := present(t, a, signWith(jose.RS256, key, "k", `{}`))
			require.NoError(t, err, member)
		})
	}
}

func TestSkippedKeysAreLoggedOnce(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, maxLoggedKeys, maxLoggedKeys + 1} {
		log, lines := logtest.NewRecorder()
		j := must(newJWKS(Config{JWKSURL: "https://example.test/keys"}, log))
		keys := slices.Repeat([]string{`{"kty":"oct","kid":"shared","k":"c2VjcmV0"}`}, n)
		j.client.Transport = &provider{status: http.StatusOK, body: keysOf(append(keys, jwk("k", newEd25519()))...)}
		j.refresh(t.Context())
		j.refresh(t.Context())
		require.Len(t, j.current.Load().keys, 1)
		require.Equal(t, min(n, maxLoggedKeys), strings.Count(lines.String(), "skipped a key"))
		require.Regexp(t, `key 1 with the id \W+shared\W+an RSA key`, lines.String())
		require.NotContains(t, lines.String(), "c2VjcmV0")
	}
}
