package commands

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/services/queenctl/internal/bench"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

// The limits of bench. The last one bounds what a run writes to the database.
const (
	maxBenchMessages = 10_000_000
	maxBenchSize     = 1 << 20
	maxBenchBytes    = 4 << 30
)

func newBench(a *app) *cobra.Command {
	var config bench.Config
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure throughput and latency with a temporary queue",
		Long: `Push messages to a new queue and consume them at the same time, with the defaults
of the Go SDK. The queue is deleted afterwards, which needs the role admin.

Without --rate the test pushes as fast as it can, so the latencies are mostly the
wait in the producer's buffer. To measure latency, set a rate below the maximum.`,
		Example: `  queenctl bench
  queenctl bench --messages 5000 --rate 500 --size 1024`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkBench(config); err != nil {
				return err
			}
			progress := a.out.Progress("messages consumed")
			config.OnConsumed = func() { progress.Add(1) }
			report, err := bench.Run(cmd.Context(), a.client, config)
			progress.Stop()
			if err != nil {
				return err
			}
			if !a.out.Tabular() {
				return a.out.Object(report)
			}
			type row struct {
				Name string `json:"name"`
				bench.Stage
			}
			return a.out.Rows([]row{{"push", report.Push}, {"end-to-end", report.EndToEnd}}, "",
				output.Column{Header: "STAGE", Path: "name"},
				output.Column{Header: "SECONDS", Path: "seconds"},
				output.Column{Header: "MESSAGES/S", Path: "perSecond"},
				output.Column{Header: "P50(MS)", Path: "latencyMs.p50"},
				output.Column{Header: "P90(MS)", Path: "latencyMs.p90"},
				output.Column{Header: "P99(MS)", Path: "latencyMs.p99"},
				output.Column{Header: "MAX(MS)", Path: "latencyMs.max"},
			)
		},
	}
	f := cmd.Flags()
	f.IntVarP(&config.Messages, "messages", "n", 20_000, "number of messages")
	f.IntVar(&config.Partitions, "partitions", 100, "number of partitions")
	f.IntVar(&config.Size, "size", 256, "`bytes` of random text in each payload")
	f.IntVar(&config.Rate, "rate", 0, "messages to push per second (default: as many as possible)")
	timeflag.DurationVar(f, &config.Timeout, "timeout", 5*time.Minute, "give up after this time")
	return cmd
}

func checkBench(c bench.Config) error {
	switch {
	case c.Messages < 1 || c.Messages > maxBenchMessages:
		return usagef("--messages is %d; it must be from 1 to %d", c.Messages, maxBenchMessages)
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
