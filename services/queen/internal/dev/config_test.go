package dev

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
)

// environment returns a getenv function for a space-separated list of variables.
func environment(list string) func(string) string {
	return func(name string) string {
		for _, variable := range strings.Fields(list) {
			if value, ok := strings.CutPrefix(variable, name+"="); ok {
				return value
			}
		}
		return ""
	}
}

func TestDataFolder(t *testing.T) {
	t.Parallel()
	here, err := os.Getwd()
	require.NoError(t, err)
	for _, tc := range []struct{ chosen, goos, env, want string }{
		{"", "linux", "HOME=/home/a", "/home/a/.local/share/queen"},
		{"", "linux", "HOME=/home/a XDG_DATA_HOME=/data", "/data/queen"},
		{"", "linux", "HOME=/home/a XDG_DATA_HOME=relative", "/home/a/.local/share/queen"},
		{"", "darwin", "HOME=/Users/a", "/Users/a/Library/Application Support/queen"},
		{"/srv/q/", "linux", "XDG_DATA_HOME=/data", "/srv/q"},
		{"~/q", "linux", "HOME=/home/a", "/home/a/q"},
		{"q", "linux", "", filepath.Join(here, "q")},
	} {
		got, err := dataFolder(tc.chosen, tc.goos, environment(tc.env))
		require.NoError(t, err)
		require.Equal(t, tc.want, got, tc)
	}
}

func TestInvalidSettingsAreNamed(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ args, env, want string }{
		{"", "", "HOME is not set"},
		{"--dir=", "HOME=/h", "must not be empty"},
		{"--port 0", "HOME=/h", `--port="0": a TCP port between 1 and 65535`},
		{"", "HOME=/h OPS_PORT=65536", `OPS_PORT="65536"`},
		{"--reset=maybe", "HOME=/h", "1 (start empty) or 0 (keep the data)"},
		{"--reset", "HOME=/h PG_HOST=db", "cannot be combined with PG_HOST"},
		{"--folder x", "HOME=/h", "-folder"},
		{"data", "HOME=/h", `unknown arguments ["data"]`},
	} {
		_, err := loadConfig(strings.Fields(tc.args), environment(tc.env))
		require.ErrorContains(t, err, tc.want, tc)
	}
}

func TestFlagsWinAndTheEnvironmentNeverResets(t *testing.T) {
	t.Parallel()
	cfg, err := loadConfig([]string{"--port=65535"}, environment("HOME=/h PORT=7000 RESET=1"))
	require.NoError(t, err)
	require.Equal(t, "http://127.0.0.1:65535", cfg.url())
	require.False(t, cfg.reset)
}

func TestOnlyDefaultInternalPortsAreReplaced(t *testing.T) {
	t.Parallel()
	taken, free := freeport.For(t), freeport.For(t)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", freeport.Address(taken))
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	load := func(env string) config {
		cfg, err := loadConfig(nil, environment(env+" HOME=/h PORT="+strconv.Itoa(free)))
		require.NoError(t, err)
		return cfg
	}

	cfg := load("")
	cfg.brokerOps.number, cfg.sweeperOps.number = taken, free
	require.NoError(t, cfg.choosePorts(true))
	require.Equal(t, free, cfg.api.number)
	require.NotEqual(t, taken, cfg.brokerOps.number)
	require.NotEqual(t, free, cfg.sweeperOps.number)

	cfg = load("")
	unused := freeport.For(t)
	cfg.brokerOps.number = unused
	require.NoError(t, cfg.choosePorts(false))
	require.NotEqual(t, unused, cfg.brokerOps.number, "another process is about to use the defaults")

	for _, setting := range []string{"PORT=", "OPS_PORT="} {
		cfg = load(setting + strconv.Itoa(taken))
		require.ErrorContains(t, cfg.choosePorts(true), "choose another one with "+setting)
	}
	cfg = load("MESH_PORT=" + strconv.Itoa(free))
	require.ErrorContains(t, cfg.choosePorts(true), "PORT and MESH_PORT are both")
}

func TestWelcomeNamesTheDashboard(t *testing.T) {
	t.Parallel()
	for env, want := range map[string]string{
		"PORT=7000":                       "http://127.0.0.1:7000/",
		"JWT_ENABLED=true":                "http://127.0.0.1:6632/",
		"QUEEN_TLS_CERT=cert.pem":         "https://127.0.0.1:6632/",
		"PORT=7000 QUEEN_DASHBOARD=false": "off",
	} {
		cfg, err := loadConfig([]string{"--dir", "data"}, environment(env))
		require.NoError(t, err)
		require.Regexp(t, "Dashboard: +"+want, welcome(cfg), env)
	}
}

func TestSQSIsServedOnRequest(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ args, env, port string }{
		{"", "", "0"},
		{"--sqs", "", "9324"},
		{"--sqs", "QUEEN_SQS_PORT=0", "9324"},
		{"--sqs", "QUEEN_SQS_PORT=4566 JWT_ENABLED=true", "4566"},
		{"", "QUEEN_SQS_PORT=4566", "4566"},
	} {
		cfg, err := loadConfig(strings.Fields(tc.args), environment("HOME=/h "+tc.env))
		require.NoError(t, err)
		require.Contains(t, (&stack{cfg: cfg}).networkEnv("broker"), "QUEEN_SQS_PORT="+tc.port, tc)
		require.Equal(t, tc.port != "0", strings.Contains(welcome(cfg), "SQS endpoint:    http://127.0.0.1:"+tc.port+"\n"), tc)
	}
}
