package commands

import (
	"context"
	"iter"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/watch"
)

// lookGroup is the group in the lines of look. With none, "ack --batch" would take them for the default group's.
const lookGroup = "queenctl-tail"

// browsingOf returns the read that prints what the pops of a new group would.
func browsingOf(pop client.PopOptions, flags *tailFlags) browsing {
	return browsing{
		read:  client.ReadOptions{Partition: pop.Partition, From: pop.From, FromEnd: pop.FromNew},
		limit: flags.limit, firstWait: flags.firstWait, idle: flags.idle,
	}
}

// tailRecords is tail --no-group, which prints the lines of peek.
func (a *app) tailRecords(cmd *cobra.Command, pop client.PopOptions, flags *tailFlags) error {
	for _, name := range []string{"cg", "batch", "max-partitions", "namespace", "task", "conflation", "concurrency", "auto-ack", "wait", "timeout"} {
		if cmd.Flags().Changed(name) {
			return usagef("--%s cannot be used with --no-group", name)
		}
	}
	_, err := a.browseQueue(cmd.Context(), pop.Queue, browsingOf(pop, flags), a.out.Line)
	return err
}

// look is tail without --cg. It prints the lines of pop, on which scripts rely, and changes nothing.
func (a *app) look(cmd *cobra.Command, pop client.PopOptions, flags *tailFlags) error {
	for _, name := range []string{"batch", "max-partitions", "concurrency", "auto-ack"} {
		if cmd.Flags().Changed(name) {
			a.hint("--" + name + " has no effect without --cg")
		}
	}
	a.noteFormatOfLines()
	b := browsingOf(pop, flags)
	if b.read.FromEnd && !b.follows() {
		a.hint(errNothingAfterEnd.Error())
		return nil
	}
	selector := watch.Selector{Queue: pop.Queue, Namespace: pop.Namespace, Task: pop.Task}
	source := func(ctx context.Context, read client.ReadOptions) iter.Seq2[*client.Record, error] {
		return watch.Read(ctx, a.client, selector, read)
	}
	_, err := a.browse(cmd.Context(), source, b, func(r *client.Record) error {
		return a.out.JSONLine(lineOfMessage(&client.Message{
			ID: r.ID, PartitionID: r.PartitionID, TraceID: r.TraceID, ProducerSub: r.ProducerSub,
			Queue: r.Queue, Partition: r.Partition, Unordered: r.Unordered, TransactionID: r.TransactionID, Offset: r.Offset,
			Data: r.Data, Headers: r.Headers, CreatedAt: r.CreatedAt, ReplayOf: r.ReplayOf, DeliveryAttempt: 1, Attempt: 1,
			Group: lookGroup,
		}))
	})
	return endOfFollow(cmd.Context(), flags.follow, err)
}
