package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newPing(a *app) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "ping",
		Short: "Check that the broker and its database respond",
		Long:  "Check that the broker and its database respond. The exit code is 2 unless the broker is healthy.",
		Example: `  queenctl ping
  queenctl ping --server https://queen.example.com --timeout 2s`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			health, err := a.health(cmd.Context(), timeout)
			if health.Status == "" {
				return err
			}
			return cmp.Or(err, a.out.Object(health.Raw,
				output.Column{Header: "Status", Path: "status", Color: output.StateColor},
				output.Column{Header: "Database", Path: "database"},
				output.Column{Header: "Version", Path: "version"},
			))
		},
	}
	timeflag.DurationVar(cmd.Flags(), &timeout, "timeout", 0, "how long to wait for each server (default "+client.DefaultTimeout.String()+")")
	return offline(cmd) // it needs a client with its own timeout
}

func (a *app) health(ctx context.Context, timeout time.Duration) (client.Health, error) {
	config, err := a.clientConfig()
	if err != nil {
		return client.Health{}, err
	}
	config.Timeout = cmp.Or(timeout, client.DefaultTimeout)
	if a.client, err = client.New(config); err != nil {
		return client.Health{}, withExit(exitUsage, err)
	}
	health, err := a.client.Health(ctx)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("no response within %s: %w", config.Timeout, err)
	case err != nil && exitCode(err) == exitUsage:
		err = withExit(exitServer, err) // for example a 404 from something that is not a broker
	}
	return health, err
}
