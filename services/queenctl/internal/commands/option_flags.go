package commands

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

// optionKind is the type of an option's flag.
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
	weightsOption = optionKind{"weights", parseWeights}
)

// parseWeights reads a list such as vip=10,trial=2, or a JSON object for names that have such characters.
func parseWeights(text string) (any, error) {
	weights := map[string]int{}
	mistake := errors.New(`use shares with whole numbers, as in vip=10,trial=2 or {"vip":10}`)
	if text = strings.TrimSpace(text); strings.HasPrefix(text, "{") || text == "" {
		if json.Unmarshal([]byte(cmp.Or(text, "{}")), &weights) != nil {
			return nil, mistake
		}
		return weights, nil
	}
	for entry := range strings.SplitSeq(text, ",") {
		share, number, _ := strings.Cut(entry, "=")
		share = strings.TrimSpace(share)
		weight, err := strconv.Atoi(strings.TrimSpace(number))
		if _, twice := weights[share]; err != nil || twice {
			return nil, mistake
		}
		weights[share] = weight
	}
	return weights, nil
}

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
			return nil, fmt.Errorf("use a duration from 0 to %s", math.MaxInt32*unit)
		}
		return count, nil
	}}
}

// optionFlag is a flag that sets options of the API.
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

// addOptionFlags adds the flags and --reset. The returned function decodes their values as JSON into
// the SDK's options, with null for those that are reset.
func addOptionFlags(cmd *cobra.Command, flags []optionFlag) (decode func(options any) error) {
	typed := map[string]any{}
	var names []string
	for _, f := range flags {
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
	return func(options any) error {
		if err := resetOptions(typed, flags, *reset); err != nil {
			return err
		}
		encoded, err := json.Marshal(typed)
		if err != nil {
			return err
		}
		return json.Unmarshal(encoded, options)
	}
}

// resetOptions sets the options of the flags named in reset to nil.
func resetOptions(typed map[string]any, flags []optionFlag, reset []string) error {
	for _, name := range reset {
		i := slices.IndexFunc(flags, func(f optionFlag) bool { return f.flag == name })
		if i < 0 {
			return usagef("--reset %q: name the flag of an option, such as retry-limit", name)
		}
		for _, option := range flags[i].options {
			if typed[option] != nil {
				return usagef("--reset %s contradicts another flag, which sets %s", name, option)
			}
			typed[option] = nil
		}
	}
	return nil
}
