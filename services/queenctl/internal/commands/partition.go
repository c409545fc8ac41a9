package commands

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newPartition(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "partition",
		Short: "List and inspect the partitions of a queue",
		Example: `  queenctl partition list orders
  queenctl partition describe orders customer-7`,
	}
	cmd.AddCommand(newPartitionList(a), newPartitionSearch(a), newPartitionDescribe(a), newPartitionSeek(a))
	return cmd
}

func newPartitionList(a *app) *cobra.Command {
	var filter client.PartitionFilter
	var window listWindow
	cmd := &cobra.Command{
		Use:   "list QUEUE",
		Short: "List the partitions of a queue by name",
		Example: `  queenctl partition list orders
  queenctl partition list orders --prefix customer- --limit 20`,
		RunE: func(cmd *cobra.Command, args []string) error {
			filter.Queue = args[0]
			list := unlessMisspelt(a.client.Partitions(cmd.Context(), filter), func() error {
				return a.checkNames(cmd.Context(), client.Scope{Queue: filter.Queue})
			})
			return printList(a, list, window, partitionColumns()...)
		},
	}
	addNameFlag(cmd, &filter.Prefix, "prefix", "only names that start with this `text`")
	window.add(cmd, 0)
	return cmd
}

func partitionColumns(first ...output.Column) []output.Column {
	return append(first,
		partitionColumn("NAME", "name"),
		output.Column{Header: "MESSAGES", Path: "messages"},
		output.Column{Header: "PENDING", Path: "pending"},
		output.Column{Header: "LAG", Path: "lagSeconds", Format: output.Seconds},
		output.Column{Header: "DEAD", Path: "deadLetters"},
		output.Column{Header: "WRITTEN", Path: "lastWriteAt", Format: output.Time},
		output.Column{Header: "FIRST", Path: "firstOffset", Wide: true},
		output.Column{Header: "LAST", Path: "lastOffset", Wide: true},
		output.Column{Header: "ID", Path: "id", Wide: true},
	)
}

func newPartitionDescribe(a *app) *cobra.Command {
	var scope client.Scope
	cmd := &cobra.Command{
		Use:     "describe QUEUE PARTITION",
		Short:   "Show a partition and the position of each group in it",
		Example: `  queenctl partition describe orders customer-7`,
		RunE: func(cmd *cobra.Command, args []string) error {
			scope.Queue, scope.Partition = args[0], args[1]
			partition, err := a.partitionLog(cmd.Context(), scope)
			if err != nil {
				return a.explainMissingLog(cmd.Context(), scope, err)
			}
			if both, err := a.hasSecondLog(cmd.Context(), partition); err != nil {
				return err
			} else if both {
				a.hint("the partition also has unordered messages; --unordered shows those")
			}
			if slices.ContainsFunc(partition.Groups, func(c client.Cursor) bool { return c.LeaseExpiries > 0 }) {
				a.hintAtExpiringLease(args[0])
			}
			err = a.out.Object(partition.Raw,
				output.Column{Header: "Queue", Path: "queue"},
				partitionColumn("Partition", "name"),
				output.Column{Header: "ID", Path: "id"},
				output.Column{Header: "Messages", Path: "messages"},
				output.Column{Header: "First offset", Path: "firstOffset"},
				output.Column{Header: "Last offset", Path: "lastOffset"},
				output.Column{Header: "Dead letters", Path: "deadLetters"},
				output.Column{Header: "Last write", Path: "lastWriteAt", Format: output.Time},
			)
			if err != nil || !a.out.Tabular() || len(partition.Groups) == 0 {
				return err
			}
			if err := a.out.Printf("\n"); err != nil {
				return err
			}
			columns := cursorColumns(output.Column{Header: "GROUP", Path: "consumerGroup"})
			if partition.Unordered {
				columns = slices.Insert(columns, 2, output.Column{Header: "RUNNING", Path: "leasedMessages"}, output.Column{Header: "HELD", Path: "heldMessages"})
			}
			return a.out.Rows(partition.Raw, "groups", columns...)
		},
	}
	cmd.Flags().BoolVar((*bool)(&scope.Unordered), "unordered", false, "show the unordered messages of a partition that also has ordered ones")
	return cmd
}

// cursorStateCell has the state that stuck shows for a lease that keeps expiring or a handler that runs for long. The API calls those leased or pending.
func cursorStateCell(row output.Value) string {
	if row.Get("leaseExpiries").Int() > 0 {
		return "expiring"
	}
	if row.Get("longRunning").Bool() && row.Get("state").Str != "paused" {
		return "running"
	}
	return row.Get("state").Str
}

// cursorColumns appends the columns of a group's position to those that identify it.
func cursorColumns(identity ...output.Column) []output.Column {
	return append(identity,
		output.Column{Header: "STATE", Format: cursorStateCell, Color: output.StateColor},
		output.Column{Header: "NEXT", Path: "nextOffset"},
		output.Column{Header: "PENDING", Path: "pending"},
		output.Column{Header: "LAG", Path: "lagSeconds", Format: output.Seconds},
		output.Column{Header: "ATTEMPTS", Path: "attempts"},
		output.Column{Header: "WORKER", Path: "worker"},
		output.Column{Header: "LEASED", Path: "leasedAt", Format: output.Time},
		output.Column{Header: "CONSUMED", Path: "totalConsumed", Wide: true},
		output.Column{Header: "LEASE-END", Path: "leaseExpiresAt", Format: output.Time, Wide: true},
		output.Column{Header: "ERROR", Path: "lastError", Max: errorCellWidth},
	)
}
