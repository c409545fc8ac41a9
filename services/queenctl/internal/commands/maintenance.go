package commands

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// maintenanceMode is the mode that holds back pushes, or the one for pops.
type maintenanceMode struct{ calls, path string }

// addMaintenanceMode adds --pop, and returns a function for the mode that the flag selects.
func addMaintenanceMode(cmd *cobra.Command) func() maintenanceMode {
	pop := cmd.PersistentFlags().Bool("pop", false, "the mode for pops instead of that for pushes")
	return func() maintenanceMode {
		if *pop {
			return maintenanceMode{"pops", "/api/v1/system/maintenance/pop"}
		}
		return maintenanceMode{"pushes", "/api/v1/system/maintenance"}
	}
}

func newMaintenance(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "maintenance",
		Short: "Pause and resume all pushes or all pops",
		Long: `Pause and resume all pushes or all pops of the installation.

While pushes are paused, a broker with a spool buffers them, and one without fails them.
While pops are paused, every pop is empty.`,
		Example: `  queenctl maintenance on --yes
  queenctl maintenance off`,
	}
	mode := addMaintenanceMode(cmd)
	cmd.AddCommand(newMaintenanceGet(a, mode), newMaintenanceOn(a, mode), newMaintenanceOff(a, mode))
	return cmd
}

func newMaintenanceGet(a *app, mode func() maintenanceMode) *cobra.Command {
	cmd := &cobra.Command{Use: "get", Short: "Show whether pushes and pops are paused", Example: "  queenctl maintenance get"}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		state, err := a.get(cmd.Context(), mode().path, nil)
		if err != nil {
			return fmt.Errorf("read the maintenance mode: %w", err)
		}
		pops := output.Column{Header: "Pops paused", Path: "popMaintenanceMode"}
		if mode().calls == "pops" {
			return a.out.Object(state, pops)
		}
		return a.out.Object(state,
			output.Column{Header: "Pushes paused", Path: "maintenanceMode"},
			pops,
			output.Column{Header: "Buffered messages", Path: "bufferedMessages"},
			output.Column{Header: "Spool healthy", Path: "bufferHealthy"},
		)
	}
	return cmd
}

func newMaintenanceOn(a *app, mode func() maintenanceMode) *cobra.Command {
	cmd := &cobra.Command{Use: "on", Short: "Pause all pushes, or all pops", Example: "  queenctl maintenance on --pop --yes"}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := confirm("pause all %s of the installation", mode().calls); err != nil {
			return err
		}
		return a.setMaintenance(cmd, mode(), true)
	}
	return cmd
}

func newMaintenanceOff(a *app, mode func() maintenanceMode) *cobra.Command {
	cmd := &cobra.Command{Use: "off", Short: "Resume all pushes, or all pops", Example: "  queenctl maintenance off --pop"}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return a.setMaintenance(cmd, mode(), false) }
	return cmd
}

func (a *app) setMaintenance(cmd *cobra.Command, mode maintenanceMode, enabled bool) error {
	state, err := a.call(cmd.Context(), client.Request{
		Method: http.MethodPost, Path: mode.path, Body: map[string]bool{"enabled": enabled}, Idempotent: true,
	})
	if err != nil {
		return fmt.Errorf("set the maintenance mode: %w", err)
	}
	return a.out.Result(state, "Maintenance of %s is %s.", mode.calls, cmd.Name())
}
