package commands

import (
	"cmp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// buildVersion returns the version that the linker has set, or else the one that go install recorded.
func buildVersion(linked string) string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "(devel)" {
		linked = cmp.Or(linked, info.Main.Version)
	}
	return cmp.Or(linked, "devel")
}

func newVersion(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of queenctl",
		Long:  "Print the version of queenctl. 'queenctl ping' prints that of the broker.",
		Example: `  queenctl version
  queenctl version --short`,
	}
	short := cmd.Flags().Bool("short", false, "print the version alone")
	cmd.RunE = func(*cobra.Command, []string) error {
		platform := runtime.GOOS + "/" + runtime.GOARCH
		switch {
		case *short && a.out.Structured():
			return a.out.Object(a.version)
		case *short:
			return a.out.Printf("%s\n", a.version)
		case a.out.Structured():
			return a.out.Object(map[string]string{"version": a.version, "go": runtime.Version(), "platform": platform})
		}
		return a.out.Printf("queenctl %s (%s, %s)\n", a.version, runtime.Version(), platform)
	}
	return offline(cmd)
}
