package segment_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
)

func TestBuildEncryptsWithAKey(t *testing.T) {
	t.Parallel()
	key, err := envelope.ParseKey(strings.Repeat("ab", 32))
	require.NoError(t, err)
	packer, err := segment.NewPacker(segment.MaxLevel)
	require.NoError(t, err)
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	payload := bytes.Repeat([]byte("7"), 5000)

	packed, err := packer.Build(segment.Destination{Key: key}, []segment.Frame{{TransactionID: "a", Payload: payload}})
	require.NoError(t, err)
	require.Equal(t, key.ID(), string(packed.Blob[8:24]), "SQL reads the key id here")
	for _, blob := range [][]byte{packed.Blob, packed.Blob[24:]} { // as built, and as stored
		f, err := reader.Frame(blob, 0)
		require.NoError(t, err)
		require.True(t, f.Encrypted && f.Sealed)
		require.True(t, bytes.Contains(blob, f.Payload), "ciphertext is not compressed")
		_, err = packer.Build(segment.Destination{}, []segment.Frame{f})
		require.ErrorContains(t, err, "must be opened")

		require.ErrorIs(t, f.Open(nil, new([]byte)), envelope.ErrUnknownKey)
		require.NoError(t, f.Open(envelope.NewKeyring(key), new([]byte)))
		require.Equal(t, payload, f.Payload)
	}
}
