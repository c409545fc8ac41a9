package encryption_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/encryption"
)

func TestKeyring(t *testing.T) {
	t.Parallel()
	a, b := config.Secret(strings.Repeat("ab", 32)), config.Secret(strings.Repeat("CD", 32))
	for name, c := range map[string]struct {
		key, old config.Secret
		keys     int
		problem  string
	}{
		"none":               {},
		"a key":              {key: b, keys: 1},
		"only old keys":      {old: a + " ,\n" + b + ",", keys: 2},
		"the key twice":      {key: a, old: a, keys: 1},
		"too short":          {key: a[2:], problem: "64 hexadecimal digits"},
		"too long":           {key: a + "ab", problem: "64 hexadecimal digits"},
		"not hexadecimal":    {key: a[1:] + "x", problem: "QUEEN_ENCRYPTION_KEY"},
		"a line break":       {key: a + "\n", problem: "64 hexadecimal digits without a blank or a line break"},
		"a blank":            {key: a + " ", problem: "without a blank"},
		"a bad second entry": {old: a + "," + b[1:], problem: "entry 2"},
	} {
		ring, err := encryption.Config{Key: c.key, OldKeys: c.old}.Keyring()
		if c.problem != "" {
			require.ErrorContains(t, err, c.problem, name)
			require.NotContains(t, err.Error(), "abab", name)
			continue
		}
		require.NoError(t, err, name)
		require.Len(t, ring.IDs(), c.keys, name)
		require.Equal(t, c.key != "", ring.Current() != nil, name)
	}
}
