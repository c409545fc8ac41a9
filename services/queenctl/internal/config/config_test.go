package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zalando/go-keyring"

	"github.com/queenmq/queen/pkg/client"
)

func TestNoConfigurationMeansLocalhost(t *testing.T) {
	t.Setenv("HOME", "")
	t.Setenv("USERPROFILE", "")
	t.Setenv("QUEEN_SERVER", "")
	file, err := Load("")
	require.NoError(t, err)
	require.Equal(t, []string{"http://localhost:6632"}, file.FindOrNew("").With(FromEnvironment()).URLs())
	require.ErrorContains(t, file.Save(), "--config")
}

func TestKeychainKeepsATokenWhileAContextRefersToIt(t *testing.T) {
	keyring.MockInit()
	ref, err := StoreInKeychain("prod", "secret")
	require.NoError(t, err)
	require.Equal(t, "keychain://prod", ref)

	file := &File{Contexts: []Context{{Name: "other", TokenRef: ref}}}
	require.NoError(t, file.ForgetToken(ref))
	source, err := tokenSource(ref)
	require.NoError(t, err)
	token, err := source(t.Context())
	require.NoError(t, err)
	require.Equal(t, "secret", token)

	file.Delete("other")
	require.NoError(t, file.ForgetToken(ref))
	_, err = tokenSource(ref)
	require.ErrorIs(t, err, client.ErrToken)
	require.NoError(t, file.ForgetToken(ref))
}

func TestATokenFileIsReadAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o600))
	source, err := tokenSource("file://" + path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, []byte("\ufeffBearer new\r\n"), 0o600))
	token, err := source(t.Context())
	require.NoError(t, err)
	require.Equal(t, "new", token)

	require.NoError(t, os.WriteFile(path, []byte("\xff\xfea\x00\x3d\xd8"), 0o600))
	_, err = source(t.Context())
	require.ErrorContains(t, err, "line 1: the text is not valid UTF-16LE")
}

func TestSaveKeepsASymbolicLink(t *testing.T) {
	dir := t.TempDir()
	target, link := filepath.Join(dir, "target"), filepath.Join(dir, "link")
	require.NoError(t, os.WriteFile(target, nil, 0o600))
	require.NoError(t, os.Symlink(target, link))
	file, err := Load(link)
	require.NoError(t, err)
	file.Put(Context{Name: "a"})
	require.NoError(t, file.Save())

	saved, err := Load(target)
	require.NoError(t, err)
	require.Equal(t, "a", saved.CurrentContext)
}

func TestAContextCoversOnlyItsOwnServers(t *testing.T) {
	stored := Context{Server: "https://a.example.com,b.example.com:6632"}
	for server, want := range map[string]bool{
		"HTTPS://A.example.com:443/":                       true,
		"http://b.example.com:6632, https://a.example.com": true,
		"http://a.example.com":                             false,
		"https://a.example.com:8443":                       false,
		"https://a.example.com.example.org":                false,
		"https://a.example.com,https://c.example.com":      false,
		"": false,
	} {
		require.Equal(t, want, stored.Covers(Context{Server: server}), server)
	}
	require.True(t, Context{}.Covers(Context{Server: "localhost:6632"}))
	require.False(t, Context{}.Covers(stored))
}
