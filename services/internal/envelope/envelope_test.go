package envelope

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testKey returns the key whose 32 bytes all have one value.
func testKey(t testing.TB, value byte) *Key {
	t.Helper()
	k, err := ParseKey(strings.Repeat(fmt.Sprintf("%02X", value), keyBytes))
	require.NoError(t, err)
	return k
}

// decoded is an envelope as another implementation reads it.
type decoded struct {
	Encrypted []byte `json:"encrypted"`
	Kid       string `json:"kid"`
	IV        []byte `json:"iv"`
	AuthTag   []byte `json:"authTag"`
}

func decode(t *testing.T, sealed []byte) (d decoded) {
	t.Helper()
	require.NoError(t, json.Unmarshal(sealed, &d))
	return d
}

func TestTheStandardCipherOpensAnEnvelope(t *testing.T) {
	t.Parallel()
	k := testKey(t, 0)
	block, err := aes.NewCipher(make([]byte, keyBytes))
	require.NoError(t, err)
	gcm, err := cipher.NewGCM(block)
	require.NoError(t, err)
	for _, n := range []int{0, 1, 2, 3, chunkSize - 1, chunkSize, chunkSize + 1, 100_000} {
		payload := bytes.Repeat([]byte("abcdefg"), n)[:n]
		sealed := k.Seal([]byte("before"), payload)[len("before"):]
		require.Len(t, sealed, Size(n))
		d := decode(t, sealed)
		require.Equal(t, "66687aadf862bd77", d.Kid)
		require.Len(t, d.IV, 16)
		require.Len(t, d.AuthTag, 16)
		opened, err := gcm.Open([]byte{}, d.IV[:12], append(d.Encrypted, d.AuthTag...), nil)
		require.NoError(t, err)
		require.Equal(t, payload, opened)

		reordered, err := json.Marshal(d)
		require.NoError(t, err)
		for _, form := range [][]byte{sealed, reordered} {
			opened, err = NewKeyring(nil, k).Open([]byte("before"), form)
			require.NoError(t, err)
			require.Equal(t, "before"+string(payload), string(opened))
		}
	}
}

func TestNoncesCountFromARandomStart(t *testing.T) {
	t.Parallel()
	k := testKey(t, 1)
	require.NotEqual(t, decode(t, k.Seal(nil, nil)).IV, decode(t, testKey(t, 1).Seal(nil, nil)).IV)
	k.startHigh, k.startLow = 7, math.MaxUint64-2
	require.Equal(t, "00000007ffffffffffffffff", fmt.Sprintf("%x", decode(t, k.Seal(nil, nil)).IV[:12]))
	require.Equal(t, "000000080000000000000000", fmt.Sprintf("%x", decode(t, k.Seal(nil, nil)).IV[:12]))
}

func TestOpenNamesAMissingKey(t *testing.T) {
	t.Parallel()
	k := testKey(t, 1)
	for _, ring := range []*Keyring{nil, NewKeyring(testKey(t, 2))} {
		_, err := ring.Open(nil, k.Seal(nil, []byte("1")))
		require.ErrorIs(t, err, ErrUnknownKey)
		require.ErrorContains(t, err, k.ID())
	}
}

func TestSealAndOpenDoNotAllocate(t *testing.T) { //nolint:paralleltest // AllocsPerRun counts the whole process
	k := testKey(t, 1)
	ring, payload := NewKeyring(k), make([]byte, 1000)
	sealed, opened := make([]byte, 0, Size(len(payload))), make([]byte, 0, Size(len(payload)))
	var err error
	require.Zero(t, testing.AllocsPerRun(100, func() { _, err = ring.Open(opened, k.Seal(sealed, payload)) }))
	require.NoError(t, err)
}

// FuzzOpen checks that no input panics, and that a changed envelope never yields another payload.
func FuzzOpen(f *testing.F) {
	k := testKey(f, 1)
	k.startHigh, k.startLow = 0, 0 // every fuzzing process must seal the same envelope
	ring, payload := NewKeyring(k), []byte(`{"secret":true}`)
	sealed := k.Seal(nil, payload)
	f.Add(sealed)
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 1
		f.Add(changed)
		f.Add(sealed[:i])
	}
	f.Add([]byte(`{"encrypted":"","iv":"","authTag":"","kid":"` + k.ID() + `"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		opened, err := ring.Open(nil, text)
		if err == nil {
			require.Equal(t, payload, opened)
		} else {
			require.Empty(t, opened)
			require.True(t, errors.Is(err, ErrInvalid) || errors.Is(err, ErrUnknownKey), err)
		}
		again, err := ring.Open(nil, k.Seal(nil, text))
		require.NoError(t, err)
		require.True(t, bytes.Equal(text, again))
	})
}

func BenchmarkSealAndOpen(b *testing.B) {
	k := testKey(b, 1)
	ring, payload := NewKeyring(k), make([]byte, 256)
	var sealed, opened []byte
	for b.Loop() {
		sealed = k.Seal(sealed[:0], payload)
		opened, _ = ring.Open(opened[:0], sealed)
	}
}
