package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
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
