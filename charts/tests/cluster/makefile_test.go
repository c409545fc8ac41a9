package cluster_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// With any other tag than the one that was built, no pod finds its image.
func TestMakeInstallsTheTagThatItBuilds(t *testing.T) {
	t.Parallel()
	// This date prints its process ID, so no two calls agree, as if a second passed between them.
	programs := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(programs, "date"), []byte("#!/bin/sh\necho $$\n"), 0o700))

	for name, c := range map[string]struct {
		env, args []string
		want      string
	}{
		"by default":           {want: `^e2e-\d+$`},
		"from the environment": {env: []string{"IMAGE_TAG=mine"}, want: `^mine$`},
		"from an argument":     {args: []string{"IMAGE_TAG=mine"}, want: `^mine$`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			command := exec.CommandContext(t.Context(), "make", append([]string{"--dry-run", "chart-e2e"}, c.args...)...)
			command.Dir = "../../.."
			command.Env = slices.DeleteFunc(os.Environ(), regexp.MustCompile(`^(IMAGE_TAG|MAKEFLAGS)=`).MatchString)
			command.Env = append(command.Env, "PATH="+programs+string(os.PathListSeparator)+os.Getenv("PATH"))
			command.Env = append(command.Env, c.env...)
			out, err := command.CombinedOutput()
			require.NoError(t, err, string(out))

			installed := regexp.MustCompile(`IMAGE_TAG=(\S+)`).FindStringSubmatch(string(out))
			require.NotNil(t, installed, string(out))
			require.Regexp(t, c.want, installed[1])
			builds := regexp.MustCompile(` -version (\S+)`).FindAllStringSubmatch(string(out), -1)
			require.NotEmpty(t, builds, string(out))
			for _, built := range builds {
				require.Equal(t, installed[1], built[1])
			}
		})
	}
}
