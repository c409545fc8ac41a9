package config

import (
	"encoding/hex"

	env "github.com/queenmq/queen/pkg/config"
)

// Encryption holds the key for payloads.
type Encryption struct {
	// Key only leads to a warning: queues that ask for encryption are stored as plain text.
	Key env.Secret `envconfig:"QUEEN_ENCRYPTION_KEY"`
}

// Validate checks the form of the key.
func (e Encryption) Validate() error {
	if key := e.Key.Reveal(); key != "" && !isKey(key) {
		return &env.ValueError{Name: "QUEEN_ENCRYPTION_KEY", Value: e.Key.String(), Allowed: "64 hexadecimal digits or nothing"}
	}
	return nil
}

// isKey reports whether text encodes a 256-bit key.
func isKey(text string) bool {
	key, err := hex.DecodeString(text)
	return err == nil && len(key) == keyBytes
}

const keyBytes = 32
