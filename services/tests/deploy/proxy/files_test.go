package proxy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const folder = "../../../../deploy/proxy"

// check has HAProxy read files without starting. A warning counts as an error.
func check(t *testing.T, setting string, files ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), harness.HAProxyPath(t), append([]string{"-c", "-dW", "--"}, files...)...)
	cmd.Dir, cmd.Env = folder, []string{setting}
	output, err := cmd.CombinedOutput()
	return string(output), err
}

func TestTheFilesForCellsAreValid(t *testing.T) {
	t.Parallel()
	for _, tenancy := range []string{"claim", "name", "header"} {
		output, err := check(t, "QUEEN_PROXY_TENANCY="+tenancy, "cells.cfg", "cells-brokers.cfg")
		require.NoError(t, err, output)
	}
	output, err := check(t, "QUEEN_PROXY_TENANCY=token", "cells.cfg", "cells-brokers.cfg")
	require.Error(t, err)
	require.Contains(t, output, "must be claim, name or header")
}

func TestTheFileForComposeIsValid(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join(folder, "haproxy.cfg"))
	require.NoError(t, err)
	// The result must not depend on this machine's name servers. With "init-addr none", nothing is looked up.
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(text), "parse-resolv-conf", "nameserver unused "+freeport.Address(freeport.For(t)), 1)), 0o600))
	output, err := check(t, "", path)
	require.NoError(t, err, output)
}
