// Package timeflag parses the times and durations that commands accept.
package timeflag

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/queenmq/queen/pkg/client/instant"
)

// Forms lists the accepted times, for help texts and errors.
const Forms = `RFC 3339, a date, epoch seconds, "5m ago", "now" or "beginning"`

var daysOrWeeks = regexp.MustCompile(`[\d.]+[dw]`)

// Parse reads what the broker reads, and also "beginning" and durations. Those count back from now, with or
// without "ago", and forward after "in" or "+".
func Parse(text string, now time.Time) (time.Time, error) {
	word := strings.TrimSpace(text)
	if at, ok := instant.Parse(word, now); ok {
		return at, nil
	}
	switch strings.ToLower(word) {
	case "beginning", "earliest", "start":
		return time.Unix(0, 0).UTC(), nil
	}
	sign, span := time.Duration(-1), strings.TrimPrefix(strings.TrimSuffix(word, "ago"), "-")
	if strings.HasPrefix(word, "in ") || strings.HasPrefix(word, "+") {
		sign, span = 1, strings.TrimPrefix(word, "in ")
	}
	// ParseDuration takes a 0 without a unit, which could as well mean the beginning.
	if d, err := ParseDuration(span); err == nil && word != "0" {
		return now.Add(sign * d).UTC(), nil
	}
	return time.Time{}, fmt.Errorf("%q is not a time: use %s; a date has hyphens, as in %s", text, Forms, now.UTC().Format(time.DateOnly))
}

// IsEnd reports whether the target of a seek means the end of the queue.
func IsEnd(text string) bool {
	word := strings.ToLower(strings.TrimSpace(text))
	return word == "now" || word == "end" || word == "latest"
}

// ParseDuration reads a duration that is not negative. It accepts the units of time.ParseDuration,
// and d and w for days and weeks.
func ParseDuration(text string) (time.Duration, error) {
	inHours := daysOrWeeks.ReplaceAllStringFunc(strings.TrimSpace(text), func(part string) string {
		n, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			n = math.NaN() // rejected below
		}
		if strings.HasSuffix(part, "w") {
			n *= 7
		}
		return strconv.FormatFloat(n*24, 'f', -1, 64) + "h"
	})
	d, err := time.ParseDuration(inHours)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%q is not a duration: use a number and a unit (ms, s, m, h, d or w), as in 90s or 1d12h", text)
	}
	return d, nil
}

// Time is the value of a flag that takes a time. It is zero if the flag was not given.
type Time struct{ time.Time }

// Set implements pflag.Value.
func (t *Time) Set(text string) (err error) {
	t.Time, err = Parse(text, time.Now())
	return err
}

// String returns the time in RFC 3339, or "" if it is zero.
func (t *Time) String() string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.RFC3339Nano)
}

// Type implements pflag.Value.
func (*Time) Type() string { return "time" }

// DurationVar adds a flag that takes a duration, in the units of ParseDuration.
func DurationVar(flags *pflag.FlagSet, target *time.Duration, name string, value time.Duration, usage string) {
	*target = value
	flags.Var((*duration)(target), name, usage)
}

// duration implements pflag.Value.
type duration time.Duration

func (d *duration) Set(text string) error {
	parsed, err := ParseDuration(text)
	*d = duration(parsed)
	return err
}

// String returns "" for zero, so that the help shows no default.
func (d *duration) String() string {
	if *d == 0 {
		return ""
	}
	return time.Duration(*d).String()
}

func (*duration) Type() string { return "duration" }
