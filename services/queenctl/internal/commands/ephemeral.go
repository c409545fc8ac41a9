package commands

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newEphemeral(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ephemeral",
		Short: "Use queues that live in a broker's memory",
		Long: `An ephemeral queue keeps its messages in the memory of one broker, and loses them
when that broker stops. A durable queue of the same name is unrelated.`,
		Example: `  queenctl ephemeral push inbox --data '{"hello":"world"}'
  queenctl ephemeral pop inbox --auto-ack`,
	}
	cmd.AddCommand(newEphemeralQueues(a))
	for _, sub := range []*cobra.Command{
		newEphemeralPush(a), newEphemeralPop(a), newEphemeralAck(a),
		newEphemeralConfigure(a), newEphemeralDepth(a),
		newEphemeralRemoval("reset", "Remove the messages of an ephemeral queue",
			"Remove the messages and leases, and keep the options and groups.", "remove all messages of ephemeral queue %q", a.resetEphemeral),
		newEphemeralRemoval("delete", "Delete an ephemeral queue",
			"Delete an ephemeral queue with its messages, groups and declaration.", "delete ephemeral queue %q with its messages", a.deleteEphemeral),
	} {
		sub.ValidArgsFunction = completeArgs(func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
			return a.completeNames(cmd, "/api/v1/ephemeral/queues", "queues.#.queue", prefix)
		})
		cmd.AddCommand(sub)
	}
	return cmd
}

// addEphemeralGroup adds --group, as the routes call it.
func addEphemeralGroup(cmd *cobra.Command, group *string, usage string) {
	cmd.Flags().StringVar(group, "group", "", usage)
	completeFlag(cmd, "group", cobra.NoFileCompletions) // the groups of durable queues are unrelated
}

func newEphemeralConfigure(a *app) *cobra.Command {
	var (
		options              client.EphemeralOptions
		ttl, lease, windowMs int32
	)
	cmd := &cobra.Command{
		Use:   "configure QUEUE",
		Short: "Declare an ephemeral queue, or replace all its options",
		Long: `Declare an ephemeral queue, so that it is back, empty, after a restart. An option
that is left out or 0 returns to the broker's default.`,
		Example: "  queenctl ephemeral configure positions --max-length 100 --policy dropOldest --ttl-seconds 30",
		RunE: func(cmd *cobra.Command, args []string) error {
			options.TTL, options.Lease = time.Duration(ttl)*time.Second, time.Duration(lease)*time.Second
			options.Window = time.Duration(windowMs) * time.Millisecond
			declaration, err := a.client.Ephemeral(args[0]).Configure(cmd.Context(), options)
			if err != nil {
				return err
			}
			return a.out.Result(declaration.Raw, "configured ephemeral queue %q", args[0])
		},
	}
	f := cmd.Flags()
	f.Int64Var(&options.MaxBytes, "max-bytes", 0, "most bytes of payloads and headers")
	f.Int64Var(&options.MaxLength, "max-length", 0, "most messages")
	f.StringVar((*string)(&options.Policy), "policy", "", "what a push to a full queue does: reject or dropOldest")
	f.Int32Var(&ttl, "ttl-seconds", 0, "age at which a message is dropped")
	f.Int32Var(&lease, "lease-seconds", 0, "time for an ack")
	f.IntVar(&options.RetryLimit, "retry-limit", 0, "most deliveries of a message to one group")
	f.Int32Var(&windowMs, "window-ms", 0, "how long a waiting pop collects messages after the first")
	f.IntVar(&options.WindowCount, "window-count", 0, "number of messages that ends that wait")
	completeFlag(cmd, "policy", cobra.FixedCompletions([]string{"reject", "dropOldest"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func newEphemeralQueues(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "queues",
		Aliases: []string{"list", "ls"},
		Short:   "List the ephemeral queues of all brokers",
		Example: "  queenctl ephemeral queues -o wide",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return printList(a, a.client.EphemeralQueues(cmd.Context()), listWindow{},
				output.Column{Header: "QUEUE", Path: "queue"},
				output.Column{Header: "TIER", Path: "tier"},
				output.Column{Header: "DEPTH", Path: "depth"},
				output.Column{Header: "SIZE", Path: "bytes", Format: output.Bytes},
				output.Column{Header: "PARTITIONS", Path: "partitions"},
				output.Column{Header: "GROUPS", Path: "groups"},
				output.Column{Header: "OWNER", Path: "owner", Wide: true},
				output.Column{Header: "POLICY", Path: "options.policy", Wide: true},
				output.Column{Header: "DROPS", Path: "drops", Wide: true},
			)
		},
	}
}

func unknownEphemeral(queue string) error {
	return usagef("ephemeral queue %q does not exist; see 'queenctl ephemeral queues'", queue)
}

func (a *app) ephemeralDepth(cmd *cobra.Command, queue, group string) (client.EphemeralDepth, error) {
	depth, err := a.client.Ephemeral(queue).Depth(cmd.Context(), group)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == "ephemeral_queue_not_found" {
		err = unknownEphemeral(queue)
	}
	return depth, err
}

func newEphemeralDepth(a *app) *cobra.Command {
	var group string
	cmd := &cobra.Command{
		Use:     "depth QUEUE",
		Short:   "Count the messages of an ephemeral queue",
		Example: "  queenctl ephemeral depth inbox --group mail",
		RunE: func(cmd *cobra.Command, args []string) error {
			depth, err := a.ephemeralDepth(cmd, args[0], group)
			if err != nil {
				return err
			}
			return a.out.Object(depth.Raw)
		},
	}
	addEphemeralGroup(cmd, &group, "count what this group could pop")
	return cmd
}

// newEphemeralRemoval returns a command that needs --yes. effect has a %q for the queue's name.
func newEphemeralRemoval(verb, short, long, effect string, run func(cmd *cobra.Command, queue string) error) *cobra.Command {
	cmd := &cobra.Command{
		Use:     verb + " QUEUE",
		Short:   short,
		Long:    long,
		Example: "  queenctl ephemeral " + verb + " inbox --yes",
	}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm(effect, args[0]); err != nil {
			return err
		}
		return run(cmd, args[0])
	}
	return cmd
}

func (a *app) resetEphemeral(cmd *cobra.Command, queue string) error {
	// The response to a reset is the same for an unknown queue and an empty one.
	if _, err := a.ephemeralDepth(cmd, queue, ""); err != nil {
		return err
	}
	reset, err := a.client.Ephemeral(queue).Reset(cmd.Context())
	if err != nil {
		return err
	}
	return a.out.Result(reset.Raw, "dropped=%d", reset.Dropped)
}

func (a *app) deleteEphemeral(cmd *cobra.Command, queue string) error {
	deletion, err := a.client.Ephemeral(queue).Delete(cmd.Context())
	if err != nil {
		return err
	}
	if !deletion.Deleted && !deletion.Declared {
		return unknownEphemeral(queue)
	}
	a.warnStillPolling(deletion.PollingGroups)
	return a.out.Result(deletion.Raw, "deleted ephemeral queue %q", queue)
}
