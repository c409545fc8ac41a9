package commands

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/receive"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

const (
	defaultTailGroup   = "queenctl-tail"
	maxTailConcurrency = 64
)

type tailFlags struct {
	popFlags
	from            startFlag
	follow, noGroup bool
	idleMillis      int32
	concurrency     int
}

func newTail(a *app) *cobra.Command {
	var flags tailFlags
	cmd := &cobra.Command{
		Use:   "tail QUEUE",
		Short: "Print the messages of a queue as they arrive",
		Long: `Print messages as lines of JSON until none is left, or with -f until Ctrl-C.

tail reads as a consumer group and acknowledges what it has printed, so the next
run continues there, and --from only applies to the first. It leaves no lease,
except with --auto-ack=false, where a partition yields one batch for each lease.

The group stays when tail ends. Its cursor holds back the retention of completed
messages, and its backlog counts as lag and towards the queue's maxSize. Remove
it with "queenctl cg delete ` + defaultTailGroup + ` --yes". With --no-group, tail creates
no group, consumes nothing and holds nothing back.`,
		Example: `  queenctl tail orders --no-group --from end -f
  queenctl tail orders --no-group --from "10m ago" | jq .data
  queenctl tail orders --cg audit -n 100`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeArgs(a.completeQueues),
		RunE:              func(cmd *cobra.Command, args []string) error { return a.tail(cmd, args, &flags) },
	}
	flags.add(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.options.Group, "cg", defaultTailGroup, "consumer `group`")
	f.BoolVar(&flags.noGroup, "no-group", false, "read without a consumer group, and consume nothing")
	f.IntVarP(&flags.limit, "limit", "n", 0, "end after this many messages (default: no limit)")
	f.BoolVarP(&flags.follow, "follow", "f", false, "wait for new messages")
	f.Var(&flags.from, "from", startUsage)
	f.Int32Var(&flags.idleMillis, "idle-millis", 0, "wait for new messages, and end after this many `milliseconds` without one")
	f.IntVar(&flags.concurrency, "concurrency", 1, "requests under way; each partition stays in order")
	f.BoolVar(&flags.autoAck, "auto-ack", true, "acknowledge each message after printing it")
	f.BoolVar(&flags.wait, "wait", false, "wait for the first message (implied by --timeout)")
	return cmd
}

func (a *app) tail(cmd *cobra.Command, args []string, flags *tailFlags) error {
	pop, err := flags.popOptions(args)
	switch {
	case err != nil:
		return err
	case flags.idleMillis < 0:
		return usagef("--idle-millis must not be negative")
	case flags.concurrency < 1 || flags.concurrency > maxTailConcurrency:
		return usagef("--concurrency is %d; it must be from 1 to %d", flags.concurrency, maxTailConcurrency)
	case cmd.Flags().Changed("from"):
		if flags.fromMode != "" || !flags.since.IsZero() {
			a.hint("--from overrides --from-mode and --since")
		}
		pop.From, pop.FromNew, pop.FromOldest = flags.from.at, flags.from.end, false
	}
	idle := time.Duration(flags.idleMillis) * time.Millisecond
	if flags.noGroup {
		return a.tailWithoutGroup(cmd, pop, flags, idle)
	}
	switch {
	case pop.Group == "":
		return usagef("--cg is empty; name a group, or use --no-group")
	case pop.Queue != "" && (pop.FromNew || pop.FromOldest || !pop.From.IsZero()):
		a.noteExistingGroup(cmd.Context(), pop)
	}
	pop.Wait = flags.timeout
	options := receive.Options{Pop: pop, Limit: flags.limit, Idle: idle, Ack: flags.autoAck, Workers: flags.concurrency}
	if flags.follow && idle == 0 {
		options.Idle = receive.Forever
	}
	if idle == 0 && waits(cmd, flags.wait) {
		options.FirstWait = flags.timeout
	}
	_, err = a.receive(cmd, options)
	return endOfFollow(cmd.Context(), flags.follow, err)
}

// noteExistingGroup says so if a starting point has no effect. The pop reports any error.
func (a *app) noteExistingGroup(ctx context.Context, pop client.PopOptions) {
	for _, err := range a.client.Cursors(ctx, pop.Queue, pop.Group, client.CursorFilter{}) {
		if err == nil {
			a.out.Notef("group %q exists and continues where it was; to start elsewhere, use --no-group or \"cg seek\"", pop.Group)
		}
		return
	}
}

func (a *app) tailWithoutGroup(cmd *cobra.Command, pop client.PopOptions, flags *tailFlags, idle time.Duration) error {
	for name := range strings.FieldsSeq("cg batch max-partitions namespace task conflation concurrency auto-ack wait timeout") {
		if cmd.Flags().Changed(name) {
			return usagef("--%s applies to a consumer group, so it cannot be used with --no-group", name)
		}
	}
	read := client.ReadOptions{Partition: pop.Partition, From: pop.From, FromEnd: pop.FromNew, Follow: flags.follow || idle > 0}
	_, err := a.browse(cmd.Context(), pop.Queue, read, flags.limit, idle, a.out.Line)
	return err
}

// endOfFollow drops the error of Ctrl-C, which is the ordinary end of a command that follows.
func endOfFollow(ctx context.Context, follow bool, err error) error {
	if follow && ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx))) {
		return nil
	}
	return err
}

const startUsage = `where to start: "end", or a time as ` + timeflag.Forms

// startFlag is where a read starts: at a time, at the end or, if both are zero, at the beginning.
type startFlag struct {
	at  time.Time
	end bool
}

// Set implements pflag.Value.
func (s *startFlag) Set(text string) (err error) {
	if *s = (startFlag{end: timeflag.IsEnd(text)}); !s.end {
		s.at, err = timeflag.Parse(text, time.Now())
	}
	return err
}

// String is empty, so that the help shows no default.
func (*startFlag) String() string { return "" }

// Type implements pflag.Value.
func (*startFlag) Type() string { return "time" }
