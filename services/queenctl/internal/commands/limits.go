package commands

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
)

func newLimits(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "limits",
		Short: "Set, show and delete the rate limits of a group",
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
		Short: "Replace the rate limits of a group",
		Long: `Limit the messages that a group gets: as a whole, in each partition, or both. The limits
hold over all brokers, and count redeliveries. A limit that you leave out is removed.`,
		Example: `  queenctl limits set calls --cg crm --rate 100 --partition-rate 5
  queenctl limits set digests --cg mailer --partition-rate 0.1 --allow-new`,
	}
	f := cmd.Flags()
	f.Float64Var(&limits.RatePerSecond, "rate", 0, "messages per second for the whole group")
	f.IntVar(&limits.Burst, "burst", 0, "how many of them may come at once (default one second's worth)")
	f.Float64Var(&limits.PartitionRatePerSecond, "partition-rate", 0, "messages per second for each partition")
	f.IntVar(&limits.PartitionBurst, "partition-burst", 0, "how many of them may come at once (default one second's worth)")
	allowNew := f.Bool("allow-new", false, "accept a group that does not exist yet")
	return a.onGroupOfQueue(cmd, func(scope client.Scope) (none client.GroupLimits, _ error) {
		if !f.Changed("rate") && !f.Changed("partition-rate") {
			return none, usagef("give --rate, --partition-rate or both; 'queenctl limits delete' removes the limits")
		}
		// The SDK would take a zero for no limit.
		for _, name := range []string{"rate", "burst", "partition-rate", "partition-burst"} {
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
	cmd := &cobra.Command{Use: "get QUEUE", Short: "Show the rate limits of a group", Example: "  queenctl limits get calls --cg crm"}
	return a.onGroupOfQueue(cmd, func(scope client.Scope) (client.GroupLimits, error) {
		if err := a.checkNames(cmd.Context(), scope); err != nil {
			return client.GroupLimits{}, err
		}
		return a.client.Limits(cmd.Context(), scope.Queue, scope.Group)
	})
}

func newLimitsDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "delete QUEUE", Short: "Remove the rate limits of a group", Example: "  queenctl limits delete calls --cg crm"}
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
	if len(parts) == 0 {
		return "no rate limits"
	}
	return strings.Join(parts, " and ")
}
