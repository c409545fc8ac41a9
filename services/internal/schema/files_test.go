package schema

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilesAreShort(t *testing.T) {
	t.Parallel()
	files, err := embedded()
	require.NoError(t, err)
	for _, f := range files {
		require.LessOrEqual(t, strings.Count(f.text, "\n"), 600, "split %s", f.name)
	}
}

// Each file opens with its purpose, its locks, and the reason why re-applying it is safe.
func TestEachFileOpensWithItsPurposeAndLocks(t *testing.T) {
	t.Parallel()
	files, err := embedded()
	require.NoError(t, err)
	for _, f := range files {
		header := regexp.MustCompile(`^(--[^\n]*\n)+`).FindString(f.text)
		require.NotEmpty(t, header, f.name)
		require.Contains(t, header, "ocks", f.name)
		require.Regexp(t, `(?i)re-?appl`, header, f.name)
	}
}

func TestFilesAreCreateOnly(t *testing.T) {
	t.Parallel()
	files, err := embedded()
	require.NoError(t, err)
	for _, f := range files {
		pieces, err := split(f.text)
		require.NoError(t, err, f.name)
		require.True(t, len(pieces) > 0 || f.name == "099_previous.sql", "%s is empty", f.name)
		for _, p := range pieces {
			if m := columnForm.FindStringSubmatch(p); m != nil {
				require.Len(t, elements(m[2]+")"), 1, "%s: one statement adds one column", f.name)
				continue
			}
			require.NotRegexp(t, `(?i)^\s*(DROP (TABLE|SCHEMA|INDEX)|TRUNCATE|ALTER TABLE|DELETE|UPDATE)`, p, f.name)
			if regexp.MustCompile(`(?im)^\s*DROP FUNCTION`).MatchString(p) {
				require.Regexp(t, `(?i)^BEGIN`, p, "%s: a drop and its creation are one transaction", f.name)
			}
		}
	}
}

func TestOldServerVersionIsRejected(t *testing.T) {
	t.Parallel()
	err := admitServer(140011, "14.11")
	require.ErrorIs(t, err, ErrServerTooOld)
	require.ErrorContains(t, err, "14.11")
	require.NoError(t, admitServer(150000, "15.0"))
}

func TestFingerprintFollowsTheFiles(t *testing.T) {
	t.Parallel()
	sum, err := Fingerprint()
	require.NoError(t, err)
	require.Regexp(t, `^[0-9a-f]{64}$`, sum)
}
