package commands

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

// The widths at which tables cut errors and payloads, except with -o wide.
const (
	errorCellWidth   = 50
	payloadCellWidth = 50
)

func newMessages(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "messages",
		Short: "Browse stored messages without consuming them",
		Example: `  queenctl messages list --queue orders
  queenctl messages get PARTITION_ID TXN`,
	}
	cmd.AddCommand(newMessagesList(a), newMessagesSearch(a), newMessagesGet(a), newMessagesTraces(a), newMessagesDelete(a))
	return cmd
}

// timeRange holds --from and --to.
type timeRange struct{ from, to timeflag.Time }

func (r *timeRange) add(cmd *cobra.Command, what string) {
	cmd.Flags().Var(&r.from, "from", "only "+what+" from this time on: "+timeflag.Forms)
	cmd.Flags().Var(&r.to, "to", "only "+what+" up to this time")
}

func (r *timeRange) check() error {
	if !r.to.IsZero() && r.from.After(r.to.Time) {
		return usagef("--from (%s) is after --to (%s)", &r.from, &r.to)
	}
	return nil
}

// messageFlags holds the flags that list and search share.
type messageFlags struct {
	names  client.MessageFilter
	times  timeRange
	window listWindow
}

func (f *messageFlags) add(cmd *cobra.Command) {
	addNameFlag(cmd, &f.names.Queue, "queue", "only this queue")
	addNameFlag(cmd, &f.names.Partition, "partition", "only this partition")
	addLabelFilters(cmd, &f.names.Namespace, &f.names.Task)
	addNameFlag(cmd, &f.names.Status, "status", "only messages that are pending, processing, completed or dead_letter")
	addNameFlag(cmd, &f.names.Contains, "contains", "only payloads that contain this `text`")
	addNameFlag(cmd, &f.names.Header, "header", "only messages with this header, as `name` or name=value")
	f.times.add(cmd, "messages")
	f.window.add(cmd, defaultListLimit)
}

func (f *messageFlags) filter() (client.MessageFilter, error) {
	filter := f.names
	filter.From, filter.To = f.times.from.Time, f.times.to.Time
	return filter, f.times.check()
}

// replayColumn names the message that a replayed dead letter repeats.
var replayColumn = output.Column{Header: "REPLAY_OF", Path: "replayOf.transactionId", Wide: true}

func messageColumns() []output.Column {
	return []output.Column{
		{Header: "QUEUE", Path: "queue"},
		partitionColumn("PARTITION", "partition"),
		{Header: "OFFSET", Path: "offset"},
		{Header: "PARTITION_ID", Path: "partitionId", Wide: true},
		{Header: "TXN", Path: "transactionId"},
		{Header: "STATUS", Format: statusCell, Color: output.StateColor},
		{Header: "CREATED", Path: "createdAt", Format: output.Time},
		{Header: "DATA", Format: payloadCell, Max: payloadCellWidth},
		{Header: "ONLY_FOR", Path: "onlyGroup", Wide: true},
		replayColumn,
	}
}

// statusCell does not call a message completed that a group has skipped. In the list of one group,
// only that group counts.
func statusCell(row output.Value) string {
	status, only := row.Get("status").Str, row.Get("consumerGroup").Str
	for _, group := range row.Get("skipped.groups.#.group").Array() {
		if status == "completed" && (only == "" || only == group.Str) {
			return "passed"
		}
	}
	return status
}

func newMessagesList(a *app) *cobra.Command {
	var flags messageFlags
	var group string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List messages, newest first",
		Long: `List messages, newest first. The list omits old messages whose transaction ids a
maintainer has deleted, unless --queue and --partition are the only filters. Long payloads
are cut to a preview; 'messages get' shows all of one. --to is rounded up to a minute.`,
		Example: `  queenctl messages list --queue orders --status pending
  queenctl messages list --queue orders --contains customer-7 --from "1d ago" -o wide`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := flags.filter()
			if err != nil {
				return err
			}
			list, err := a.listMessages(cmd.Context(), filter, group)
			if err != nil {
				return err
			}
			return printList(a, list, flags.window, messageColumns()...)
		},
	}
	addNameFlag(cmd, &group, "cg", "only what this consumer `group` reads, with the status for that group")
	flags.add(cmd)
	return cmd
}

