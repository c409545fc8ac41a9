package webhooks

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/wire"
)

// A secret is secretPrefix and the base64 of a key, as Standard Webhooks defines it.
const (
	secretPrefix         = "whsec_"
	minSecretBytes       = 24
	maxSecretBytes       = 64
	generatedSecretBytes = 32
)

func formatSecret(key []byte) string { return secretPrefix + base64.StdEncoding.EncodeToString(key) }

func parseSecret(secret string) (key []byte, err error) {
	return base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, secretPrefix))
}

func generateSecret() string {
	key := make([]byte, generatedSecretBytes)
	_, _ = rand.Read(key) // it never returns an error
	return formatSecret(key)
}

// readSecret returns the secret with the padding that the official libraries need, or "" if none is given.
func readSecret(f *wire.Fields) string {
	if !f.Given("secret") {
		return ""
	}
	encoded, prefixed := strings.CutPrefix(strings.TrimSpace(f.Text("secret")), secretPrefix)
	key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
	if !prefixed || err != nil || len(key) < minSecretBytes || len(key) > maxSecretBytes {
		f.Reject("secret", "must be %s and the base64 of %d to %d random bytes; without it, a new webhook gets a generated one",
			secretPrefix, minSecretBytes, maxSecretBytes)
	}
	return formatSecret(key)
}

// merge returns what to store in place of a webhook, which is nil if there is none. secret is empty
// unless the request sets it.
func (r *PutRequest) merge(stored *Webhook, keys *envelope.Keyring) (write Write, secret string, err error) {
	var old secrets
	if secret = r.secret; stored != nil {
		write.Replaces = &stored.Revision
		// A request that keeps nothing can replace secrets whose key is lost.
		if old, err = openSecrets(keys, stored.Secrets, stored.KeyID); err != nil && r.keepsSecrets() {
			return write, "", fmt.Errorf("%w; give the secret and every header value to replace them", err)
		}
	} else if secret == "" {
		secret = generateSecret()
	}
	next := old
	if secret != "" && secret != old.Secret {
		next.Secret, next.OldSecret, write.SecretChanged = secret, old.Secret, true
	}
	if next.Headers, err = r.mergeHeaders(old.Headers); err != nil {
		return write, "", err
	}
	write.HasOldSecret, write.KeyID = next.OldSecret != "", keys.Current().ID()
	if stored != nil && stored.KeyID == write.KeyID && !write.SecretChanged && maps.Equal(next.Headers, old.Headers) {
		write.Secrets = stored.Secrets // another envelope would differ, and count as a change
	} else if write.Secrets, err = sealSecrets(keys.Current(), next); err != nil {
		return write, "", err
	}
	write.Settings, err = json.Marshal(r.settings)
	return write, secret, err
}

func (r *PutRequest) keepsSecrets() bool {
	return r.secret == "" || slices.ContainsFunc(r.settings.HeaderNames, func(name string) bool { return r.headers[name] == nil })
}

// mergeHeaders returns the fixed headers of the request, with the stored values that it keeps.
func (r *PutRequest) mergeHeaders(stored map[string]string) (map[string]string, error) {
	kept := map[string]string{}
	for name, value := range stored {
		kept[strings.ToLower(name)] = value
	}
	merged, size := map[string]string{}, 0
	for _, name := range r.settings.HeaderNames {
		value, found := kept[strings.ToLower(name)]
		if given := r.headers[name]; given != nil {
			value = strings.Trim(*given, " \t")
		} else if !found {
			return nil, wire.Invalid("headers: %.80q has no stored value to keep; give an object of names and values", name)
		}
		merged[name], size = value, size+len(name)+len(value)
	}
	if size > maxFixedHeaderBytes {
		return nil, wire.Invalid("headers: at most %d bytes of names and values are allowed", maxFixedHeaderBytes)
	}
	return merged, nil
}

// sealSecrets is the reverse of openSecrets. key may be nil.
func sealSecrets(key *envelope.Key, s secrets) ([]byte, error) {
	plain, err := json.Marshal(s)
	if err != nil || key == nil {
		return plain, err
	}
	return key.Seal(nil, plain), nil
}
