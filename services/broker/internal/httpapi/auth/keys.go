package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

const (
	algorithmAuto = "auto"
	// minRSABits is the size that RFC 7518 requires.
	minRSABits = 2048
)

type algorithm = jose.SignatureAlgorithm

func allAlgorithms() []algorithm {
	return []algorithm{
		jose.HS256, jose.HS384, jose.HS512, jose.RS256, jose.RS384, jose.RS512,
		jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.EdDSA,
	}
}

// algorithms returns the algorithms that JWT_ALGORITHM accepts.
func (c Config) algorithms() []algorithm {
	all := allAlgorithms()
	switch chosen := algorithm(c.Algorithm); {
	case chosen == algorithmAuto:
		return all
	case chosen == jose.RS256:
		return []algorithm{jose.RS256, jose.RS384, jose.RS512}
	case slices.Contains(all, chosen):
		return []algorithm{chosen}
	}
	return nil
}

// usableAlgorithms returns the accepted algorithms for which a key is configured.
func (c Config) usableAlgorithms(static []publicKey) []algorithm {
	return slices.DeleteFunc(c.algorithms(), func(alg algorithm) bool {
		if isHMAC(alg) {
			return c.Secret == ""
		}
		return !c.usesJWKS() && len(matching(static, alg, "")) == 0
	})
}

func isHMAC(alg algorithm) bool { return alg == jose.HS256 || alg == jose.HS384 || alg == jose.HS512 }

// hmacKey returns the secret, padded with zeros to the size that go-jose requires for every hash.
// HMAC pads a short key in the same way (RFC 2104), so the signatures do not change.
func (c Config) hmacKey() []byte {
	key := make([]byte, max(len(c.Secret), sha256.BlockSize))
	copy(key, c.Secret.Reveal())
	return key
}

// publicKey is a key that verifies signatures.
type publicKey struct {
	id         string // empty for a key from JWT_PUBLIC_KEY
	key        crypto.PublicKey
	algorithms []algorithm
}

func newPublicKey(id string, key crypto.PublicKey) (publicKey, error) {
	p := publicKey{id: id, key: key}
	switch k := key.(type) {
	case *rsa.PublicKey:
		if k.N.BitLen() >= minRSABits {
			p.algorithms = []algorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}
		}
	case *ecdsa.PublicKey:
		p.algorithms = map[elliptic.Curve][]algorithm{elliptic.P256(): {jose.ES256}, elliptic.P384(): {jose.ES384}}[k.Curve]
	case ed25519.PublicKey:
		p.algorithms = []algorithm{jose.EdDSA}
	}
	if p.algorithms == nil {
		return p, fmt.Errorf("an RSA key of at least %d bits, an ECDSA key on P-256 or P-384, or an Ed25519 key is required", minRSABits)
	}
	return p, nil
}

// matching returns the keys for an algorithm that have the given id. An empty id matches all keys.
func matching(keys []publicKey, alg algorithm, id string) []any {
	var found []any
	for _, k := range keys {
		if slices.Contains(k.algorithms, alg) && (id == "" || id == k.id) {
			found = append(found, k.key)
		}
	}
	return found
}

// parsePEM reads public keys and certificates. Line breaks may be written as \n, because many
// environment files cannot hold real ones.
func parsePEM(text string) ([]publicKey, error) {
	var lines []string
	for line := range strings.Lines(strings.NewReplacer(`\r`, "", `\n`, "\n", "\ufeff", "").Replace(text)) {
		lines = append(lines, strings.TrimSpace(line))
	}
	text = strings.TrimSpace(strings.Join(lines, "\n"))
	var keys []publicKey
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		key, err := parseBlock(block)
		if err != nil {
			return nil, err
		}
		p, err := newPublicKey("", key)
		if err != nil {
			return nil, err
		}
		keys = append(keys, p)
	}
	// pem.Decode skips a damaged block in silence.
	if text != "" && len(keys) != max(strings.Count(text, "-----BEGIN"), 1) {
		return nil, errors.New("complete PEM blocks are required, from -----BEGIN PUBLIC KEY----- to the end line, not a path")
	}
	return keys, nil
}

func parseBlock(block *pem.Block) (crypto.PublicKey, error) {
	switch block.Type {
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		return cert.PublicKey, nil
	}
	return nil, fmt.Errorf("found a %s, but a PUBLIC KEY, RSA PUBLIC KEY or CERTIFICATE is required", block.Type)
}

// maxLoggedKeys limits the skipped keys that are logged for one version of the JWKS.
const maxLoggedKeys = 20

// keySet is one version of the endpoint's keys. It is never modified.
type keySet struct {
	digest  [sha256.Size]byte // of the response
	keys    []publicKey
	skipped []error // one for each of the first maxLoggedKeys unusable keys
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
	for i, text := range doc.Keys {
		var members map[string]any
		_ = json.Unmarshal(text, &members) // anything but an object is then a key without a type
		if key, err := parseJWK(members); err == nil {
			set.keys = append(set.keys, key)
		} else if len(set.skipped) < maxLoggedKeys {
			id, _ := members["kid"].(string)
			set.skipped = append(set.skipped, fmt.Errorf("key %d with the id %.100q: %w", i+1, id, err))
		}
	}
	return set, nil
}

// parseJWK reads one key. It drops x5c, x5t, x5t#S256 and x5u, because no certificate is needed to
// verify a token, and go-jose rejects the whole key if a provider encodes one of them wrongly.
func parseJWK(members map[string]any) (publicKey, error) {
	maps.DeleteFunc(members, func(name string, _ any) bool { return strings.HasPrefix(name, "x5") })
	text, err := json.Marshal(members)
	if err != nil {
		return publicKey{}, err
	}
	var jwk jose.JSONWebKey
	if err := jwk.UnmarshalJSON(text); err != nil {
		return publicKey{}, err
	}
	if jwk.Use == "enc" {
		return publicKey{}, errors.New("it is for encryption, not for signatures")
	}
	return newPublicKey(jwk.KeyID, jwk.Key)
}
