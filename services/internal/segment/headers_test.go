package segment

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHeadersStayWithTheirFramesInEveryRange(t *testing.T) {
	t.Parallel()
	frames := make([]Frame, 6)
	size := blockOverhead
	for i := range frames {
		frames[i] = Frame{TransactionID: fmt.Sprint(i), Payload: []byte(`1`)}
		if i%3 != 1 {
			frames[i].Headers = fmt.Appendf(nil, `{"n":"%d"}`, i)
		}
		size += frames[i].Size()
	}
	packer, err := NewPacker(DefaultLevel)
	require.NoError(t, err)
	reader, err := NewReader(0)
	require.NoError(t, err)
	packed, err := packer.Build(Destination{}, frames)
	require.NoError(t, err)

	declared, _, err := DecodedSize(packed.Blob)
	require.NoError(t, err)
	require.EqualValues(t, size, declared, "the byte bounds of pops rely on the declared size")
	n := len(frames)
	require.ErrorIs(t, reader.Unpack(packed.Blob, n, 1, nil), ErrCorrupt, "the block is not a message")

	same := func(i int, f Frame) error {
		require.Equal(t, frames[i], f)
		return nil
	}
	for start := range frames {
		require.NoError(t, reader.Unpack(packed.Blob, start, n-start, same))
		one, err := reader.Frame(packed.Blob, start)
		require.NoError(t, err)
		require.Equal(t, frames[start], one)
		decoded, err := reader.Decode(packed.Blob, start, size)
		require.NoError(t, err)
		require.False(t, decoded.Holds(start, n-start+1))
		require.NoError(t, decoded.Unpack(start, n-start, same))
	}
	decoded, err := reader.Decode(packed.Blob, 0, frames[0].Size()-1)
	require.NoError(t, err)
	require.False(t, decoded.Holds(0, 1), "headers count towards the limit")
}

func TestDamagedHeadersAreReported(t *testing.T) {
	t.Parallel()
	for _, damaged := range []string{"\x00\x00", "\x00\x00\x00\x00\x09\x00\x00\x00{}"} {
		entries := headerEntries(damaged)
		_, err := entries.of(0)
		require.ErrorIs(t, err, ErrCorrupt)
	}
}
