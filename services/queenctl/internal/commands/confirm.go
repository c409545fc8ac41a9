package commands

import (
	"fmt"

	"github.com/spf13/cobra"
)

// confirmFunc takes an effect, such as `delete queue "orders"`, and returns an error if --yes is missing.
type confirmFunc func(format string, args ...any) error

// unconfirmedError is the error for a missing --yes.
type unconfirmedError struct{ effect string }

func (e unconfirmedError) Error() string { return "this would " + e.effect + "; add --yes to confirm" }

// addYes adds --yes to a command that destroys something.
func addYes(cmd *cobra.Command) confirmFunc {
	yes := cmd.Flags().BoolP("yes", "y", false, "confirm the change")
	return func(format string, args ...any) error {
		if *yes {
			return nil
		}
		return withExit(exitUsage, unconfirmedError{fmt.Sprintf(format, args...)})
	}
}

// interactive reports whether a person runs the command.
func (a *app) interactive() bool { return a.stdinTerminal && a.stderrTerminal }
