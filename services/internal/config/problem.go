package config

import (
	"fmt"
	"strings"
)

// ValueError reports an invalid value of one variable.
type ValueError struct {
	Name    string // variable
	Value   string // offending value, already masked where it is a secret
	Allowed string // description of the allowed values
}

// Error names the variable, its value and what is allowed.
func (p *ValueError) Error() string {
	return fmt.Sprintf("%s=%q: %s is allowed", p.Name, p.Value, p.Allowed)
}

// Error holds all problems of a configuration.
type Error struct{ Problems []error }

// Error lists the problems, one per line.
func (e *Error) Error() string {
	var b strings.Builder
	if len(e.Problems) == 1 {
		b.WriteString("configuration: 1 problem")
	} else {
		fmt.Fprintf(&b, "configuration: %d problems", len(e.Problems))
	}
	for _, p := range e.Problems {
		b.WriteString("\n  ")
		b.WriteString(strings.ReplaceAll(p.Error(), "\n", "\n    "))
	}
	return b.String()
}

// Unwrap gives errors.Is and errors.As access to the problems.
func (e *Error) Unwrap() []error { return e.Problems }
