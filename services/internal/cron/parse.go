package cron

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	robfig "github.com/robfig/cron/v3"
)

// MaxBytes limits the length of an expression.
const MaxBytes = 1024

// allowed completes the errors about an expression as a whole.
const allowed = `five fields are allowed (minute, hour, day of month, month, day of week), such as "0 9 * * mon-fri", ` +
	"or one of @hourly, @daily, @weekly, @monthly and @yearly"

var descriptors = []string{"@hourly", "@daily", "@midnight", "@weekly", "@monthly", "@yearly", "@annually"}

// field describes one field of an expression.
type field struct {
	name, values string
	maxStep      int
	option       robfig.ParseOption
}

var fields = [...]field{
	{"minute", "0 to 59", 60, robfig.Minute},
	{"hour", "0 to 23", 24, robfig.Hour},
	{"day of month", "1 to 31", 31, robfig.Dom},
	{"month", "1 to 12 or jan to dec", 12, robfig.Month},
	{"day of week", "0 to 7 or sun to sat", 7, robfig.Dow},
}

// itemSyntax matches one item of a list, and captures the bounds and the step. The library alone
// would accept empty items and "*-5".
var itemSyntax = regexp.MustCompile(`^(?:[*?]|([0-9a-z]+)(?:-([0-9a-z]+))?)(?:/([0-9]+))?$`)

// Expression is a parsed cron expression. It is safe for concurrent use.
type Expression struct {
	text string
	spec *robfig.SpecSchedule // matches wall-clock times, which are written as UTC
}

// Parse reads five fields, or a descriptor such as @daily. It rejects an expression that matches no
// date. The error says what is allowed.
func Parse(text string) (*Expression, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("longer than %d bytes", MaxBytes)
	}
	standard, err := standardForm(text)
	if err != nil {
		return nil, err
	}
	parsed, err := robfig.ParseStandard(standard)
	spec, ok := parsed.(*robfig.SpecSchedule)
	if err != nil || !ok {
		return nil, errors.New(allowed)
	}
	spec.Location = time.UTC
	e := &Expression{text: strings.Join(strings.Fields(text), " "), spec: spec}
	if e.match(time.Unix(0, 0).UTC()).IsZero() {
		return nil, errors.New("never matches: none of its months has any of its days")
	}
	return e, nil
}

// String returns the expression as it was given, with one blank between the fields.
func (e *Expression) String() string { return e.text }

// standardForm checks the words of an expression and returns it as the library reads it.
func standardForm(text string) (string, error) {
	words := strings.Fields(strings.ToLower(text))
	switch {
	case len(words) == 1 && slices.Contains(descriptors, words[0]):
		return words[0], nil
	case len(words) > 0 && strings.Contains(words[0], "tz="):
		return "", errors.New(`a zone belongs in "timezone"; ` + allowed)
	case len(words) > 0 && strings.HasPrefix(words[0], "@"):
		return "", errors.New("unknown descriptor; " + allowed)
	case len(words) != len(fields):
		return "", fmt.Errorf("has %d fields; %s", len(words), allowed)
	}
	for i, f := range fields {
		standard, ok := f.read(words[i])
		if !ok {
			return "", fmt.Errorf("the %s is %.40q; allowed are *, %s, rising ranges, lists, and steps from 1 to %d",
				f.name, strings.Fields(text)[i], f.values, f.maxStep)
		}
		words[i] = standard
	}
	return strings.Join(words, " "), nil
}

// read checks one field and returns it as the library reads it. It rejects a step beyond the
// field's range, because "*/90" does not mean every 90 minutes.
func (f field) read(word string) (standard string, ok bool) {
	items := strings.Split(word, ",")
	for i, item := range items {
		m := itemSyntax.FindStringSubmatch(item)
		if m == nil {
			return "", false
		}
		step := 1
		if m[3] != "" {
			step, _ = strconv.Atoi(m[3]) // an overflow gives the largest number
		}
		if step < 1 || step > f.maxStep {
			return "", false
		}
		if f.option == robfig.Dow {
			items[i] = withSundayAsZero(item, m[1], m[2], step)
		}
	}
	standard = strings.Join(items, ",")
	_, err := robfig.NewParser(f.option).Parse(standard)
	return standard, err == nil
}

var weekdays = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// withSundayAsZero rewrites an item that ends on Sunday, such as "7", "5-7" or "sat-sun". The
// library knows Sunday only as the first day of the week.
func withSundayAsZero(item, low, high string, step int) string {
	const sunday = 7
	first, err := strconv.Atoi(low)
	if err != nil {
		first = slices.Index(weekdays, low)
	}
	toSunday := high == "7" || high == "sun" && first != 0
	switch {
	case first == sunday && (high == "" || toSunday):
		return "0"
	case !toSunday:
		return item
	case (sunday-first)%step == 0:
		return fmt.Sprintf("%s-6/%d,0", low, step)
	}
	return fmt.Sprintf("%s-6/%d", low, step)
}
