package commands

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/bench"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

// The limits of bench. The last one bounds what a run writes to the database.
const (
	maxBenchMessages = 10_000_000
	maxBenchClients  = 256
	maxBenchBatch    = client.DefaultMaxBufferedMessages
	maxBenchSize     = 1 << 20
	maxBenchBytes    = 4 << 30
)

func newBench(a *app) *cobra.Command {
	var config bench.Config
	var skipPop, create bool
	var confirm confirmFunc
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure throughput and latency with a temporary queue",
		Long: `Push messages to a new queue and consume them at the same time, with the defaults
of the Go SDK. The queue is deleted afterwards, which needs the role admin.

A queue named with --queue is kept, with the test's messages, unless you add
--auto-delete. If it exists, the test reads it as a temporary group, which also needs
the role admin, and the queue's other groups receive the test's messages too. On a terminal
that needs --yes. --auto-delete always needs it for a queue with messages or groups.

Without --rate the test pushes as fast as it can, so the latencies are mostly the
wait in the producer's buffer. To measure latency, set a rate below the maximum.`,
		Example: `  queenctl bench
  queenctl bench --messages 5000 --rate 500 --size 1024
  queenctl bench --queue load --producers 4 --batch 100 --skip-pop`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkBench(config, skipPop); err != nil {
				return err
			}
			if err := a.chooseBenchQueue(cmd, &config, create); err != nil {
				return err
			}
			if err := a.confirmBench(cmd.Context(), config, confirm); err != nil {
				return err
			}
			if skipPop {
				config.Consumers = 0
			}
			progress := a.out.Progress("messages")
			config.OnDone = func() { progress.Add(1) }
			report, err := bench.Run(cmd.Context(), a.client, config)
			progress.Stop()
			if err != nil {
				return err
			}
			return a.printBench(report)
		},
	}
	confirm = addYes(cmd)
	f := cmd.Flags()
	f.IntVarP(&config.Messages, "messages", "n", 20_000, "number of messages")
	f.IntVar(&config.Partitions, "partitions", 100, "number of partitions")
	f.IntVar(&config.Size, "size", 256, "`bytes` of random text in each payload")
	f.IntVar(&config.Messages, "total", config.Messages, "the same as --messages")
	f.IntVar(&config.Size, "payload-size", config.Size, "the same as --size")
	cmd.MarkFlagsMutuallyExclusive("messages", "total")
	cmd.MarkFlagsMutuallyExclusive("size", "payload-size")
	f.IntVar(&config.Producers, "producers", 1, "number of producers")
	f.IntVar(&config.Consumers, "consumers", 1, "number of consumers")
	f.IntVar(&config.Batch, "batch", 0, "most messages of one push or pop (default: as in the SDK)")
	f.BoolVar(&skipPop, "skip-pop", false, "only push")
	addNameFlag(cmd, &config.Queue, "queue", "use this queue (default: a temporary one)")
	f.BoolVar(&create, "auto-create", true, "create the queue if it does not exist")
	f.BoolVar(&config.Delete, "auto-delete", false, "delete the queue afterwards, with all that is in it (default: true without --queue)")
	f.IntVar(&config.Rate, "rate", 0, "messages to push per second (default: as many as possible)")
	timeflag.DurationVar(f, &config.Timeout, "timeout", 5*time.Minute, "give up after this time")
	return cmd
}

// chooseBenchQueue settles whether the queue is created and deleted.
func (a *app) chooseBenchQueue(cmd *cobra.Command, config *bench.Config, create bool) (err error) {
	if config.Queue == "" {
		if !create {
			return usagef("--auto-create=false needs a --queue that exists")
		}
		config.Delete = config.Delete || !cmd.Flags().Changed("auto-delete")
		return nil
	}
	if config.Exists, err = a.queueExists(cmd.Context(), config.Queue); err == nil && !config.Exists && !create {
		return a.unknownQueue(cmd.Context(), config.Queue)
	}
	return err
}

// confirmBench guards a queue that is in use.
func (a *app) confirmBench(ctx context.Context, config bench.Config, confirm confirmFunc) error {
	if !config.Exists {
		return nil
	}
	queue, err := a.client.Queue(ctx, config.Queue)
	if err != nil {
		return err
	}
	groups, err := a.groupNames(ctx, config.Queue)
	stored := queue.Messages.Total + queue.Messages.DeadLetters
	switch {
	case err != nil:
		return err
	case config.Delete && (stored > 0 || len(groups) > 0):
		return confirm("delete queue %q with the %s and %s that it has now", config.Queue, output.Counted(stored, "message"), output.Counted(len(groups), "group"))
	case stored > 0 || len(groups) > 0:
		return confirm("leave %s in queue %q, which its consumers receive", output.Counted(config.Messages, "test message"), config.Queue)
	}
	return nil
}

func (a *app) printBench(report bench.Report) error {
	if !a.out.Tabular() {
		return a.out.Object(report)
	}
	type row struct {
		Name string `json:"name"`
		bench.Stage
	}
	rows := []row{{"push", report.Push}}
	if report.EndToEnd != (bench.Stage{}) {
		rows = append(rows, row{"end-to-end", report.EndToEnd})
	}
	return a.out.Rows(rows, "",
		output.Column{Header: "STAGE", Path: "name"},
		output.Column{Header: "SECONDS", Path: "seconds"},
		output.Column{Header: "MESSAGES/S", Path: "perSecond"},
		output.Column{Header: "P50(MS)", Path: "latencyMs.p50"},
		output.Column{Header: "P90(MS)", Path: "latencyMs.p90"},
		output.Column{Header: "P99(MS)", Path: "latencyMs.p99"},
		output.Column{Header: "MAX(MS)", Path: "latencyMs.max"},
	)
}

func checkBench(c bench.Config, skipPop bool) error {
	switch {
	case c.Messages < 1 || c.Messages > maxBenchMessages:
		return usagef("--messages is %d; it must be from 1 to %d", c.Messages, maxBenchMessages)
	case c.Producers < 1 || c.Producers > maxBenchClients:
		return usagef("--producers is %d; it must be from 1 to %d", c.Producers, maxBenchClients)
	case !skipPop && (c.Consumers < 1 || c.Consumers > maxBenchClients):
		return usagef("--consumers is %d; it must be from 1 to %d, or use --skip-pop", c.Consumers, maxBenchClients)
	case c.Batch < 0 || c.Batch > maxBenchBatch:
		return usagef("--batch is %d; it must be from 1 to %d, or 0 for the default", c.Batch, maxBenchBatch)
	case c.Partitions < 1:
		return usagef("--partitions is %d; it must be at least 1", c.Partitions)
	case c.Size < 0 || c.Size > maxBenchSize:
		return usagef("--size is %d; it must be from 0 to %d", c.Size, maxBenchSize)
	case int64(c.Messages)*int64(c.Size) > maxBenchBytes:
		return usagef("--messages times --size must be at most %s", output.Size(maxBenchBytes))
	case c.Rate < 0:
		return usagef("--rate is %d; it must be positive, or 0 for no limit", c.Rate)
	case c.Timeout <= 0:
		return usagef("--timeout is %s; it must be positive", c.Timeout)
	case c.Rate > 0 && float64(c.Messages-1)/float64(c.Rate) >= c.Timeout.Seconds():
		return usagef("%d messages at --rate %d take longer than --timeout %s; lower --messages or raise --timeout", c.Messages, c.Rate, c.Timeout)
	}
	return nil
}
