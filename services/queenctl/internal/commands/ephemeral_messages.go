package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/input"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/receive"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

const (
	defaultEphemeralBatch = 100
	// ephemeralBatchBytes ends a batch early, so that large payloads do not add up to a rejected request.
	ephemeralBatchBytes = 4 << 20
)

func newEphemeralPush(a *app) *cobra.Command {
	var (
		data            []string
		file, partition string
		batch           int
	)
	cmd := &cobra.Command{
		Use:   "push QUEUE",
		Short: "Push messages to an ephemeral queue",
		Long: `Push the payloads of --data, a file or standard input, which can hold JSON Lines,
a JSON array or CSV. There is no deduplication, so after an error send only what
is left. The exit code is 4 if the input is empty.`,
		Example: `  queenctl ephemeral push inbox --data '{"hello":"world"}'
  queenctl ephemeral push positions --partition car-7 -f positions.jsonl`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if batch < 1 || batch > client.MaxEphemeralBatch {
				return usagef("--batch is %d; it must be from 1 to %d", batch, client.MaxEphemeralBatch)
			}
			next, err := dataRecords(data)
			if err != nil {
				return err
			}
			if len(data) == 0 {
				source, err := input.Open(file, a.stdin)
				if err != nil {
					return err
				}
				defer source.Close()
				next = input.NewReader(source, input.Options{Format: input.FormatOf(file), Warnf: a.out.Warnf}).Next
			}
			n, err := pushEphemeral(cmd.Context(), a.client.Ephemeral(args[0]), partition, next, batch)
			switch {
			case err != nil:
				return fmt.Errorf("%w; pushed=%d", err, n)
			case n == 0:
				return errNothing
			}
			return a.out.Result(map[string]int{"pushed": n}, "pushed=%d", n)
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&data, "data", nil, "`JSON` payload of a message; can be repeated")
	f.StringVarP(&file, "file", "f", input.Stdin, "`file` with payloads, or - for standard input")
	f.StringVar(&partition, "partition", "", "partition of all messages (default: "+client.DefaultPartition+")")
	f.IntVar(&batch, "batch", defaultEphemeralBatch, "most messages of one request, which stores all or none")
	cmd.MarkFlagsMutuallyExclusive("data", "file")
	return cmd
}

// pushEphemeral pushes the records up to the end or the first bad one, and returns their number.
func pushEphemeral(ctx context.Context, queue client.EphemeralQueue, partition string, next func() (input.Record, error), batch int) (pushed int, err error) {
	for err == nil {
		var messages []client.EphemeralOutgoing
		for size := 0; err == nil && len(messages) < batch && size < ephemeralBatchBytes; {
			var record input.Record
			if record, err = next(); err == nil {
				messages = append(messages, client.EphemeralOutgoing{Payload: record.Data})
				size += len(record.Data)
			}
		}
		if err := queue.Push(ctx, partition, messages...); err != nil {
			return pushed, err
		}
		pushed += len(messages)
	}
	if _, bad := errors.AsType[*input.LineError](err); bad {
		return pushed, withExit(exitUsage, err)
	}
	if errors.Is(err, io.EOF) {
		return pushed, nil
	}
	return pushed, err
}

