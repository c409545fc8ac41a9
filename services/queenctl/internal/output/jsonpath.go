package output

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// ErrNoMatch means that the path of -o jsonpath selects nothing in the output.
var ErrNoMatch = errors.New("the path matches nothing in the output, which -o json shows")

// pathStep matches .name, ["name"], [0] or [*] at the start of a path.
var pathStep = regexp.MustCompile(`^(?:\.([^.\[\]]+)|\.?\[(?:"([^"]+)"|(\d{1,9})|\*)\])`)

// step selects the member with a name, else the element at an index, else all elements.
type step struct{ name, index string }

// parsePath parses a path such as .a[0].b. A dot alone selects the whole value.
func parsePath(text string) ([]step, error) {
	if text == "." {
		return nil, nil
	}
	var steps []step
	for rest := text; rest != "" || steps == nil; {
		match := pathStep.FindStringSubmatch(rest)
		if match == nil {
			return nil, fmt.Errorf("%q is not a path: use names and indexes, as in .a[0].b or .a[*].b", text)
		}
		steps = append(steps, step{name: match[1] + match[2], index: match[3]})
		rest = rest[len(match[0]):]
	}
	return steps, nil
}

func (s step) selectIn(v Value) []Value {
	var selected Value
	switch {
	case s.name != "":
		selected = v.Map()[s.name]
	case v.IsArray() && s.index == "":
		return v.Array()
	case v.IsArray():
		selected = v.Get(s.index)
	}
	if !selected.Exists() {
		return nil
	}
	return []Value{selected}
}

// selectPath returns the values at a path. It reports false if there are none, unless the path
// leads through an empty array, where it may well be right.
func selectPath(v Value, steps []step) ([]Value, bool) {
	values := []Value{v}
	for _, step := range steps {
		var next []Value
		for _, value := range values {
			next = append(next, step.selectIn(value)...)
		}
		if len(next) == 0 {
			return nil, slices.ContainsFunc(values, func(v Value) bool { return v.Raw == "[]" })
		}
		values = next
	}
	return values, true
}
