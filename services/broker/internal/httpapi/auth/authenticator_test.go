package auth

import (
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	env "github.com/queenmq/queen/services/internal/config"
)

func TestEachSettingAcceptsOnlyItsAlgorithms(t *testing.T) {
	t.Parallel()
	cfg := testConfig()
	tokens := map[algorithm]string{}
	for _, alg := range allAlgorithms() {
		if isHMAC(alg) {
			tokens[alg] = signHMAC(alg, testSecret, `{}`)
			continue
		}
		tokens[alg] = signWith(alg, privateKeys()[alg], "any", `{}`)
		cfg.PublicKey += publicPEM(privateKeys()[alg])
	}
	for setting, accepted := range map[string][]algorithm{
		"auto": allAlgorithms(), "HS256": {"HS256"}, "HS384": {"HS384"}, "HS512": {"HS512"}, "RS256": {"RS256", "RS384", "RS512"},
		"RS384": {"RS384"}, "RS512": {"RS512"}, "ES256": {"ES256"}, "ES384": {"ES384"}, "EdDSA": {"EdDSA"},
		"PS256": {"PS256"}, "PS384": {"PS384"}, "PS512": {"PS512"},
	} {
		cfg.Algorithm = setting
		a := build(t, cfg)
		for alg, token := range tokens {
			if _, err := present(t, a, token); slices.Contains(accepted, alg) {
				require.NoError(t, err, "%s under %s", alg, setting)
			} else {
				require.EqualError(t, err, "Unsupported token algorithm", "%s under %s", alg, setting)
			}
		}
	}
}

func TestPublicKeyIsNeverASecret(t *testing.T) {
	t.Parallel()
	cfg := testConfig()
	cfg.Algorithm, cfg.PublicKey = "auto", publicPEM(privateKeys()[jose.RS256])
	_, err := present(t, build(t, cfg), signHMAC(jose.HS256, cfg.PublicKey, `{}`))
	require.EqualError(t, err, "Invalid token signature")
	cfg.Secret = ""
	for _, secret := range []string{cfg.PublicKey, ""} {
		_, err = present(t, build(t, cfg), signHMAC(jose.HS256, secret, `{}`))
		require.EqualError(t, err, "Unsupported token algorithm")
	}
}

func TestSecretsOfAnyLengthMatchOtherIssuers(t *testing.T) {
	t.Parallel()
	cfg := testConfig()
	cfg.Algorithm, cfg.AllowWeakSecret = "auto", true
	for _, length := range []int{1, 32, 64, 65, 129} {
		secret := strings.Repeat("s", length)
		cfg.Secret = env.Secret(secret)
		for _, alg := range []algorithm{jose.HS256, jose.HS384, jose.HS512} {
			_, err := present(t, build(t, cfg), signHMAC(alg, secret, `{}`))
			require.NoError(t, err, "%s with %d bytes", alg, length)
		}
	}
}

func TestFormsOfAPublicKey(t *testing.T) {
	t.Parallel()
	key := privateKeys()[jose.ES256]
	clean, cfg := publicPEM(key), testConfig()
	cfg.Algorithm = "ES256"
	for _, newline := range []string{"\n", "\r\n", `\n`, "\n   "} {
		cfg.PublicKey = strings.ReplaceAll(clean, "\n", newline)
		_, err := present(t, build(t, cfg), signWith(jose.ES256, key, "", `{}`))
		require.NoError(t, err, "%q", newline)
	}
}

func TestUnsafeOrUselessSettingsAreRejected(t *testing.T) {
	t.Parallel()
	key := publicPEM(privateKeys()[jose.EdDSA])
	for want, change := range map[string]func(*Config){
		"at least 32 bytes":                  func(c *Config) { c.Secret = c.Secret[:MinSecretBytes-1] },
		"belongs in JWT_PUBLIC_KEY":          func(c *Config) { c.Secret = env.Secret(key) },
		"not a path":                         func(c *Config) { c.PublicKey = "/etc/key.pem" },
		"complete PEM blocks":                func(c *Config) { c.PublicKey = key + key[:40] },
		"found a PRIVATE KEY":                func(c *Config) { c.PublicKey = strings.ReplaceAll(key, "PUBLIC", "PRIVATE") },
		"at least 2048 bits":                 func(c *Config) { c.PublicKey = publicPEM(must(rsa.GenerateKey(rand.Reader, 1024))) },
		"a JWT_PUBLIC_KEY for that":          func(c *Config) { c.Algorithm, c.PublicKey = "RS256", key },
		"set JWT_ALGORITHM to auto":          func(c *Config) { c.Secret, c.JWKSURL = "", "https://example.test" },
		"there is no key for them":           func(c *Config) { c.Algorithm, c.Secret = "auto", "" },
		`JWT_JWKS_URL="ftp://example.test/"`: func(c *Config) { c.JWKSURL = "ftp://user:password@example.test/?key=secret" },
		`JWT_SKIP_PATHS="health"`:            func(c *Config) { c.SkipPaths = "/, health" },
		"with JWT_TENANT_CLAIM only true":    func(c *Config) { c.Enabled, c.TenantClaim = false, "org" },
		"needs JWT_TENANT_CLAIM":             func(c *Config) { c.TenantFromName = true },
		"needs JWT_TENANT_FROM_NAME":         func(c *Config) { c.TenantClaim, c.DefaultTenantName = "org", "ops" },
		`JWT_CLIENT_ID="a,b"`:                func(c *Config) { c.ClientID = "a,b" },
		`JWT_CLIENT_ID="[]"`:                 func(c *Config) { c.ClientID = "[]" },
	} {
		cfg := testConfig()
		change(&cfg)
		require.ErrorContains(t, cfg.Validate(), want)
	}
}