func newEphemeralPop(a *app) *cobra.Command {
	var (
		options       client.EphemeralPopOptions
		limit         int
		wait, autoAck bool
		timeout       time.Duration
	)
	cmd := &cobra.Command{
		Use:   "pop QUEUE",
		Short: "Take messages from an ephemeral queue",
		Long: `Take up to -n messages and print each as a line of JSON. They stay leased until
"ephemeral ack", unless --auto-ack is set. The exit code is 4 if there is none.
Only a pop that waits may name a queue that does not exist yet.`,
		Example: "  queenctl ephemeral pop inbox --group mail -n 10 --wait --auto-ack",
		RunE: func(cmd *cobra.Command, args []string) error {
			f := cmd.Flags()
			if !f.Changed("limit") && f.Changed("batch") {
				limit = options.Batch
			}
			switch {
			case limit < 1 || options.Batch < 1:
				return usagef("-n and --batch must be at least 1")
			case waits(cmd, wait):
				options.Wait = timeout
			default: // a pop that waits may precede the first push, as for a reply
				if _, err := a.ephemeralDepth(cmd, args[0], ""); err != nil {
					return err
				}
			}
			return a.popEphemeral(cmd.Context(), args[0], options, limit, autoAck)
		},
	}
	f := cmd.Flags()
	addEphemeralGroup(cmd, &options.Group, "consumer group")
	f.StringVar(&options.Partition, "partition", "", "read only this partition")
	f.IntVarP(&limit, "limit", "n", 1, "number of messages")
	f.IntVar(&options.Batch, "batch", defaultEphemeralBatch, "most messages of one request; without -n, also their number")
	f.BoolVar(&wait, "wait", false, "wait for the first message (implied by --timeout)")
	timeflag.DurationVar(f, &timeout, "timeout", defaultPopTimeout, "how long --wait waits")
	f.BoolVar(&autoAck, "auto-ack", false, "acknowledge each message after printing it")
	return cmd
}

func (a *app) popEphemeral(ctx context.Context, name string, options client.EphemeralPopOptions, limit int, autoAck bool) error {
	queue := a.client.Ephemeral(name)
	acking, cancel := receive.WithGrace(ctx)
	defer cancel()
	for left := limit; left > 0; options.Wait = 0 {
		options.Batch = min(options.Batch, left, client.MaxEphemeralBatch)
		messages, err := queue.Pop(ctx, options)
		switch {
		case err == nil && len(messages) == 0 && left == limit:
			return errNothing
		case err != nil || len(messages) == 0:
			return err
		}
		var acks []client.EphemeralAck
		for _, m := range messages {
			if err == nil {
				err = a.out.Line(struct {
					Queue string `json:"queue"`
					*client.EphemeralMessage
				}{name, m})
			}
			if err != nil {
				acks = append(acks, client.EphemeralAck{ID: m.ID, Status: client.AckRetry})
			} else if autoAck {
				acks = append(acks, client.EphemeralAck{ID: m.ID})
			}
		}
		if _, ackErr := queue.Ack(acking, options.Group, acks...); err != nil || ackErr != nil {
			return cmp.Or(err, ackErr)
		}
		left -= len(messages)
	}
	return nil
}

func newEphemeralAck(a *app) *cobra.Command {
	var (
		group, status string
		failed        bool
	)
	cmd := &cobra.Command{
		Use:   "ack QUEUE ID...",
		Short: "Acknowledge messages of an ephemeral queue",
		Long: `Acknowledge messages by the ids that "ephemeral pop" printed. The exit code is 1 if
one of them is not leased to the group.`,
		Example: "  queenctl ephemeral ack inbox --group mail $(queenctl ephemeral pop inbox --group mail -o jsonpath=.id)",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if failed {
				status = string(client.AckFailed)
			}
			var acks []client.EphemeralAck
			for _, id := range args[1:] {
				acks = append(acks, client.EphemeralAck{ID: id, Status: client.AckStatus(status)})
			}
			results, err := a.client.Ephemeral(args[0]).Ack(cmd.Context(), group, acks...)
			if results == nil {
				return err
			}
			if err != nil {
				if _, err := a.ephemeralDepth(cmd, args[0], ""); err != nil {
					return err
				}
				err = usagef("some messages are not leased; check --group, and whether the lease has expired")
			}
			return cmp.Or(err, a.out.Rows(map[string]any{"results": results}, "results",
				output.Column{Header: "ID", Path: "id"},
				output.Column{Header: "OUTCOME", Path: "outcome"},
				output.Column{Header: "DROPPED", Path: "dropped"},
			))
		},
	}
	addEphemeralGroup(cmd, &group, "consumer group of the pop")
	cmd.Flags().StringVar(&status, "status", string(client.AckCompleted), "completed, or failed or retry to deliver the messages again")
	cmd.Flags().BoolVar(&failed, "failed", false, "the same as --status failed")
	cmd.MarkFlagsMutuallyExclusive("status", "failed")
	return cmd
}