func (a *app) listMessages(ctx context.Context, filter client.MessageFilter, group string) (messageList, error) {
	if err := a.checkNames(ctx, client.Scope{Queue: filter.Queue, Partition: filter.Partition, Group: group}); err != nil {
		return func(func(client.StoredMessage, error) bool) {}, a.tolerateUnknown(err)
	}
	list := func(f client.MessageFilter) messageList {
		if f.Queue != "" && f.Partition != "" && f == (client.MessageFilter{Queue: f.Queue, Partition: f.Partition}) {
			return a.partitionMessages(ctx, f.Queue, f.Partition)
		}
		return a.client.Messages(ctx, f)
	}
	if group == "" {
		return list(filter), nil
	}
	return a.messagesOfGroup(ctx, filter, group, list)
}

// payloadCell shows the payload of a row, its preview, or why it cannot be read.
func payloadCell(row output.Value) string {
	if problem := row.Get("error"); problem.Exists() {
		return "(" + problem.Str + ")"
	}
	if preview := row.Get("payloadPreview"); preview.Exists() {
		return preview.Str + "…"
	}
	return row.Get("data").Raw
}

// explainAddress names the message in a 404.
func explainAddress(address []string, missing string, err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return usagef("the partition with the id %q has no %s with the transaction id %q; lists show both ids with -o wide", address[0], missing, address[1])
	}
	return err
}

func newMessagesGet(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "get PARTITION_ID TXN",
		Aliases: []string{"describe"},
		Short:   "Show a message with its whole payload",
		Example: `  queenctl messages get 0198c3a2-7b1e-7c40-9d52-3f6a1e8b4c07 order-42 -o jsonpath=.data`,
		RunE: func(cmd *cobra.Command, args []string) error {
			message, err := a.client.Message(cmd.Context(), args[0], args[1])
			if err != nil {
				return explainAddress(args, "message", err)
			}
			return a.out.Object(message.Raw,
				output.Column{Header: "Queue", Path: "queue"},
				partitionColumn("Partition", "partition"),
				output.Column{Header: "Offset", Path: "offset"},
				output.Column{Header: "Transaction", Path: "transactionId"},
				output.Column{Header: "Replay of", Path: "replayOf.transactionId"},
				output.Column{Header: "Only for", Path: "onlyGroup"},
				output.Column{Header: "Status", Format: statusCell, Color: output.StateColor},
				output.Column{Header: "Created", Path: "createdAt"},
				output.Column{Header: "Producer", Path: "producerSub"},
				output.Column{Header: "Consumed by", Path: "consumerGroups.#(consumed==true)#.name"},
				output.Column{Header: "Error", Path: "errorMessage"},
				output.Column{Header: "Headers", Path: "headers"},
				output.Column{Header: "Data", Format: payloadCell},
			)
		},
	}
}

func newMessagesTraces(a *app) *cobra.Command {
	var window listWindow
	cmd := &cobra.Command{
		Use:     "traces PARTITION_ID TXN",
		Short:   "List the traces of a message, oldest first",
		Example: `  queenctl messages traces 0198c3a2-7b1e-7c40-9d52-3f6a1e8b4c07 order-42`,
		RunE: func(cmd *cobra.Command, args []string) error {
			list := unlessMisspelt(a.client.MessageTraces(cmd.Context(), args[0], args[1]), func() error {
				_, err := a.client.Message(cmd.Context(), args[0], args[1])
				return explainAddress(args, "message", err)
			})
			return printList(a, list, window,
				output.Column{Header: "TIME", Path: "created_at"},
				output.Column{Header: "EVENT", Path: "event_type"},
				output.Column{Header: "GROUP", Path: "consumer_group"},
				output.Column{Header: "NAMES", Path: "trace_names"},
				output.Column{Header: "DATA", Format: payloadCell, Max: payloadCellWidth},
			)
		},
	}
	window.add(cmd, 0)
	return cmd
}

func newMessagesDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete PARTITION_ID TXN",
		Short: "Delete the dead letters of a message",
		Long: `Delete the dead letters that any group has of a message. A message cannot be deleted
from its partition by itself; see 'queenctl skip' and 'queenctl purge'.`,
		Example: `  queenctl messages delete 0198c3a2-7b1e-7c40-9d52-3f6a1e8b4c07 order-42 --yes`,
	}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		what := fmt.Sprintf("the dead letters of message %q", args[1])
		if err := confirm("delete %s", what); err != nil {
			return err
		}
		deleted, err := a.client.DeleteMessageDeadLetters(cmd.Context(), args[0], args[1])
		if err != nil {
			return explainAddress(args, "dead letter", err)
		}
		return a.out.Result(deleted.Raw, "Deleted %s.", what)
	}
	return cmd
}
