package credential

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSecretsHave24To64Bytes(t *testing.T) {
	t.Parallel()
	for size, valid := range map[int]bool{23: false, 24: true, 64: true, 65: false} {
		key := base64.StdEncoding.EncodeToString(make([]byte, size))
		require.Equal(t, valid, CheckSecret("whsec_"+key) == nil, size)
		require.Error(t, CheckSecret(key))
	}
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"a b", "a b\n", "\ufeffa b\r\n\r\n", "\xff\xfea\x00 \x00b\x00\r\x00\n\x00"} {
		value, err := FromFile("-", strings.NewReader(text))
		require.NoError(t, err)
		require.Equal(t, "a b", value)
	}
	_, err := FromFile("-", strings.NewReader("\n"))
	require.ErrorContains(t, err, "empty")
}
