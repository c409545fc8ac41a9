package commands

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/receive"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

const (
	// defaultPopBatch is the size of a pop whose messages the command acknowledges itself.
	defaultPopBatch   = 500
	defaultPopTimeout = 10 * time.Second
)

// popFlags holds the flags that pop and tail share.
type popFlags struct {
	options       client.PopOptions
	limit         int
	autoAck, wait bool
	timeout       time.Duration
	fromMode      string
	since         timeflag.Time
	confirm       confirmFunc
}

// add adds the flags whose meaning and default are the same in both commands.
func (p *popFlags) add(cmd *cobra.Command) {
	f, o := cmd.Flags(), &p.options
	p.confirm = addYes(cmd)
	f.StringVar(&o.Partition, "partition", "", "read only this partition")
	f.IntVar(&o.Batch, "batch", defaultPopBatch, "most messages of one request")
	f.IntVar(&o.Partitions, "max-partitions", 0, "most partitions of one request (default: as many as it needs)")
	timeflag.DurationVar(f, &p.timeout, "timeout", defaultPopTimeout, "how long --wait waits")
	f.StringVar(&o.Namespace, "namespace", "", "instead of QUEUE, read the queues with this namespace")
	f.StringVar(&o.Task, "task", "", "instead of QUEUE, read the queues with this task")
	f.StringVar(&p.fromMode, "from-mode", "", "where a new group starts: all or new")
	f.Var(&p.since, "since", "start a new group at this time: "+timeflag.Forms)
	f.BoolVar(&o.Conflation, "conflation", false, "make a new group get only the newest message of each partition")
	completeFlag(cmd, "from-mode", cobra.FixedCompletions([]string{"all", "new"}, cobra.ShellCompDirectiveNoFileComp))
}

// popOptions checks the flags and returns the pop that they describe.
func (p *popFlags) popOptions(args []string) (client.PopOptions, error) {
	o := p.options
	if len(args) > 0 {
		o.Queue = args[0]
	}
	switch mode := strings.ToLower(p.fromMode); {
	case (o.Queue != "") == (o.Namespace != "" || o.Task != ""):
		return o, usagef("name either a queue, or labels with --namespace or --task")
	case p.limit < 0 || o.Batch < 0 || o.Partitions < 0:
		return o, usagef("-n, --batch and --max-partitions must not be negative")
	case mode != "" && mode != "all" && mode != "new":
		return o, usagef("--from-mode %q is neither all nor new", p.fromMode)
	case !p.since.IsZero(): // as in the API, a time overrides the mode
		o.From = p.since.Time
	default:
		o.FromNew, o.FromOldest = mode == "new", mode == "all"
	}
	o.Batch = min(cmp.Or(o.Batch, defaultPopBatch), math.MaxInt32)
	o.Partitions = min(cmp.Or(o.Partitions, -1), math.MaxInt32)
	if o.Partition != "" {
		o.Partitions = 0
	}
	return o, nil
}

// waits reports whether a command that does not wait by default was asked to. --timeout implies --wait.
func waits(cmd *cobra.Command, wait bool) bool {
	return wait || cmd.Flags().Changed("timeout") && !cmd.Flags().Changed("wait")
}

// poppedLine is a line of pop and tail, and the input of ack --batch.
type poppedLine struct {
	Queue string `json:"queue"`
	client.Message
	RetryCount int `json:"retryCount"`
}

func lineOfMessage(m *client.Message) poppedLine {
	return poppedLine{Queue: m.Queue, Message: *m, RetryCount: m.DeliveryAttempt - 1}
}

func (a *app) noteFormatOfLines() {
	if format := a.flags.output.Format; format == "yaml" || strings.HasPrefix(format, "jsonpath") {
		a.hint("-o has no effect, because these messages are always printed as lines of JSON")
	}
}

// receive prints the messages that the options select, and returns their number.
func (a *app) receive(cmd *cobra.Command, options receive.Options, confirm confirmFunc) (int, error) {
	a.noteFormatOfLines()
	if err := a.checkNewGroup(cmd.Context(), options.Pop.Queue, cmp.Or(options.Pop.Group, client.QueueModeGroup), confirm); err != nil {
		return 0, err
	}
	options.Warnf = a.out.Warnf
	options.Write = func(m *client.Message) error {
		line := lineOfMessage(m)
		if options.Ack {
			line.LeaseID = "" // the lease ends with the command's own ack
		}
		return a.out.JSONLine(line)
	}
	return receive.Run(cmd.Context(), a.client, options)
}

func newPop(a *app) *cobra.Command {
	var flags popFlags
	cmd := &cobra.Command{
		Use:   "pop [QUEUE]",
		Short: "Take messages from a queue",
		Long: `Take up to -n messages and print each as a line of JSON. pop waits for the first
message only, and exits with 4 if there is none. Like any consumer, it creates its
group, which stays. On a terminal, that needs --yes if a similar name exists.
To look at messages, use "peek" or "tail".

The messages stay leased: pass the lines to "ack --batch", or they are delivered
again when the lease expires. A leased partition delivers nothing more, so one
partition yields at most one response, which holds 16 MiB. With --auto-ack, each
message is acknowledged after it has been printed, and there is no such limit.`,
		Example: `  queenctl pop orders --cg billing -n 10 --auto-ack
  queenctl pop orders --cg billing -n 10 > batch.jsonl && queenctl ack --batch batch.jsonl
  queenctl pop --namespace shop --wait=false`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			pop, err := flags.popOptions(args)
			switch {
			case err != nil:
				return err
			case flags.limit == 0:
				return usagef("-n must be at least 1; tail reads without a limit")
			case pop.Group == "" && (pop.FromNew || !pop.From.IsZero()):
				return usagef("--from-mode new and --since need --cg, because the default group starts at the oldest message")
			}
			if !flags.autoAck {
				if cmd.Flags().Changed("batch") && pop.Batch < flags.limit {
					a.hint("--batch is raised to -n, because a leased partition delivers no second batch")
				}
				pop.Batch = min(flags.limit, math.MaxInt32)
			}
			options := receive.Options{Pop: pop, Limit: flags.limit, Ack: flags.autoAck}
			if flags.wait {
				options.FirstWait = flags.timeout
			}
			if err := a.checkNames(cmd.Context(), client.Scope{Queue: pop.Queue}); err != nil {
				return err
			}
			n, err := a.receive(cmd, options, flags.confirm)
			if err == nil && n == 0 {
				return errNothing
			}
			return err
		},
	}
	flags.add(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.options.Group, "cg", "", "consumer `group` (default: the queue's default group)")
	f.IntVarP(&flags.limit, "limit", "n", 1, "number of messages")
	f.BoolVar(&flags.autoAck, "auto-ack", false, "acknowledge each message after printing it")
	f.BoolVar(&flags.wait, "wait", true, "wait for the first message")
	return cmd
}
