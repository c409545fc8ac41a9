package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryCommandHasHelpAndVersion(t *testing.T) {
	t.Setenv("PG_PORT", "none") // makes any command fail that reads its configuration
	t.Setenv("QUEEN_URL", "none")
	for command, usageOf := range map[string]string{
		"": "queen", "version": "queen", "dev": "queen dev", "broker": "broker", "broker migrate": "broker", "broker version": "broker",
		"broker split": "broker split", "broker check": "broker check", "broker check --json nowhere": "broker check",
		"maintainer": "maintainer", "maintainer run-once": "maintainer", "maintainer run-once --dry-run": "maintainer",
		"sweeper": "sweeper", "sweeper run-once": "sweeper", "sweeper version": "sweeper",
	} {
		for flag, want := range map[string]string{"--help": "usage: " + usageOf + " [", "-h": "usage: " + usageOf + " [", "--version": "devel\n"} {
			args := append(strings.Fields(command), flag)
			var stdout, stderr bytes.Buffer
			require.Equal(t, exitOK, run(args, &stdout, &stderr), args)
			require.True(t, strings.HasPrefix(stdout.String(), want), "%q printed %q", args, stdout.String())
			require.Empty(t, stderr.String(), args)
		}
	}
}
