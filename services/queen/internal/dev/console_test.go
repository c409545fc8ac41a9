package dev

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/logging"
)

func TestTerminalShowsInfoLinesOnlyIfALevelIsSet(t *testing.T) {
	t.Parallel()
	for variable, showsInfo := range map[string]bool{"": false, "LOG_LEVEL": true, "RUST_LOG": true} {
		for _, asJSON := range []bool{false, true} {
			env := map[string]string{variable: "info"}
			cfg, err := loadConfig([]string{"--dir", t.TempDir()}, func(name string) string { return env[name] })
			require.NoError(t, err)
			var terminal strings.Builder
			path := filepath.Join(cfg.dir, "broker.log")
			out, err := (&console{out: &terminal, verbose: cfg.verbose}).newProcessLog("broker", path)
			require.NoError(t, err)

			log := logging.New(out, logging.Config{JSON: asJSON})
			log.Warn("waiting for the schema")
			out.follow()
			log.Info("rates")
			log.Warn("a warning that quotes level=INFO ")
			log.Error("an error")
			_, err = io.WriteString(out, "panic: no level\n")
			require.NoError(t, err)
			out.close()

			require.NotContains(t, terminal.String(), "waiting", "every first start waits for the schema")
			require.Equal(t, showsInfo, strings.Contains(terminal.String(), "rates"), terminal.String())
			for _, shown := range []string{"a warning", "an error", "broker | panic: no level\n"} {
				require.Contains(t, terminal.String(), shown)
			}
			file, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, 5, strings.Count(string(file), "\n"), "the file has every line")
		}
	}
}
