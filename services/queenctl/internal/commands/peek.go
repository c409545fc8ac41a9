package commands

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/receive"
)

const defaultPeekLimit = 10

// recordLine is a line of peek, tail --no-group and export.
type recordLine struct {
	Queue         string            `json:"queue"`
	Partition     string            `json:"partition"`
	Unordered     client.Unordered  `json:"ordered,omitempty"`
	TransactionID string            `json:"transactionId"`
	Offset        int64             `json:"offset"`
	CreatedAt     time.Time         `json:"createdAt"`
	Headers       map[string]string `json:"headers,omitempty"`
	ReplayOf      *client.ReplayOf  `json:"replayOf,omitempty"`
	Data          json.RawMessage   `json:"data,omitempty"`
}

func lineOfRecord(r *client.Record) recordLine {
	return recordLine{r.Queue, r.Partition, r.Unordered, r.TransactionID, r.Offset, r.CreatedAt, r.Headers, r.ReplayOf, r.Data}
}

func newPeek(a *app) *cobra.Command {
	var (
		read   client.ReadOptions
		from   startFlag
		limit  int
		offset int64
	)
	cmd := &cobra.Command{
		Use:   "peek QUEUE",
		Short: "Show messages without consuming them",
		Long: `Show stored messages, including those that groups have completed. peek takes no
lease and creates no group, so the read-only role is enough.

It goes through the partitions by name, and shows each in order. It prints a table
on a terminal, and a line of JSON for each message in a pipe or with -f. The exit
code is 4 if there is no message.`,
		Example: `  queenctl peek orders
  queenctl peek orders --from "5m ago" -n 0
  queenctl peek orders --partition ann --offset 42 -n 1`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if read.From, read.FromEnd = from.at, from.end; cmd.Flags().Changed("offset") {
				read.Offset = &offset
			}
			if read.Unordered && read.Offset == nil {
				return errUnorderedWithoutOffset
			}
			if read.Follow && !cmd.Flags().Changed("limit") {
				limit = 0
			}
			return a.peek(cmd.Context(), args[0], read, limit)
		},
	}
	f := cmd.Flags()
	f.IntVarP(&limit, "limit", "n", defaultPeekLimit, "number of messages; 0, the default with -f, means all")
	f.StringVar(&read.Partition, "partition", "", "read only this partition")
	f.Var(&from, "from", startUsage)
	f.Int64Var(&offset, "offset", 0, "start at this offset of --partition")
	addUnorderedOffset(cmd, &read.Unordered)
	f.BoolVarP(&read.Follow, "follow", "f", false, "wait for new messages")
	cmd.MarkFlagsMutuallyExclusive("from", "offset")
	return cmd
}

func (a *app) peek(ctx context.Context, queue string, read client.ReadOptions, limit int) error {
	if limit < 0 {
		return usagef("-n must not be negative")
	}
	partition := partitionColumn("PARTITION", "partition")
	partition.Max = 52
	list := a.out.List(
		partition,
		output.Column{Header: "OFFSET", Path: "offset"},
		output.Column{Header: "CREATED", Path: "createdAt", Format: output.Time},
		output.Column{Header: "TRANSACTION", Path: "transactionId", Wide: true},
		output.Column{Header: "HEADERS", Path: "headers", Wide: true},
		replayColumn,
		output.Column{Header: "DATA", Path: "data", Max: 80, Format: func(v output.Value) string { return v.Raw }},
	)
	asList := !read.Follow && (a.out.Tabular() || a.out.Structured() && a.out.Format() == output.JSON)
	write := a.out.Line
	if asList {
		write = list.Add
	}
	b := browsing{read: read, limit: limit}
	if read.Follow {
		b.idle = receive.Forever
	}
	n, err := a.browseQueue(ctx, queue, b, write)
	switch {
	case n > 0 && asList:
		return errors.Join(err, list.Close())
	case n == 0 && err == nil && !read.Follow:
		return errNothing
	}
	return err
}
