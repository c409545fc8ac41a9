package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"hash"
	"log/slog"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

const testSecret = "0123456789abcdef0123456789abcdef"

// testConfig returns the defaults with authentication on.
func testConfig() Config {
	return Config{
		Enabled: true, Algorithm: "HS256", Secret: testSecret, JWKSRefreshSeconds: 3600, JWKSTimeout: time.Minute, SkewSeconds: 30,
		RolesClaim: "role", RolesArrayClaim: "roles",
		RoleAdmin: "admin", RoleReadWrite: "read-write", RoleReadOnly: "read-only", RoleWriteOnly: "write-only",
	}
}

func build(t testing.TB, cfg Config) *Authenticator {
	t.Helper()
	require.NoError(t, cfg.Validate())
	a, err := New(cfg, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	return a
}

func present(t testing.TB, a *Authenticator, token string) (*entry.Caller, error) {
	return a.Authenticate(t.Context(), http.Header{"Authorization": {"Bearer " + token}})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// privateKeys holds a key for each algorithm with public keys.
var privateKeys = sync.OnceValue(func() map[algorithm]crypto.Signer {
	r := must(rsa.GenerateKey(rand.Reader, minRSABits))
	return map[algorithm]crypto.Signer{
		jose.RS256: r, jose.RS384: r, jose.RS512: r, jose.PS256: r, jose.PS384: r, jose.PS512: r, jose.EdDSA: newEd25519(),
		jose.ES256: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), jose.ES384: must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)),
	}
})

func newEd25519() crypto.Signer {
	return ed25519.NewKeyFromSeed([]byte(rand.Text() + rand.Text())[:ed25519.SeedSize])
}

func publicPEM(key crypto.Signer) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(key.Public()))}))
}

func signWith(alg algorithm, key crypto.Signer, id, payload string) string {
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil))
	return must(must(signer.Sign([]byte(payload))).CompactSerialize())
}

// signHMAC signs without the library, as another issuer would.
func signHMAC(alg algorithm, secret, payload string) string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"`+alg+`","typ":"JWT"}`)) + "." + encode([]byte(payload))
	mac := hmac.New(map[algorithm]func() hash.Hash{jose.HS256: sha256.New, jose.HS384: sha512.New384, jose.HS512: sha512.New}[alg], []byte(secret))
	mac.Write([]byte(text))
	return text + "." + encode(mac.Sum(nil))
}

func signed(payload string) string { return signHMAC(jose.HS256, testSecret, payload) }
