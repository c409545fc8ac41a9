package commands

import (
	"errors"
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

// exceptInScripts turns a missing confirmation into a warning unless a person runs the command. It is
// for effects that a script asks for by name, and that earlier releases carried out without --yes.
func (a *app) exceptInScripts(err error) error {
	if missing, ok := errors.AsType[unconfirmedError](err); ok && !a.interactive() {
		a.warnIfAny("this will " + missing.effect + "; --yes confirms that, and is required on a terminal")
		return nil
	}
	return err
}
