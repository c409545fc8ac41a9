package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestArguments(t *testing.T) {
	for name, tc := range map[string]struct {
		args           []string
		code           int
		stdout, stderr string
	}{
		"version":            {[]string{"version"}, exitOK, "devel\n", ""},
		"help":               {[]string{"--help"}, exitOK, usage, ""},
		"unknown":            {[]string{"brokr"}, exitUsage, "", `queen: unknown arguments ["brokr"]` + "\n\n" + usage},
		"broker version":     {[]string{"broker", "version"}, exitOK, "devel\n", ""},
		"maintainer version": {[]string{"maintainer", "version"}, exitOK, "devel\n", ""},
		"sweeper version":    {[]string{"sweeper", "version"}, exitOK, "devel\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			require.Equal(t, tc.code, run(tc.args, &stdout, &stderr))
			require.Equal(t, tc.stdout, stdout.String())
			require.Equal(t, tc.stderr, stderr.String())
		})
	}
}

func TestBrokerAndSweeperAreMeshPeers(t *testing.T) {
	t.Parallel()
	all := services(nil, nil, nil)
	require.Subset(t, all[0].Env, []string{"QUEEN_MESH_PEERS=127.0.0.1:6634", "QUEEN_MESH_PORT=6633"})
	require.Empty(t, all[1].Env)
	require.Subset(t, all[2].Env, []string{"QUEEN_MESH_PEERS=127.0.0.1:6633", "QUEEN_MESH_PORT=6634"})

	own := []string{"QUEEN_MESH_PEERS=elsewhere"}
	require.Equal(t, own, services(own, nil, nil)[0].Env, "settings win")
}
