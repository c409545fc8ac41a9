package config

import (
	"errors"
	"os"
	"reflect"
	"strings"
)

// Validator is implemented by configuration structs whose fields have rules that tags cannot express.
// Several problems are joined with errors.Join.
type Validator interface{ Validate() error }

// Resolver is implemented by configuration structs that derive some fields from others. Load calls
// Resolve before Validate.
type Resolver interface{ Resolve() }

// Load fills the structs that specs point to from the environment and validates them. The error is
// an *Error that lists every problem, including unknown variables that resemble security settings.
//
// A field names its variable with `envconfig:"NAME"` and its default with `default:"…"`. A
// `defaults:"NAME=…"` tag on the enclosing struct field overrides the default. Secrets are used
// verbatim, other strings lose a trailing carriage return, and both may be empty. All other types
// are trimmed and use the default if the variable is blank. A time.Duration is given in
// milliseconds.
//
// A whole number outside `between:"low,high"` is an error. Otherwise one below `floor:"…"` is raised
// and one above `ceiling:"…"` is lowered. A floor that equals low raises every smaller number, so none is
// an error. WarnUnknown logs these changes.
func Load(specs ...any) error {
	var problems []error
	for _, f := range allFields(specs) {
		problems = append(problems, split(errors.Join(f.load(), f.conflict()))...)
	}
	for _, spec := range specs {
		visitStructs(reflect.ValueOf(spec), Resolver.Resolve)
	}
	for _, spec := range specs {
		visitStructs(reflect.ValueOf(spec), func(v Validator) { problems = append(problems, split(v.Validate())...) })
	}
	if problems = append(problems, nearMisses(os.Environ(), specs)...); len(problems) == 0 {
		return nil
	}
	return &Error{Problems: problems}
}

// Given reports whether a variable is set and not blank. A Resolver can tell a default from a choice with it.
func Given(name string) bool { return strings.TrimSpace(os.Getenv(name)) != "" }

// visitStructs calls visit for a struct and for its nested structs, if they implement T.
func visitStructs[T any](v reflect.Value, visit func(T)) {
	if spec, ok := v.Interface().(T); ok {
		visit(spec)
	}
	v = reflect.Indirect(v)
	for i := range v.NumField() {
		ft, fv := v.Type().Field(i), v.Field(i)
		// Skip embedded structs, whose promoted methods were already called.
		if ft.IsExported() && !ft.Anonymous && fv.Kind() == reflect.Struct && fv.CanAddr() {
			visitStructs(fv.Addr(), visit)
		}
	}
}

// split flattens joined errors, so that each problem gets its own line.
func split(err error) []error {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var all []error
	for _, e := range joined.Unwrap() {
		all = append(all, split(e)...)
	}
	return all
}