func TestClaims(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Issuer, cfg.Audience, cfg.RoleAdmin = "us", "queen", "root"
		a, now := build(t, cfg), time.Now().Unix()
		valid := func(more string, args ...any) string {
			return `{"iss":"us","aud":"queen",` + fmt.Sprintf(more, args...) + `}`
		}
		longest := strings.Repeat("s", MaxSubjectBytes)
		for payload, want := range map[string]string{
			valid(`"exp":%d`, now-30): "[] ", valid(`"exp":%d`, now-31): "Token has expired", valid(`"exp":0`): "Token has expired",
			valid(`"nbf":%d`, now+30): "[] ", valid(`"nbf":%d`, now+31): "Token not yet valid",
			valid(`"iat":%d.5`, now): "[] ", valid(`"iat":%d`, now+31): "Token issued in the future",
			`{"iss":"us","aud":["other","queen"]}`: "[] ", `{"iss":"us"}`: "Invalid token audience", `{"aud":"queen"}`: "Invalid token issuer",
			valid(`"role":"root","roles":["read-only",7,{},"x"]`): "[admin read-only] ",
			valid(`"role":["write-only"],"roles":"read-write"`):   "[read-write write-only] ",
			valid(`"role":"admin","Role":"root"`):                 "[] ",
			valid(`"sub":12345678901234567890`):                   "[] 12345678901234567890", valid(`"sub":null,"exp":null`): "[] ",
			valid(`"sub":%q`, longest): "[] " + longest, valid(`"sub":"%s."`, longest): textBadClaims,
			valid(`"sub":"a\u0000"`): textBadClaims, valid(`"sub":{}`): textBadClaims, valid(`"exp":"never"`): textBadClaims,
			valid(`"role":"x","role":"root"`): textBadClaims, `null`: textBadClaims, `[]`: textBadClaims,
		} {
			caller, err := present(t, a, signed(payload))
			got := fmt.Sprint(err)
			if err == nil {
				got = fmt.Sprint(caller.Roles.Names(), " ", caller.Subject)
			}
			require.Equal(t, want, got, payload)
		}
	})
}

func TestFormsOfTheHeader(t *testing.T) {
	t.Parallel()
	a, token := build(t, testConfig()), signed(`{}`)
	// Three more bytes of payload are four more of the token.
	padded := func(n int) string { return signed(`{"x":"` + strings.Repeat("x", n) + `"}`) }
	room := (MaxTokenBytes - len(padded(1))) / 4 * 3
	for _, tc := range []struct {
		values []string
		want   string
	}{
		{[]string{token}, ""}, {[]string{"bearer  " + token}, ""}, {[]string{padded(1 + room)}, ""},
		{nil, "Authentication required"}, {[]string{"Bearer"}, "Authentication required"},
		{[]string{"Basic dTpw"}, textBadToken}, {[]string{token, token}, textBadToken}, {[]string{padded(4 + room)}, textBadToken},
	} {
		if _, err := a.Authenticate(t.Context(), http.Header{"Authorization": tc.values}); tc.want == "" {
			require.NoError(t, err)
		} else {
			require.EqualError(t, err, tc.want)
		}
	}
}

func TestCachedTokenExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, token := build(t, testConfig()), signed(fmt.Sprintf(`{"exp":%d}`, time.Now().Unix()+60))
		first := must(present(t, a, token))
		require.Equal(t, time.Second, first.Wait(time.Second))
		require.Equal(t, time.Minute, first.Wait(time.Hour))

		time.Sleep(70 * time.Second)
		require.Same(t, first, must(present(t, a, token)))
		require.Equal(t, 20*time.Second, first.Wait(time.Hour), "the rest of the clock skew")

		time.Sleep(21 * time.Second)
		_, err := present(t, a, token)
		require.EqualError(t, err, "Token has expired")
		require.Zero(t, a.cache.Len())
	})
}

func TestCacheIsBounded(t *testing.T) {
	t.Parallel()
	a := build(t, testConfig())
	for i := range MaxCachedTokens + 1 {
		require.Equal(t, min(i, MaxCachedTokens), a.cache.Len())
		must(present(t, a, signed(fmt.Sprintf(`{"sub":%d}`, i))))
	}
	require.Equal(t, MaxCachedTokens, a.cache.Len())
}

// The input is tried as a token, and as the payload of a correctly signed token.
func FuzzToken(f *testing.F) {
	cfg := testConfig()
	cfg.Algorithm, cfg.PublicKey = "auto", publicPEM(privateKeys()[jose.EdDSA])+publicPEM(privateKeys()[jose.ES256])
	a := build(f, cfg)
	for _, seed := range []string{
		"", "..", "e30.e30.", "eyJhbGciOm51bGx9.e30.AA", `{"sub":"a","exp":1e99,"aud":[1]}`, `{"roles":[["admin"]],"sub":-1}`,
		signHMAC(jose.HS256, "another secret", `{"role":"admin"}`), signWith(jose.EdDSA, newEd25519(), "k", `{"role":"admin"}`),
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, err := present(t, a, text)
		var rejected *Error
		require.ErrorAs(t, err, &rejected, "a token without a trusted signature was accepted")
		require.Equal(t, Unauthenticated, rejected.Kind)

		if caller, err := present(t, a, signed(text)); err == nil {
			require.NoError(t, checkSubject(caller.Subject))
		} else {
			require.ErrorAs(t, err, &rejected)
		}
	})
}

func BenchmarkCachedToken(b *testing.B) {
	a, header := build(b, testConfig()), http.Header{"Authorization": {"Bearer " + signed(`{"sub":"billing","role":"read-write"}`)}}
	for b.Loop() {
		must(a.Authenticate(b.Context(), header))
	}
}
