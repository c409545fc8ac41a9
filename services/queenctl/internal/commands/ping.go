package commands

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newPing(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "ping",
		Short: "Check that the broker and its database respond",
		Long:  "Check that the broker and its database respond. The exit code is 2 unless the broker is healthy.",
		Example: `  queenctl ping
  queenctl ping --server https://queen.example.com`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			health, err := a.client.Health(cmd.Context())
			if err != nil && exitCode(err) == exitUsage {
				err = withExit(exitServer, err) // for example a 404 from something that is not a broker
			}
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
}
