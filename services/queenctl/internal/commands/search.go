package commands

import (
	"context"
	"iter"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newMessagesSearch(a *app) *cobra.Command {
	var flags messageFlags
	cmd := &cobra.Command{
		Use:   "search [TXN]",
		Short: "Find messages by transaction id, payload or header",
		Long: `Search all stored messages for a transaction id, a text in the payload or a header. The
order is by queue and partition, and then newest first. Dead letters with the transaction
id are named on standard error, also if their message has been deleted.`,
		Example: `  queenctl messages search order-42
  queenctl messages search --queue orders --contains ann@example.com --header source=web`,
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := flags.filter()
			if err != nil {
				return err
			}
			search := client.MessageSearch{
				Contains: f.Contains, Header: f.Header, Queue: f.Queue, Partition: f.Partition,
				Namespace: f.Namespace, Task: f.Task, Status: f.Status, From: f.From, To: f.To,
			}
			if len(args) == 1 {
				search.TransactionID = args[0]
			} else if f.Contains == "" && f.Header == "" {
				return usagef("name a transaction id, --contains or --header")
			}
			if err := a.checkNames(cmd.Context(), client.Scope{Queue: f.Queue, Partition: f.Partition}); err != nil {
				return err
			}
			return printList(a, a.searchMessages(cmd.Context(), search), flags.window, messageColumns()...)
		},
	}
	flags.add(cmd)
	return cmd
}

func (a *app) searchMessages(ctx context.Context, search client.MessageSearch) messageList {
	return allPages(func(after string) ([]client.StoredMessage, string, error) {
		search.After = after
		page, err := a.client.SearchMessages(ctx, search)
		for _, dead := range page.DeadLetters {
			scope := client.Scope{Queue: dead.Queue, Partition: dead.Partition, Group: dead.Group}
			a.out.Notef("Dead letter %s of %s has this transaction id.", dead.ID, describeScope(scope))
		}
		if page.Search.Unreadable > 0 {
			a.warnIfAny("some messages were not searched, because they are damaged or the broker lacks their encryption key")
		}
		return page.Messages, page.Next, err
	})
}

func newPartitionSearch(a *app) *cobra.Command {
	var search client.PartitionSearch
	var window listWindow
	cmd := &cobra.Command{
		Use:     "search TEXT",
		Short:   "Find partitions by a part of their name, in any letter case",
		Example: "  queenctl partition search ann@example --queue orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.checkNames(cmd.Context(), client.Scope{Queue: search.Queue}); err != nil {
				return err
			}
			return printList(a, allPages(func(after string) ([]client.Partition, string, error) {
				search.Contains, search.After = args[0], after
				page, err := a.client.SearchPartitions(cmd.Context(), search)
				return page.Partitions, page.Next, err
			}), window, partitionColumns(output.Column{Header: "QUEUE", Path: "queue"})...)
		},
	}
	addNameFlag(cmd, &search.Queue, "queue", "only this queue")
	window.add(cmd, defaultListLimit)
	return cmd
}

// allPages yields the rows of a search, whose pages may be empty before it is complete.
func allPages[T any](read func(after string) (rows []T, next string, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for after := ""; ; {
			rows, next, err := read(after)
			if err != nil {
				var zero T
				yield(zero, err)
				return
			}
			for _, row := range rows {
				if !yield(row, nil) {
					return
				}
			}
			if after = next; after == "" {
				return
			}
		}
	}
}
