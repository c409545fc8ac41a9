// Command mirror runs its arguments as a command in which go fetches Queen's modules from the history
// of this checkout. The pinned commit of the Go SDK therefore need not have been pushed.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/queenmq/queen/services/tests/internal/pin"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "mirror: "+err.Error())
		os.Exit(1)
	}
}

func run(ctx context.Context, command []string) error {
	if len(command) == 0 {
		return errors.New("usage: mirror COMMAND [ARGUMENT...]")
	}
	dir, err := os.MkdirTemp("", "queen-mirror-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	env, err := pin.Mirror(ctx, ".", dir)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), os.Stdout, os.Stderr
	return cmd.Run()
}
