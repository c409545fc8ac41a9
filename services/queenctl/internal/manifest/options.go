package manifest

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/queenmq/queen/pkg/client"
)

// option describes an option of a queue or webhook. The API has no dry run for them, so a manifest can be
// checked and compared beforehand only with a copy of its rules. A test compares it with a broker.
type option struct {
	name     string
	fallback any
	read     func(*yaml.Node) (any, error)
}

func optionNames(options []option) []string {
	names := make([]string, len(options))
	for i, o := range options {
		names[i] = o.name
	}
	return names
}

// allOptions returns every option with the API's name and unit.
func allOptions(o client.QueueOptions) (map[string]any, error) {
	var given map[string]any
	err := convert(o, &given)
	return withBuiltIn(given), err
}

// withBuiltIn returns all options, with the built-in default for each one that given lacks.
func withBuiltIn(given map[string]any) map[string]any {
	all := map[string]any{}
	for _, o := range options {
		all[o.name] = o.fallback
	}
	maps.Copy(all, given)
	return withComparableWeights(all)
}

// stored returns the options that a queue has after a write of given. base has the values of those that given omits.
func stored(base, given map[string]any) map[string]any {
	all := maps.Clone(base)
	maps.Copy(all, given)
	number := func(name string) float64 { n, _ := all[name].(float64); return n }
	for name, to := range clamps {
		all[name] = min(max(number(name), to.lowest), to.highest)
	}
	return withComparableWeights(all)
}

func withoutNulls(options map[string]any) map[string]any {
	options = maps.Clone(options)
	maps.DeleteFunc(options, func(_ string, value any) bool { return value == nil })
	return options
}

// written returns the options of an existing queue after a write of given, as queen.configure_queue_v3 decides them.
func written(before, defaults, given map[string]any, merge bool) map[string]any {
	after := maps.Clone(before)
	for name, fallback := range defaults {
		if _, named := given[name]; named || !merge && !survivesOmission(name, before[name], fallback) {
			after[name] = fallback
		}
	}
	after = stored(after, withoutNulls(given))
	ages := []string{"retentionSeconds", "completedRetentionSeconds"}
	omitted := slices.DeleteFunc(slices.Clone(ages), func(name string) bool { _, named := given[name]; return named })
	if before["retentionEnabled"] != true && after["retentionEnabled"] == true && (!merge || len(omitted) < len(ages)) {
		for _, name := range omitted {
			after[name] = 0.0
		}
	}
	return after
}

// survivesOmission is the rule of queen.queue_kept_options_v1.
func survivesOmission(name string, value, fallback any) bool {
	switch name {
	case "onExhausted":
		return value == "halt"
	case "deadLetterQueue", "dlqAfterMaxRetries":
		return value == true
	case "maxSize", "maxDeliveries":
		return seconds(value) > 0
	case "dedupWindowSeconds":
		return seconds(value) > seconds(fallback)
	case "retentionEnabled":
		return value != true
	case "retentionSeconds", "completedRetentionSeconds", "maxWaitTimeSeconds":
		return seconds(value) == 0 || seconds(fallback) > 0 && seconds(fallback) <= seconds(value)
	}
	return name == "partitionIdleSeconds"
}

// readNumber reads decimal digits, so that 010 is ten and not YAML's octal eight.
func readNumber(n *yaml.Node) (float64, error) {
	return strconv.ParseFloat(strings.ReplaceAll(n.Value, "_", ""), 64)
}

// integer returns the reader of an integer from lowest up. unit is 0 unless it is a duration.
func integer(lowest float64, unit time.Duration) func(*yaml.Node) (any, error) {
	return integerUpTo(lowest, math.MaxInt32, unit)
}

func integerUpTo(lowest, highest float64, unit time.Duration) func(*yaml.Node) (any, error) {
	units := map[time.Duration]string{time.Second: " of seconds", time.Millisecond: " of milliseconds"}[unit]
	return func(n *yaml.Node) (any, error) {
		number, err := readNumber(n)
		if err == nil && number == math.Trunc(number) && number >= lowest && number <= highest {
			return float64(int64(number)), nil
		}
		if d, err := time.ParseDuration(n.Value); err == nil && unit > 0 && d > 0 && d%unit == 0 {
			return nil, fmt.Errorf("it must be a number%s, so write %d", units, int64(d/unit))
		}
		return nil, fmt.Errorf("it must be a whole number%s from %.0f to %.0f", units, lowest, highest)
	}
}

var readFactor = numberBetween(1, math.MaxInt32)

func numberBetween(lowest, highest float64) func(*yaml.Node) (any, error) {
	return func(n *yaml.Node) (any, error) {
		if number, err := readNumber(n); err == nil && number >= lowest && number <= highest {
			return number, nil
		}
		return nil, fmt.Errorf("it must be a number from %s to %.0f", strconv.FormatFloat(lowest, 'f', -1, 64), highest)
	}
}

func readBool(n *yaml.Node) (any, error) {
	switch strings.ToLower(n.Value) {
	case "true", "yes", "on":
		return true, nil
	case "false", "no", "off":
		return false, nil
	}
	return nil, errors.New("it must be true or false")
}

func oneOf(words ...string) func(*yaml.Node) (any, error) {
	return func(n *yaml.Node) (any, error) {
		if word, ok := find(n.Value, words); ok {
			return word, nil
		}
		return nil, errors.New("it must be " + strings.Join(words, " or "))
	}
}

func readLabel(n *yaml.Node) (any, error) { return n.Value, checkName(n, false) }
