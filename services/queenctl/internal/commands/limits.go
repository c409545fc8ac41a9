package commands

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newLimits(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "limits",
		Short: "Set, show and delete the limits of a group",
		Example: `  queenctl limits set calls --cg crm --partition-rate 5
  queenctl limits get calls --cg crm`,
	}
	cmd.AddCommand(newLimitsSet(a), newLimitsGet(a), newLimitsDelete(a))
	return cmd
}

// onGroupOfQueue makes cmd take a queue and a group, and print the limits that call returns.
func (a *app) onGroupOfQueue(cmd *cobra.Command, call func(client.Scope) (client.GroupLimits, error)) *cobra.Command {
	var scope client.Scope
	addGroupFlag(cmd, &scope.Group)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		scope.Queue = args[0]
		limits, err := call(scope)
		if err != nil {
			return err
		}
		return a.out.Result(limits.Raw, "The %s has %s.", describeScope(scope), describeLimits(limits.Limits))
	}
	return cmd
}

func newLimitsSet(a *app) *cobra.Command {
	var limits client.Limits
	cmd := &cobra.Command{
		Use:   "set QUEUE",
		Short: "Replace the limits of a group",
		Long: `Limit how fast a group gets messages, and how many it runs at once. A share is the prefix
before the queue's fairnessSeparator, or else the partition. The limits hold over all
brokers, and count redeliveries. A limit that you leave out is removed.`,
		Example: `  queenctl limits set calls --cg crm --rate 100 --partition-rate 5
  queenctl limits set exports --cg worker --max-running 20 --share-max-running 3
  queenctl limits set digests --cg mailer --partition-rate 0.1 --allow-new`,
	}
	f := cmd.Flags()
	f.Float64Var(&limits.RatePerSecond, "rate", 0, "messages per second for the whole group")
	f.IntVar(&limits.Burst, "burst", 0, "how many of them may come at once (default one second's worth)")
	f.Float64Var(&limits.PartitionRatePerSecond, "partition-rate", 0, "messages per second for each partition")
	f.IntVar(&limits.PartitionBurst, "partition-burst", 0, "how many of them may come at once (default one second's worth)")
	f.Float64Var(&limits.ShareRatePerSecond, "share-rate", 0, "messages per second for each share")
	f.IntVar(&limits.ShareBurst, "share-burst", 0, "how many of them may come at once (default one second's worth)")
	f.IntVar(&limits.MaxRunning, "max-running", 0, "messages that the whole group runs at once, from 1 to 10000")
	f.IntVar(&limits.ShareMaxRunning, "share-max-running", 0, "messages that each share runs at once, from 1 to 10000")
	allowNew := f.Bool("allow-new", false, "accept a group that does not exist yet")
	return a.onGroupOfQueue(cmd, func(scope client.Scope) (none client.GroupLimits, _ error) {
		if !slices.ContainsFunc([]string{"rate", "partition-rate", "share-rate", "max-running", "share-max-running"}, f.Changed) {
			return none, usagef("give at least one of --rate, --partition-rate, --share-rate, --max-running and --share-max-running; 'queenctl limits delete' removes the limits")
		}
		// The SDK would take a zero for no limit.
		for _, name := range []string{"rate", "burst", "partition-rate", "partition-burst", "share-rate", "share-burst", "max-running", "share-max-running"} {
			text := f.Lookup(name).Value.String()
			if n, _ := strconv.ParseFloat(text, 64); f.Changed(name) && (n <= 0 || math.IsNaN(n) || math.IsInf(n, 0)) {
				return none, usagef("--%s is %s; it must be a number above 0, and 'queenctl pause' stops deliveries", name, text)
			}
		}
		if err := a.checkNames(cmd.Context(), client.Scope{Queue: scope.Queue}); err != nil {
			return none, err
		}
		if err := a.checkGroup(cmd.Context(), scope); err != nil && !*allowNew {
			return none, fmt.Errorf("%w; --allow-new accepts a group that has not popped yet", err)
		}
		return a.client.SetLimits(cmd.Context(), scope.Queue, scope.Group, limits)
	})
}

func newLimitsGet(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "get QUEUE", Short: "Show the limits of a group", Example: "  queenctl limits get calls --cg crm"}
	return a.onGroupOfQueue(cmd, func(scope client.Scope) (client.GroupLimits, error) {
		if err := a.checkNames(cmd.Context(), scope); err != nil {
			return client.GroupLimits{}, err
		}
		return a.client.Limits(cmd.Context(), scope.Queue, scope.Group)
	})
}

func newLimitsDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "delete QUEUE", Short: "Remove the limits of a group", Example: "  queenctl limits delete calls --cg crm"}
	return a.onGroupOfQueue(cmd, func(scope client.Scope) (client.GroupLimits, error) {
		if err := a.checkNames(cmd.Context(), scope); err != nil {
			return client.GroupLimits{}, err
		}
		return a.client.DeleteLimits(cmd.Context(), scope.Queue, scope.Group)
	})
}

func describeLimits(l client.Limits) string {
	var parts []string
	add := func(rate float64, burst int, where string) {
		if rate > 0 {
			parts = append(parts, "a limit of "+strconv.FormatFloat(rate, 'f', -1, 64)+" per second"+where+" (burst "+strconv.Itoa(burst)+")")
		}
	}
	add(l.RatePerSecond, l.Burst, "")
	add(l.PartitionRatePerSecond, l.PartitionBurst, " in each partition")
	add(l.ShareRatePerSecond, l.ShareBurst, " in each share")
	if l.MaxRunning > 0 {
		parts = append(parts, "at most "+output.Counted(l.MaxRunning, "running message"))
	}
	if l.ShareMaxRunning > 0 {
		parts = append(parts, "at most "+output.Counted(l.ShareMaxRunning, "running message")+" in each share")
	}
	if len(parts) == 0 {
		return "no limits"
	}
	return strings.Join(parts, " and ")
}
