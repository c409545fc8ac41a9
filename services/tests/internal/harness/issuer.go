package harness

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// Issuer is a local identity provider with one RSA key. It signs without the broker's library.
type Issuer struct {
	// Env holds the settings with which a broker fetches the key.
	Env []string

	key   *rsa.PrivateKey
	keyID atomic.Value // a string
}

// StartIssuer starts a JWKS server, which fails every request until Publish is called.
func StartIssuer(t testing.TB) *Issuer {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	i := &Issuer{key: key}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		id, _ := i.keyID.Load().(string)
		if id == "" {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","use":"sig","kid":%q,"e":"AQAB","n":%q}]}`, id, base64.RawURLEncoding.EncodeToString(key.N.Bytes()))
	}))
	t.Cleanup(server.Close)
	ca := filepath.Join(t.TempDir(), "ca.crt")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	i.Env = []string{"JWT_JWKS_URL=" + server.URL, "JWT_JWKS_CA_CERT=" + ca}
	return i
}

// Publish serves the key under an id. An empty id makes the server fail.
func (i *Issuer) Publish(keyID string) { i.keyID.Store(keyID) }

// Sign returns a token with the given claims. The algorithm is RS256 or PS256.
func (i *Issuer) Sign(t testing.TB, algorithm, keyID, claims string) string {
	t.Helper()
	encode := base64.RawURLEncoding.EncodeToString
	text := encode(fmt.Appendf(nil, `{"alg":%q,"typ":"JWT","kid":%q}`, algorithm, keyID)) + "." + encode([]byte(claims))
	var options crypto.SignerOpts = crypto.SHA256
	if algorithm == "PS256" {
		options = &rsa.PSSOptions{Hash: crypto.SHA256, SaltLength: rsa.PSSSaltLengthEqualsHash}
	}
	digest := sha256.Sum256([]byte(text))
	signature, err := i.key.Sign(rand.Reader, digest[:], options)
	require.NoError(t, err)
	return text + "." + encode(signature)
}
