// Package encryption reads the encryption keys of a service from the environment, and compares
// them with the keys that the stored data needs. The cipher is in package envelope.
package encryption

import (
	"errors"
	"fmt"
	"strings"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/envelope"
)

const (
	keyVariable     = "QUEEN_ENCRYPTION_KEY"
	oldKeysVariable = "QUEEN_ENCRYPTION_OLD_KEYS"
)

// Config holds the keys for payloads. services/internal/config reads the tags.
type Config struct {
	// Key encrypts and decrypts.
	Key config.Secret `envconfig:"QUEEN_ENCRYPTION_KEY"`
	// OldKeys is a comma-separated list of keys that only decrypt.
	OldKeys config.Secret `envconfig:"QUEEN_ENCRYPTION_OLD_KEYS"`
}

// Validate checks the form of the keys.
func (c Config) Validate() error {
	_, err := c.Keyring()
	return err
}

// Keyring parses the keys. The error names the variable and never shows a key.
func (c Config) Keyring() (*envelope.Keyring, error) {
	var (
		current  *envelope.Key
		old      []*envelope.Key
		problems []error
		err      error
	)
	if text := c.Key.Reveal(); text != "" {
		if current, err = envelope.ParseKey(text); err != nil {
			allowed := "64 hexadecimal digits or nothing"
			if strings.TrimSpace(text) != text { // the masked value does not show it
				allowed = "64 hexadecimal digits without a blank or a line break"
			}
			problems = append(problems, keyError(err, keyVariable, c.Key, allowed))
		}
	}
	for i, text := range strings.Split(c.OldKeys.Reveal(), ",") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		key, err := envelope.ParseKey(text)
		if err != nil {
			problems = append(problems, keyError(err, oldKeysVariable, c.OldKeys,
				fmt.Sprintf("entry %d is not a key; a comma-separated list of keys with 64 hexadecimal digits each", i+1)))
		}
		old = append(old, key)
	}
	return envelope.NewKeyring(current, old...), errors.Join(problems...)
}

func keyError(err error, name string, value config.Secret, allowed string) error {
	if !errors.Is(err, envelope.ErrKeyFormat) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return &config.ValueError{Name: name, Value: value.String(), Allowed: allowed}
}
