package envelope

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
)

const (
	keyBytes = 32
	// IDSize is the length of a key id, in hexadecimal digits.
	IDSize = 16
)

// ErrKeyFormat reports a key that is not 64 hexadecimal digits.
var ErrKeyFormat = errors.New("a key must have 64 hexadecimal digits")

// Key is one encryption key. It is safe for concurrent use.
type Key struct {
	id   string
	aead cipher.AEAD
	// digestKey is derived from the key, so that the cipher and Digest share no secret.
	digestKey []byte
	// A nonce is the 96-bit sum of a random start and a counter. Random nonces would be safe for
	// only 2^32 messages per key. These repeat only if the ranges of two processes overlap.
	startHigh uint32
	startLow  uint64
	sealed    atomic.Uint64
}

// ParseKey reads a key of 64 hexadecimal digits. The error never contains the text.
func ParseKey(text string) (*Key, error) {
	secret, err := hex.DecodeString(text)
	if err != nil || len(secret) != keyBytes {
		return nil, ErrKeyFormat
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, fmt.Errorf("create the cipher: %w", err)
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, fmt.Errorf("create the cipher: %w", err)
	}
	var start [nonceSize]byte
	_, _ = rand.Read(start[:]) // never fails
	sum := sha256.Sum256(secret)
	return &Key{
		id: hex.EncodeToString(sum[:IDSize/2]), aead: aead, digestKey: keyedHash(secret, "digest"),
		startHigh: binary.BigEndian.Uint32(start[:]), startLow: binary.BigEndian.Uint64(start[4:]),
	}, nil
}

// ID returns the first IDSize digits of the key's SHA-256, or "" for a nil key.
func (k *Key) ID() string {
	if k == nil {
		return ""
	}
	return k.id
}

// Digest returns the HMAC-SHA-256 of a text. Without the key, it cannot confirm a guess of the text.
func (k *Key) Digest(text string) []byte { return keyedHash(k.digestKey, text) }

func keyedHash(secret []byte, text string) []byte {
	h := hmac.New(sha256.New, secret)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// String returns the id, so that printing a key does not reveal it.
func (k *Key) String() string { return k.ID() }

// Keyring holds the keys of a process. A nil Keyring has none.
type Keyring struct {
	current *Key
	all     []*Key
}

// NewKeyring returns a keyring that encrypts with current and also decrypts with the old keys. If
// current is nil, it only decrypts.
func NewKeyring(current *Key, old ...*Key) *Keyring {
	r := &Keyring{current: current}
	for _, k := range append([]*Key{current}, old...) {
		if k != nil && !r.Has(k.id) {
			r.all = append(r.all, k)
		}
	}
	return r
}

// Current returns the key that encrypts, or nil.
func (r *Keyring) Current() *Key {
	if r == nil {
		return nil
	}
	return r.current
}

// IDs returns the ids of all keys.
func (r *Keyring) IDs() (ids []string) {
	if r != nil {
		for _, k := range r.all {
			ids = append(ids, k.id)
		}
	}
	return ids
}

// Has reports whether the keyring holds the key with an id.
func (r *Keyring) Has(id string) bool { return slices.Contains(r.IDs(), id) }

func (r *Keyring) find(id []byte) *Key {
	if r != nil {
		for _, k := range r.all {
			if k.id == string(id) {
				return k
			}
		}
	}
	return nil
}
