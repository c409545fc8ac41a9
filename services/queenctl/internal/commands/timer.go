package commands

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newTimer(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "timer", Aliases: []string{"timers"}, Short: "Schedule single messages for later",
		Example: "  queenctl timer set reminders cart-7 '{\"cart\":7}' --in 30m\n  queenctl timer list reminders",
	}
	return a.withQueueCommands(cmd, newTimerSet(a), newTimerGet(a), newTimerList(a), newTimerCount(a), newTimerStuck(a), newTimerCancel(a))
}

func timerColumns() []output.Column {
	return []output.Column{
		{Header: "Queue", Path: "queue"},
		{Header: "Key", Path: "timerKey"},
		partitionColumn("Partition", "partition"),
		{Header: "Due", Path: "deliverAt", Format: output.Time},
		{Header: "Attempts", Path: "attempts"},
		{Header: "Last error", Path: "lastError", Max: 60},
		{Header: "Transaction", Path: "txn", Wide: true},
		{Header: "Headers", Path: "headers", Wide: true},
	}
}

func newTimerSet(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "set QUEUE KEY [JSON]", Short: "Schedule a message, or replace the timer with this key",
		Example: `  queenctl timer set reminders cart-7 '{"cart":7}' --in 30m
  queenctl timer set reminders renewal-7 -f renewal.json --at 2030-01-01T09:00:00Z`,
	}
	message := a.addLaterMessage(cmd)
	var in time.Duration
	var at timeflag.Time
	timeflag.DurationVar(cmd.Flags(), &in, "in", 0, "delay from now, such as 90s or 2d")
	cmd.Flags().Var(&at, "at", "future time of delivery, by this machine's clock: RFC 3339, a date or epoch seconds")
	id := cmd.Flags().String("transaction-id", "", "`id` of the message (default: a random one)")
	cmd.MarkFlagsOneRequired("in", "at")
	cmd.MarkFlagsMutuallyExclusive("in", "at")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		m, err := message(args)
		if err != nil {
			return err
		}
		m.TransactionID = *id
		timer := client.TimerSet{Key: args[1], Delay: in, Message: m}
		if cmd.Flags().Changed("at") {
			// "--at 5m" means five minutes ago, and would fire at once.
			if timer.Delay = time.Until(at.Time); timer.Delay < 0 {
				return usagef("--at %s is in the past; use --in for a delay, or --in 0s to fire at once", at.String())
			}
		}
		result, err := a.client.SetTimer(cmd.Context(), timer)
		if err != nil {
			return err
		}
		return a.out.Result(result.Raw, "%s timer %q for %s", result.Status, args[1], result.DeliverAt.UTC().Format(time.RFC3339))
	}
	return cmd
}

func newTimerGet(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "get QUEUE KEY", Short: "Show a timer",
		Long:    "Show a timer. In JSON its payload is base64. The exit code is 4 if it has fired or never existed.",
		Example: "  queenctl timer get reminders cart-7",
		RunE: func(cmd *cobra.Command, args []string) error {
			timer, err := a.client.GetTimer(cmd.Context(), args[0], args[1])
			if err != nil {
				return nothingIfAbsent(err)
			}
			payload := output.Column{Header: "Payload", Path: "payload"}
			if !timer.PayloadZstd && !timer.Encrypted {
				payload.Format = func(output.Value) string { return string(timer.Payload) }
			}
			return a.out.Object(timer.Raw, append(timerColumns(), payload)...)
		},
	}
}

func newTimerList(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "list [QUEUE]", Short: "List the timers of a queue, or the queues that have timers", Args: cobra.MaximumNArgs(1),
		Example: "  queenctl timer list\n  queenctl timer list reminders",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return printList(a, a.client.Timers(cmd.Context(), args[0]), listWindow{}, timerColumns()[1:]...)
			}
			return printList(a, a.client.TimerQueues(cmd.Context()), listWindow{},
				output.Column{Header: "Queue", Path: "queue"}, output.Column{Header: "Timers", Path: "count"},
				output.Column{Header: "Stuck", Path: "stuck"}, output.Column{Header: "Next", Path: "nextDeliverAt", Format: output.Time})
		},
	}
}

func newTimerCount(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "count QUEUE PREFIX", Short: "Count the timers whose keys start with a prefix", Args: cobra.ExactArgs(2),
		Example: "  queenctl timer count reminders cart-",
		RunE: func(cmd *cobra.Command, args []string) error {
			count, err := a.client.CountTimers(cmd.Context(), args[0], args[1])
			if err != nil {
				return err
			}
			return a.out.Object(map[string]int64{"count": count})
		},
	}
}

func newTimerStuck(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "stuck [QUEUE]", Short: "List the timers that have failed or are over a minute late", Args: cobra.MaximumNArgs(1),
		Example: "  queenctl timer stuck",
		RunE: func(cmd *cobra.Command, args []string) error {
			timers, total, err := a.client.StuckTimers(cmd.Context(), append(args, "")[0])
			if err != nil {
				return err
			}
			if total > int64(len(timers)) {
				a.out.Warnf("only the first %d of %d stuck timers are shown", len(timers), total)
			}
			list := a.out.List(timerColumns()...)
			for _, timer := range timers {
				if err := list.Add(timer.Raw); err != nil {
					return err
				}
			}
			return list.Close()
		},
	}
}

func newTimerCancel(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "cancel QUEUE KEY", Aliases: []string{"delete", "rm"}, Short: "Cancel a timer",
		Long:    "Cancel a timer. The exit code is 4 if it has fired or never existed, and 1 if it is being fired.",
		Example: "  queenctl timer cancel reminders cart-7 --yes",
	}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm("cancel timer %q of queue %q", args[1], args[0]); err != nil {
			return err
		}
		result, err := a.client.CancelTimer(cmd.Context(), args[0], args[1])
		if err != nil {
			return err
		}
		if result.Status == client.TimerAbsent {
			return errNothing
		}
		return a.out.Result(result.Raw, "cancelled timer %q", args[1])
	}
	return cmd
}
