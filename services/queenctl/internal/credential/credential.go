// Package credential reads and checks the secrets and header values of webhooks. Its errors never
// quote a value.
package credential

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/queenmq/queen/services/queenctl/internal/input"
)

// SecretPrefix begins every secret.
const SecretPrefix = "whsec_"

// The sizes of a secret's key that Standard Webhooks allows.
const (
	minKeyBytes = 24
	maxKeyBytes = 64
)

var (
	variableName = regexp.MustCompile(`^[A-Za-z_][\w.-]*$`)
	headerName   = regexp.MustCompile("^[\\w!#$%&'*+.^`|~-]+$")
)

// FromEnv returns the value of a variable without the white space around it.
func FromEnv(name string) (string, error) {
	if !variableName.MatchString(name) || strings.HasPrefix(name, SecretPrefix) {
		return "", errors.New("give the name of an environment variable, without $")
	}
	value := strings.TrimSpace(os.Getenv(name))
	if value == "" {
		return "", fmt.Errorf("the environment variable %s is not set or empty", name)
	}
	return value, nil
}

// FromFile returns the text of a file, or of stdin for "-", without the white space around it.
func FromFile(name string, stdin io.Reader) (string, error) {
	text, err := input.ReadFile(name, stdin)
	if err != nil && strings.Contains(name, SecretPrefix) {
		return "", errors.New("the file cannot be read, and its name looks like a secret")
	} else if err != nil {
		return "", err
	}
	value := strings.TrimSpace(string(text))
	if value == "" {
		return "", fmt.Errorf("the file %q is empty", name)
	}
	return value, nil
}

// CheckSecret returns an error unless the secret has the format of Standard Webhooks.
func CheckSecret(secret string) error {
	encoded, ok := strings.CutPrefix(secret, SecretPrefix)
	key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
	if !ok || err != nil || len(key) < minKeyBytes || len(key) > maxKeyBytes {
		return fmt.Errorf("it must be %s and the base64 of %d to %d bytes", SecretPrefix, minKeyBytes, maxKeyBytes)
	}
	return nil
}

// IsHeaderName reports whether HTTP allows the name. Do not print another, because a missing
// separator makes a value part of it.
func IsHeaderName(name string) bool { return headerName.MatchString(name) }

// SameHeader returns a function that matches the name of a header in any letter case.
func SameHeader(name string) func(string) bool {
	return func(other string) bool { return strings.EqualFold(name, other) }
}
