package commands

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/receive"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
	"github.com/queenmq/queen/services/queenctl/internal/watch"
)

const maxTailConcurrency = 64

type tailFlags struct {
	popFlags
	from            startFlag
	follow, noGroup bool
	idleMillis      int32
	concurrency     int
	// firstWait and idle follow from the flags, and are those of [receive.Options].
	firstWait, idle time.Duration
}

func newTail(a *app) *cobra.Command {
	var flags tailFlags
	cmd := &cobra.Command{
		Use:   "tail QUEUE",
		Short: "Print the messages of a queue as they arrive",
		Long: `Print messages as lines of JSON until none is left, or with -f until Ctrl-C.

Without --cg, tail only looks: it consumes nothing, and creates no group.
It starts at the oldest message, or at --from.

With --cg, it consumes as that group and acknowledges what it has printed, so the next
run continues there. The group stays, holds back retention and counts towards maxSize
until "cg delete". A group that exists needs --auto-ack or --yes, because its
consumers lose those messages. --conflation and --auto-ack=false need --cg.`,
		Example: `  queenctl tail orders --from end -f
  queenctl tail orders --from "10m ago" | jq .data
  queenctl tail orders --cg audit --auto-ack -n 100`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return a.tail(cmd, args, &flags) },
	}
	flags.add(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.options.Group, "cg", "", "consume as this `group`")
	f.BoolVar(&flags.noGroup, "no-group", false, "never use a group, and print the shorter lines of peek")
	f.IntVarP(&flags.limit, "limit", "n", 0, "end after this many messages (default: no limit)")
	f.BoolVarP(&flags.follow, "follow", "f", false, "wait for new messages")
	f.Var(&flags.from, "from", startUsage)
	f.Int32Var(&flags.idleMillis, "idle-millis", 0, "wait for new messages, and end after this many `milliseconds` without one")
	f.IntVar(&flags.concurrency, "concurrency", 1, "requests under way; each partition stays in order")
	f.BoolVar(&flags.autoAck, "auto-ack", true, "with a group, acknowledge each message after printing it")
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
	case cmd.Flags().Changed("cg") && pop.Group == "":
		return usagef("--cg is empty; name a group, or omit the flag")
	case cmd.Flags().Changed("from"):
		if flags.fromMode != "" || !flags.since.IsZero() {
			a.hint("--from overrides --from-mode and --since")
		}
		pop.From, pop.FromNew, pop.FromOldest = flags.from.at, flags.from.end, false
	}
	if flags.idle = time.Duration(flags.idleMillis) * time.Millisecond; flags.idle == 0 && flags.follow {
		flags.idle = receive.Forever
	} else if flags.idle == 0 && waits(cmd, flags.wait) {
		flags.firstWait = flags.timeout
	}
	if flags.noGroup {
		return a.tailRecords(cmd, pop, flags)
	}
	if pop.Group == "" && (pop.Conflation || !flags.autoAck) {
		return usagef("--conflation and --auto-ack=false need a group; name one with --cg")
	}
	if err := a.checkNames(cmd.Context(), client.Scope{Queue: pop.Queue}); err != nil {
		return err
	}
	if pop.Group == "" {
		return a.look(cmd, pop, flags)
	}
	if err := a.checkTailGroup(cmd, pop, flags); err != nil {
		return err
	}
	return endOfFollow(cmd.Context(), flags.follow, a.consume(cmd, pop, flags))
}

// checkTailGroup keeps tail from taking the messages of an existing group by mistake.
func (a *app) checkTailGroup(cmd *cobra.Command, pop client.PopOptions, flags *tailFlags) error {
	scope := client.Scope{Queue: pop.Queue, Group: pop.Group}
	found, err := a.groupScopes(cmd.Context(), scope.Queue, scope.Group)
	if err == nil && pop.Queue == "" && len(found) > 0 {
		var queues []string
		queues, err = watch.Selector{Namespace: pop.Namespace, Task: pop.Task}.Queues(cmd.Context(), a.client)
		found = slices.DeleteFunc(found, func(s client.Scope) bool { return !slices.Contains(queues, s.Queue) })
	}
	// The read reports an outage or a suspension, and a follower outlasts some of them.
	exists := err == nil && len(found) > 0
	if exists && (pop.FromNew || pop.FromOldest || !pop.From.IsZero()) {
		a.out.Notef("group %q exists and continues where it was; to start elsewhere, use --no-group or \"cg seek\"", scope.Group)
	}
	if exists && !cmd.Flags().Changed("auto-ack") {
		return flags.confirm("acknowledge messages of %s, so that its consumers do not get them", describeScope(scope))
	}
	return nil
}

// consume is tail with a group.
func (a *app) consume(cmd *cobra.Command, pop client.PopOptions, flags *tailFlags) error {
	pop.Wait = flags.timeout
	_, err := a.receive(cmd, receive.Options{
		Pop: pop, Limit: flags.limit, FirstWait: flags.firstWait, Idle: flags.idle, Ack: flags.autoAck, Workers: flags.concurrency,
	}, flags.confirm)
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
