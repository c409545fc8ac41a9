// Package cli handles the help and version arguments of all binaries.
package cli

import (
	"fmt"
	"io"
	"slices"

	"github.com/queenmq/queen/services/internal/buildinfo"
)

// HelpOrVersion prints the usage or the version if args request it, and reports whether it did. The
// flags are recognised anywhere before "--". The help command must be the first argument, and the
// version command the only one. It reads no configuration, so both work even if the configuration
// is invalid.
func HelpOrVersion(args []string, usage string, stdout io.Writer) bool {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	has := func(flags ...string) bool {
		return slices.ContainsFunc(args, func(arg string) bool { return slices.Contains(flags, arg) })
	}
	switch {
	case has("--help", "-help", "-h"), len(args) > 0 && args[0] == "help":
		fmt.Fprint(stdout, usage)
	case has("--version", "-version"), slices.Equal(args, []string{"version"}):
		fmt.Fprintln(stdout, buildinfo.Version())
	default:
		return false
	}
	return true
}
