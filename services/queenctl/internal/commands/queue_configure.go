package commands

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

// optionKind is the type of a queue option's flag.
type optionKind struct {
	name string
	// parse returns the value in the unit of the API.
	parse func(text string) (any, error)
}

var (
	secondsOption = durationOption(time.Second)
	millisOption  = durationOption(time.Millisecond)
	textOption    = optionKind{"string", func(text string) (any, error) { return text, nil }}
	boolOption    = optionKind{"bool", func(text string) (any, error) {
		value, err := strconv.ParseBool(text)
		if err != nil {
			return nil, errors.New("use true or false")
		}
		return value, nil
	}}
	intOption = optionKind{"int", func(text string) (any, error) {
		value, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("use a whole number up to %d", math.MaxInt32)
		}
		return value, nil
	}}
	factorOption = optionKind{"float", func(text string) (any, error) {
		value, err := strconv.ParseFloat(text, 64)
		if err != nil || !(value >= 1 && value <= math.MaxInt32) {
			return nil, fmt.Errorf("use a number from 1 to %d", math.MaxInt32)
		}
		return value, nil
	}}
)

// durationOption takes a duration, or a number that counts the unit.
func durationOption(unit time.Duration) optionKind {
	return optionKind{"duration", func(text string) (any, error) {
		count, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			d, err := timeflag.ParseDuration(text)
			if err != nil {
				return nil, err
			}
			if d%unit != 0 {
				return nil, fmt.Errorf("use a multiple of %s", unit)
			}
			count = int64(d / unit)
		}
		if count < 0 || count > math.MaxInt32 {
			return nil, fmt.Errorf("use 0 to %d times %s", math.MaxInt32, unit)
		}
		return count, nil
	}}
}

// optionFlag is a flag that sets queue options.
type optionFlag struct {
	flag    string
	kind    optionKind
	options []string
	// enables is an option without which this one has no effect. It is set unless the user sets it.
	enables string
	usage   string
	words   []string // the values that the shell completes
}

// optionValue is the pflag.Value of an optionFlag. It writes to the options that all flags share.
type optionValue struct {
	optionFlag
	typed map[string]any
}

func (v optionValue) Set(text string) error {
	value, err := v.kind.parse(text)
	if err != nil {
		return err
	}
	for _, option := range v.options {
		v.typed[option] = value
	}
	if _, set := v.typed[v.enables]; v.enables != "" && !set {
		v.typed[v.enables] = true
	}
	return nil
}

func (optionValue) String() string { return "" }
func (v optionValue) Type() string { return v.kind.name }

// typedOptions converts the values of the flags, and adds the options of the flags named in reset.
func typedOptions(typed map[string]any, reset []string) (options client.QueueOptions, err error) {
	for _, name := range reset {
		i := slices.IndexFunc(optionFlags, func(f optionFlag) bool { return f.flag == name })
		if i < 0 {
			return options, usagef("--reset %q: name the flag of an option, such as lease-time", name)
		}
		for _, option := range optionFlags[i].options {
			if typed[option] != nil {
				return options, usagef("--reset %s contradicts another flag, which sets %s", name, option)
			}
			typed[option] = nil
		}
	}
	encoded, err := json.Marshal(typed)
	if err != nil {
		return options, err
	}
	err = json.Unmarshal(encoded, &options)
	return options, err
}

func newQueueConfigure(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "configure QUEUE",
		Short: "Create a queue, or change its options",
		Long: `Create a queue, or change its options. Options without a flag keep their values.

A duration has a unit, as in 500ms, 45s or 7d. A plain number is seconds unless its
flag says otherwise. To turn something off, write --dlq=false.`,
		Example: `  queenctl queue configure orders --lease-time 45s --retention 7d
  queenctl queue configure orders --retry-limit 5 --retry-delay 1s --retry-backoff 2 --on-exhausted halt
  queenctl queue configure orders --reset lease-time,retention`,
		Args:              nameArgs(1, 1),
		ValidArgsFunction: completeArgs(a.completeQueues),
	}
	typed := map[string]any{}
	var names []string
	for _, f := range optionFlags {
		names = append(names, f.flag)
		if flag := cmd.Flags().VarPF(optionValue{f, typed}, f.flag, "", f.usage); f.kind.name == boolOption.name {
			flag.NoOptDefVal = "true"
		}
		if len(f.words) > 0 {
			completeFlag(cmd, f.flag, cobra.FixedCompletions(f.words, cobra.ShellCompDirectiveNoFileComp))
		}
	}
	reset := cmd.Flags().StringSlice("reset", nil, "return the options of these `flags` to their defaults")
	completeFlag(cmd, "reset", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp))

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		options, err := typedOptions(typed, *reset)
		if err != nil {
			return err
		}
		existed, err := a.queueExists(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		configured, err := a.client.ConfigureQueue(cmd.Context(), args[0], options)
		if err != nil {
			return err
		}
		a.warnAboutOptions(options, configured)
		if !existed {
			if !a.out.Tabular() { // the JSON does not tell, and the name may be misspelt
				a.out.Notef("Created queue %q.", args[0])
			}
			return a.out.Result(configured.Raw, "Created queue %q.", args[0])
		}
		return a.out.Result(configured.Raw, "Configured queue %q.", args[0])
	}
	return cmd
}

// warnAboutOptions names the options that were stored but do not do what the user asked for.
func (a *app) warnAboutOptions(sent client.QueueOptions, result client.Configured) {
	for _, warning := range result.Warnings {
		a.warnIfAny(warning.Option + ": " + warning.Message)
	}
	if sent.Priority != nil && *sent.Priority == 0 { // the broker warns only about other values
		a.warnIfAny("--priority has no effect")
	}
	stored := result.Options
	if (sent.RetryBackoff != nil || sent.RetryMaxDelay != nil) && stored.RetryDelayActive != nil && !*stored.RetryDelayActive {
		a.warnIfAny("--retry-backoff and --retry-max-delay have no effect until you set --retry-delay")
	}
	if sent.MinPopWaitTime != nil && stored.MinPopWaitTime != nil && *sent.MinPopWaitTime != *stored.MinPopWaitTime {
		a.warnIfAny("the broker has limited --min-pop-wait to " + stored.MinPopWaitTime.String())
	}
}
