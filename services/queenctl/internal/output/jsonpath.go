package output

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// ErrNoMatch means that the path of -o jsonpath selects nothing in the output.
var ErrNoMatch = errors.New("the path matches nothing in the output, which -o json shows")

// pathStep matches .name, ["name"], [0], [-1], [*] or [] at the start of a path.
var pathStep = regexp.MustCompile(`^(?:\.([^.\[\]]+)|\.?\[(?:"([^"]*)"|'([^']*)'|(-?\d+)|\*?)\])`)

// step selects values inside one value.
type step func(Value) []Value

// parsePath parses a path such as .a[0].b. The braces and the $ of other tools are allowed.
func parsePath(text string) ([]step, error) {
	rest := text
	if strings.HasPrefix(rest, "{") && strings.HasSuffix(rest, "}") {
		rest = rest[1 : len(rest)-1]
	}
	if rest == "." || rest == "$" {
		return nil, nil
	}
	if rest = strings.TrimPrefix(rest, "$"); !strings.HasPrefix(rest, ".") {
		rest = "." + rest
	}
	var steps []step
	for rest != "" {
		match := pathStep.FindStringSubmatch(rest)
		if match == nil {
			return nil, fmt.Errorf("%q is not a path: use names and indexes, as in .a[0].b or .a[*].b", text)
		}
		steps = append(steps, newStep(match[1]+match[2]+match[3], match[4]))
		rest = rest[len(match[0]):]
	}
	return steps, nil
}

func newStep(name, index string) step {
	return func(v Value) []Value {
		if name != "" {
			if member, ok := v.Map()[name]; ok {
				return []Value{member}
			}
			return nil
		}
		if !v.IsArray() {
			return nil
		}
		elements := v.Array()
		if index == "" {
			return elements
		}
		i, err := strconv.Atoi(index)
		if i < 0 {
			i += len(elements)
		}
		if err != nil || i < 0 || i >= len(elements) {
			return nil
		}
		return elements[i : i+1]
	}
}

// selectPath returns the values at a path. It reports false if there are none, unless the path
// leads through an empty array, where it may well be right.
func selectPath(v Value, steps []step) ([]Value, bool) {
	values := []Value{v}
	for _, step := range steps {
		var next []Value
		for _, value := range values {
			next = append(next, step(value)...)
		}
		if len(next) == 0 {
			return nil, slices.ContainsFunc(values, func(v Value) bool { return v.Raw == "[]" })
		}
		values = next
	}
	return values, true
}
