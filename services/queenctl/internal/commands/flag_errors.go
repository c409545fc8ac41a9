package commands

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/queenmq/queen/services/queenctl/internal/similar"
)

// suggestFlag adds to the error for an unknown flag what was probably meant.
func suggestFlag(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	typed := unknown.GetSpecifiedName()
	if letters := unknown.GetSpecifiedShortnames(); letters != "" { // a long flag with one dash
		typed, _, _ = strings.Cut(letters, "=")
	}
	if argument := strings.ToUpper(typed); len(typed) > 1 && strings.Contains(strings.NewReplacer("[", "", "]", "", ".", "").Replace(cmd.Use)+" ", " "+argument+" ") {
		return fmt.Errorf("%w; %s is an argument here: %s", err, argument, cmd.UseLine())
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	for _, alias := range []string{"cg", "group"} {
		if cmd.Flag(alias) != nil {
			names = append(names, alias)
		}
	}
	if best := similar.Name(typed, names); best != "" {
		return fmt.Errorf("%w; did you mean --%s?", err, best)
	}
	return err
}
