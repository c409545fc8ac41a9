package commands

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// maxTracePage is the largest page that the broker returns.
const maxTracePage = 1000

const messageTracesRoute = "/api/v1/traces/%s/%s"

func newTraces(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "traces",
		Short: "Show the events that consumers recorded about messages",
		Example: `  queenctl traces names
  queenctl traces by-name checkout-17`,
	}
	at := output.Column{Header: "TIME", Path: "created_at", Format: output.Time}
	event := output.Column{Header: "EVENT", Path: "event_type"}
	group := output.Column{Header: "GROUP", Path: "consumer_group"}
	data := output.Column{Header: "DATA", Path: "data", Max: 60}
	cmd.AddCommand(
		a.withTracePage(&cobra.Command{
			Use:     "names",
			Short:   "List the names of traces, the most recent first",
			Example: "  queenctl traces names --limit 20",
		}, "/api/v1/traces/names", "trace_names",
			output.Column{Header: "NAME", Path: "trace_name"},
			output.Column{Header: "TRACES", Path: "trace_count"},
			output.Column{Header: "MESSAGES", Path: "message_count"},
			output.Column{Header: "LAST-SEEN", Path: "last_seen", Format: output.Time},
		),
		a.withTracePage(&cobra.Command{
			Use:     "by-name NAME",
			Short:   "List the traces that carry a name, the oldest first",
			Example: "  queenctl traces by-name checkout-17",
		}, "/api/v1/traces/by-name/%s", "traces", at, event,
			output.Column{Header: "QUEUE", Path: "queue_name"},
			partitionColumn("PARTITION", "partition_name"),
			output.Column{Header: "TRANSACTION", Path: "transaction_id"},
			output.Column{Header: "PARTITION-ID", Path: "partition_id", Wide: true},
			data,
		),
		a.withTracePage(&cobra.Command{
			Use:     "by-message PARTITION_ID TRANSACTION_ID",
			Short:   "List the traces of a message, the oldest first",
			Example: "  queenctl traces by-message 0198c2a4-7b1e-7c3d-9f20-5d6e7f8a9b0c order-17",
		}, messageTracesRoute, "traces", at, event, group, output.Column{Header: "NAMES", Path: "trace_names"}, data),
	)
	return cmd
}

// withTracePage makes a command print one page of a route, whose path takes the command's arguments.
func (a *app) withTracePage(cmd *cobra.Command, route, rows string, columns ...output.Column) *cobra.Command {
	limit := cmd.Flags().Int("limit", 100, fmt.Sprintf("size of the page, at most %d", maxTracePage))
	after := cmd.Flags().String("after", "", "start after the page whose field next has this `value`")
	offset := cmd.Flags().Uint("offset", 0, "rows to skip")
	cmd.MarkFlagsMutuallyExclusive("after", "offset")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *limit < 1 || *limit > maxTracePage {
			return usagef("--limit is %d; it must be from 1 to %d", *limit, maxTracePage)
		}
		page, err := a.tracePage(cmd.Context(), route, args, *after, listWindow{uint(*limit), *offset})
		if err != nil {
			return fmt.Errorf("list the traces: %w", err)
		}
		if err := a.out.Rows(page, rows, columns...); err != nil {
			return err
		}
		if next := gjson.GetBytes(page, "next").Str; next != "" {
			a.out.Notef("There are more; continue with --after %s", next)
		}
		return nil
	}
	return cmd
}

func (a *app) tracePage(ctx context.Context, route string, args []string, after string, window listWindow) (json.RawMessage, error) {
	path := client.Path(route, args...)
	// The route of a message takes no offset, so the rows before it are read.
	for route == messageTracesRoute && window.offset > 0 {
		page, err := a.get(ctx, path, queryOf("limit", fmt.Sprint(min(window.offset, maxTracePage)), "after", after))
		if after = gjson.GetBytes(page, "next").Str; after == "" {
			return json.RawMessage(`{"traces":[]}`), err
		}
		window.offset -= uint(gjson.GetBytes(page, "traces.#").Uint())
	}
	query := queryOf("limit", fmt.Sprint(window.limit), "after", after)
	if window.offset > 0 {
		query.Set("offset", fmt.Sprint(window.offset))
	}
	return a.get(ctx, path, query)
}
