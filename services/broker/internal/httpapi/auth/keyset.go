package auth

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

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
