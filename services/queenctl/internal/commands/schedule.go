package commands

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newSchedule(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "schedule", Aliases: []string{"schedules"}, Short: "Push messages by a cron expression or at an interval",
		Example: "  queenctl schedule set reports daily '{}' --cron @daily\n  queenctl schedule list reports",
	}
	return a.withQueueCommands(cmd, newScheduleSet(a), newScheduleGet(a), newScheduleList(a), newScheduleDelete(a),
		newScheduleChange(a, "pause", "Stop a schedule and keep it", (*client.Client).PauseSchedule),
		newScheduleChange(a, "resume", "Start a paused schedule again", (*client.Client).ResumeSchedule))
}

func scheduleColumns() []output.Column {
	interval := func(v output.Value) string { return (time.Duration(v.Int()) * time.Millisecond).String() }
	return []output.Column{
		{Header: "Key", Path: "key"},
		{Header: "Cron", Path: "cron"},
		{Header: "Timezone", Path: "timezone"},
		{Header: "Every", Path: "everyMs", Format: interval},
		partitionColumn("Partition", "partition"),
		{Header: "Paused", Path: "paused"},
		{Header: "Next", Path: "nextAt", Format: output.Time},
		{Header: "Last", Path: "lastAt", Format: output.Time},
		{Header: "Last error", Path: "lastError", Max: 60},
	}
}

func (a *app) printScheduleChange(s client.Schedule) error {
	if s.Paused {
		return a.out.Result(s.Raw, "schedule %q is paused", s.Key)
	}
	return a.out.Result(s.Raw, "schedule %q fires next at %s", s.Key, s.NextAt.UTC().Format(time.RFC3339))
}

func newScheduleSet(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "set QUEUE KEY [JSON]", Short: "Create a schedule, or replace all of it",
		Example: `  queenctl schedule set reports customer-7 '{"report":"daily"}' --cron '0 9 * * mon-fri' --timezone Europe/Berlin
  queenctl schedule set ticks heartbeat '"tick"' --every 10s`,
	}
	message := a.addLaterMessage(cmd)
	var schedule client.ScheduleSet
	var every time.Duration
	cmd.Flags().StringVar(&schedule.Cron, "cron", "", "cron `expression` of five fields, or a name such as @daily")
	cmd.Flags().StringVar(&schedule.Timezone, "timezone", "", "IANA time `zone` for --cron (default: UTC)")
	timeflag.DurationVar(cmd.Flags(), &every, "every", 0, "interval of at least 1s")
	cmd.Flags().BoolVar(&schedule.Paused, "paused", false, "store the schedule without starting it")
	cmd.MarkFlagsOneRequired("cron", "every")
	cmd.MarkFlagsMutuallyExclusive("cron", "every")
	cmd.MarkFlagsMutuallyExclusive("timezone", "every")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		schedule.Key, schedule.Every = args[1], every
		if schedule.Message, err = message(args); err != nil {
			return err
		}
		stored, err := a.client.SetSchedule(cmd.Context(), schedule)
		if err != nil {
			return err
		}
		return a.printScheduleChange(stored)
	}
	return cmd
}

func newScheduleGet(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "get QUEUE KEY", Short: "Show a schedule",
		Long:    "Show a schedule. The exit code is 4 if there is none.",
		Example: "  queenctl schedule get reports customer-7",
		RunE: func(cmd *cobra.Command, args []string) error {
			schedule, err := a.client.GetSchedule(cmd.Context(), args[0], args[1])
			if errors.Is(err, client.ErrNotFound) {
				return errNothing
			} else if err != nil {
				return err
			}
			return a.out.Object(schedule.Raw, append(scheduleColumns(),
				output.Column{Header: "Headers", Path: "headers"}, output.Column{Header: "Payload", Path: "payload"})...)
		},
	}
}

func newScheduleList(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list [QUEUE]", Short: "List the schedules of a queue, or the queues that have schedules", Args: cobra.MaximumNArgs(1),
		Example: "  queenctl schedule list\n  queenctl schedule list reports --prefix customer-",
	}
	prefix := cmd.Flags().String("prefix", "", "only keys that start with this `text`")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return printList(a, a.client.Schedules(cmd.Context(), args[0], *prefix), listWindow{}, scheduleColumns()...)
		}
		if *prefix != "" {
			return usagef("--prefix selects keys, so it needs a queue")
		}
		return printList(a, a.client.ScheduleQueues(cmd.Context()), listWindow{},
			output.Column{Header: "Queue", Path: "queue"}, output.Column{Header: "Schedules", Path: "count"},
			output.Column{Header: "Paused", Path: "paused"}, output.Column{Header: "Stuck", Path: "stuck"},
			output.Column{Header: "Next", Path: "nextAt", Format: output.Time})
	}
	return cmd
}

func newScheduleChange(a *app, verb, short string, change func(*client.Client, context.Context, string, string) (client.Schedule, error)) *cobra.Command {
	return &cobra.Command{
		Use: verb + " QUEUE KEY", Short: short,
		Example: "  queenctl schedule " + verb + " reports customer-7",
		RunE: func(cmd *cobra.Command, args []string) error {
			schedule, err := change(a.client, cmd.Context(), args[0], args[1])
			if err != nil {
				return err
			}
			return a.printScheduleChange(schedule)
		},
	}
}

func newScheduleDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete QUEUE KEY", Short: "Delete a schedule",
		Long:    "Delete a schedule. The exit code is 4 if there is none.",
		Example: "  queenctl schedule delete reports customer-7 --yes",
	}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm("delete schedule %q of queue %q", args[1], args[0]); err != nil {
			return err
		}
		result, err := a.client.DeleteSchedule(cmd.Context(), args[0], args[1])
		if err != nil {
			return err
		}
		if !result.Deleted {
			return errNothing
		}
		return a.out.Result(result.Raw, "deleted schedule %q", args[1])
	}
	return cmd
}
