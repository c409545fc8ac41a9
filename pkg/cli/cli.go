// Package cli is what the command lines of all binaries have in common.
package cli

import (
	"fmt"
	"io"
	"slices"

	"github.com/queenmq/queen/pkg/buildinfo"
)

// HelpOrVersion prints usage or the version if args ask for one of them, and reports
// whether they did. The flags count wherever they stand before a "--"; the commands
// help and version count as the first argument, version only as the sole one. It reads
// no configuration, so both work where nothing else does.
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
