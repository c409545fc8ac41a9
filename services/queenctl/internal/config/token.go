package config

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/zalando/go-keyring"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/input"
)

// The forms of a token-ref.
const (
	refEnv      = "env"
	refFile     = "file://"
	refLiteral  = "literal:"
	refKeychain = "keychain://"
)

const keychainService = "queenctl"

// Literal returns the token-ref that holds the token itself, or "" for no token.
func Literal(token string) string {
	if token == "" {
		return ""
	}
	return refLiteral + token
}

// CheckTokenRef returns an error unless ref is empty or of a known form. The error does not quote
// ref, which may be a token.
func CheckTokenRef(ref string) error {
	for _, prefix := range []string{refFile, refLiteral, refKeychain} {
		if strings.HasPrefix(ref, prefix) && ref != prefix {
			return nil
		}
	}
	if ref == "" || ref == refEnv {
		return nil
	}
	return errors.New("token-ref must be env, file:///path, literal:TOKEN or keychain://ID")
}

// tokenSource returns the function that yields the token of ref. A file is read for every request,
// so that a long command picks up a renewed token.
func tokenSource(ref string) (func(context.Context) (string, error), error) {
	if err := CheckTokenRef(ref); err != nil {
		return nil, err
	}
	if path, ok := strings.CutPrefix(ref, refFile); ok {
		if _, err := readTokenFile(path); err != nil {
			return nil, fmt.Errorf("%w: %w", client.ErrToken, err)
		}
		return func(context.Context) (string, error) { return readTokenFile(path) }, nil
	}
	if id, ok := strings.CutPrefix(ref, refKeychain); ok {
		token, err := keyring.Get(keychainService, id)
		if err != nil {
			return nil, fmt.Errorf("%w: read %q from the keychain: %w", client.ErrToken, id, err)
		}
		return client.StaticToken(token), nil
	}
	if ref == refEnv {
		return client.StaticToken(os.Getenv("QUEEN_TOKEN")), nil
	}
	return client.StaticToken(strings.TrimPrefix(ref, refLiteral)), nil
}

func readTokenFile(path string) (string, error) {
	text, err := input.ReadFile(path, os.Stdin)
	token := CleanToken(string(text))
	if err == nil && token == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	return token, err
}

// CleanToken removes what editors and copying add to a token: a byte order mark, white space, and
// the word Bearer.
func CleanToken(text string) string {
	return strings.TrimPrefix(strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")), "Bearer ")
}

// StoreInKeychain stores a token in the keychain of the operating system, and returns its token-ref.
func StoreInKeychain(id, token string) (string, error) {
	if err := keyring.Set(keychainService, id, token); err != nil {
		return "", fmt.Errorf("store the token in the keychain: %w", err)
	}
	return refKeychain + id, nil
}

// ForgetToken removes the token of ref from the keychain, unless a context still refers to it. It
// leaves a token's file alone, because queenctl did not write it.
func (f *File) ForgetToken(ref string) error {
	id, inKeychain := strings.CutPrefix(ref, refKeychain)
	if !inKeychain {
		return nil
	}
	for _, c := range f.Contexts {
		if c.TokenRef == ref {
			return nil
		}
	}
	if err := keyring.Delete(keychainService, id); err != nil && !errors.Is(err, keyring.ErrNotFound) {
		return fmt.Errorf("remove %q from the keychain: %w", id, err)
	}
	return nil
}
