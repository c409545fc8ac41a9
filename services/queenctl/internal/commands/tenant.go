package commands

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

const (
	exampleTenant = "7b1e4c52-9d3a-4f60-8a17-2c5e0b9d6f34"
	// erasurePause is the time between the calls of `tenant delete --wait`.
	erasurePause = time.Second
)

func newTenant(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "tenant", Aliases: []string{"tenants"}, Short: "List, suspend, resume and erase tenants",
		Long:    "List, suspend, resume and erase the tenants of one cell. With authentication, this needs an\nadmin token of the default tenant.",
		Example: "  queenctl tenant list\n  queenctl tenant suspend " + exampleTenant,
	}
	cmd.AddCommand(newTenantList(a), newTenantDescribe(a), newTenantSuspend(a), newTenantResume(a), newTenantDelete(a))
	return cmd
}

// tenantColumns returns the columns of a tenant. A list shows some of them only with -o wide.
func tenantColumns(list bool) []output.Column {
	return []output.Column{
		{Header: "Tenant", Path: "id"},
		{Header: "State", Path: "state", Color: output.StateColor},
		{Header: "Cause", Path: "cause"},
		{Header: "Suspended at", Path: "suspendedAt", Format: output.Time, Wide: list},
		{Header: "Queues", Path: "queues"},
		{Header: "Partitions", Path: "partitions", Wide: list},
		{Header: "Pending", Path: "pendingMessages"},
		{Header: "Dead letters", Path: "deadLetters", Wide: list},
		{Header: "Keys", Path: "keys", Wide: list},
		{Header: "Timers", Path: "timers", Wide: list},
		{Header: "Size", Path: "bytes", Format: output.Bytes},
		{Header: "Pushed/s", Path: "pushedPerSecond", Format: perSecond},
		{Header: "Popped/s", Path: "poppedPerSecond", Format: perSecond},
		{Header: "Application roles", Path: "applicationRoles", Wide: list},
	}
}

func perSecond(v output.Value) string { return fmt.Sprintf("%.1f", v.Float()) }

func newTenantList(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Short: "List the tenants with their state, size and rates",
		Example: "  queenctl tenant list\n  queenctl tenant list --state suspended -o wide",
	}
	state := cmd.Flags().String("state", "", "only tenants in this `state`: active, suspending, suspended, erasing or erased")
	completeFlag(cmd, "state", cobra.FixedCompletions(
		[]string{"active", "suspending", "suspended", "erasing", "erased"}, cobra.ShellCompDirectiveNoFileComp))
	var window listWindow
	window.add(cmd, 0)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *state == "" && cmd.Flags().Changed("state") {
			return usagef("--state is empty; give it a value or omit it")
		}
		return printList(a, a.client.Tenants(cmd.Context(), client.TenantState(*state)), window, tenantColumns(true)...)
	}
	return cmd
}

func newTenantDescribe(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "describe TENANT", Aliases: []string{"get"}, Short: "Show the state, size and rates of a tenant",
		Long:    "Show the state, size and rates of a tenant. An unknown tenant is active and empty.",
		Example: "  queenctl tenant describe " + exampleTenant,
		RunE: func(cmd *cobra.Command, args []string) error {
			tenant, err := a.client.Tenant(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("read tenant %q: %w", args[0], err)
			}
			return a.out.Object(tenant.Raw, tenantColumns(false)...)
		},
	}
}

func newTenantSuspend(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "suspend TENANT", Short: "Reject all requests of a tenant, and keep its data",
		Long: `Reject all requests of a tenant, and stop its timers and schedules. After exit code 0,
nothing more commits for it. If one of its transactions stays open, the exit code
is 2 and the state is suspending: end that transaction, and repeat the command.`,
		Example: "  queenctl tenant suspend " + exampleTenant,
		RunE: func(cmd *cobra.Command, args []string) error {
			tenant, err := a.client.SuspendTenant(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("suspend tenant %q: %w", args[0], err)
			}
			if tenant.State == client.TenantSuspended && tenant.Queues+tenant.Keys+tenant.Timers == 0 {
				a.hint("the tenant has no queues in this cell; check its id and the server")
			}
			return a.printTenantState(tenant)
		},
	}
}

func newTenantResume(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "resume TENANT", Short: "Serve a suspended tenant again",
		Example: "  queenctl tenant resume " + exampleTenant,
	}
	var options client.ResumeTenantOptions
	cmd.Flags().BoolVar(&options.Force, "force", false, "also if the tenant lives in another cell, so that both cells can write for it")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		tenant, err := a.client.ResumeTenant(cmd.Context(), args[0], options)
		if err != nil {
			return fmt.Errorf("resume tenant %q: %w", args[0], err)
		}
		return a.printTenantState(tenant)
	}
	return cmd
}

func newTenantDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete TENANT", Short: "Erase all data of a suspended tenant",
		Long: `Erase all data of a suspended tenant in this cell. The tenant stays suspended.
A large erasure continues in the background, also after Ctrl-C.`,
		Example: "  queenctl tenant delete " + exampleTenant + " --yes --wait",
	}
	confirm := addYes(cmd)
	wait := cmd.Flags().Bool("wait", false, "return only when the tenant is erased")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm("erase all data of tenant %q at %s", args[0], a.client.URL()); err != nil {
			return err
		}
		tenant, err := a.client.DeleteTenant(cmd.Context(), args[0])
		if err == nil && *wait && tenant.State == client.TenantErasing {
			tenant, err = a.awaitErasure(cmd.Context(), tenant.ID)
		}
		if err != nil {
			return fmt.Errorf("erase tenant %q: %w", args[0], err)
		}
		return a.printTenantState(tenant)
	}
	return cmd
}

// awaitErasure repeats the deletion instead of reading the state, so that it also ends without a maintainer.
func (a *app) awaitErasure(ctx context.Context, id string) (client.Tenant, error) {
	a.out.Notef("Waiting for the erasure, which continues if you stop waiting.")
	for {
		select {
		case <-time.After(erasurePause):
		case <-ctx.Done():
			return client.Tenant{}, ctx.Err()
		}
		if tenant, err := a.client.DeleteTenant(ctx, id); err != nil || tenant.State != client.TenantErasing {
			return tenant, err
		}
	}
}

func (a *app) printTenantState(tenant client.Tenant) error {
	if tenant.State == client.TenantErasing {
		return a.out.Result(tenant.Raw, "tenant %s is being erased; 'queenctl tenant describe' shows when that is done", tenant.ID)
	}
	return a.out.Result(tenant.Raw, "tenant %s is %s", tenant.ID, tenant.State)
}
