package split

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

const (
	alpha = "aaaaaaaa-0000-4000-8000-000000000000"
	beta  = "bbbbbbbb-0000-4000-8000-000000000000"
	url   = "postgres://queen:s3cret@/queen?host=/nonexistent"
)

func TestWrongArguments(t *testing.T) {
	t.Setenv("QUEEN_SPLIT_FROM", url)
	t.Setenv("QUEEN_SPLIT_TO", url)
	for args, want := range map[string]string{
		"--from=":                                   "--from or QUEEN_SPLIT_FROM is required",
		"--to=":                                     "--to or QUEEN_SPLIT_TO is required",
		"--tenant ,":                                "at least one tenant",
		"--tenant shop":                             "a UUID",
		"--tenant " + uuid.Nil.String():             "a UUID",
		"--tenant " + alpha + " " + beta:            "unexpected argument",
		"--tenant " + alpha + " --force":            "only with --abandon",
		"--tenants-file /nonexistent":               "no such file",
		"--timeout 0s":                              "a positive duration",
		"--max-lag 5":                               "a positive duration",
		"--abandon --to " + url + ",/nonexistent":   "one host",
		"--abandon --to " + url + "&sslmode=prefer": "--to: as sslmode only disable",
		"--abandon --from password=s3cret":          "--from: only a URL that begins with postgres:// or",
		url:                                         "unexpected argument",
		"password=s3cret":                           "unexpected argument",
		"--tenants-file --to=" + url:                "no such file",
	} {
		var stdout, stderr strings.Builder
		require.Equal(t, exitUsage, Command(strings.Fields(args), &stdout, &stderr), args)
		require.Contains(t, stderr.String(), want, args)
		require.NotContains(t, stderr.String(), "s3cret", args)
	}
}

func TestTenantsFromAFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tenants")
	require.NoError(t, os.WriteFile(path, []byte("\uFEFF# these move\r\n\r\n "+strings.ToUpper(beta)+" # shop\r\n"), 0o600))
	o, err := parseOptions([]string{"--from", url, "--to", url, "--tenants-file", path, "--tenant", alpha + "," + beta})
	require.NoError(t, err)
	require.Equal(t, []string{alpha, beta}, uuid.UUIDs(o.tenants).Strings())
	require.NoError(t, os.WriteFile(path, []byte(alpha+"\n\nshop"), 0o600))
	require.ErrorContains(t, o.readTenants(path), "line 3: a tenant's id is a UUID")
}
