package config

import (
	"encoding"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/kelseyhightower/envconfig"
)

// Struct tags of a configuration field, in addition to envconfig's `envconfig` (the variable name)
// and `default`.
const (
	tagAlias   = "alias"   // further names, comma separated, in order of preference
	tagSecret  = "secret"  // "true": never printed
	tagAllowed = "allowed" // comma separated values; blanks and case do not matter
	tagWithout = "without" // variables that replace this one, comma separated; setting both is an error
	// The bounds of a whole number are in the unit of its variable.
	tagBetween = "between" // "low,high": a value outside is an error
	tagFloor   = "floor"   // a valid value below it is raised
	tagCeiling = "ceiling" // a valid value above it is lowered
	// tagDefaults on a nested struct overrides the defaults of its variables, as comma-separated
	// NAME=value. It lets services share a struct but use different defaults.
	tagDefaults = "defaults"
)

// field is one leaf of a configuration struct.
type field struct {
	name    string
	aliases []string
	def     string
	secret  bool
	choices []string
	without []string
	tag     reflect.StructTag
	value   reflect.Value
}

// fieldsOf lists the leaves of the struct that spec points to. It descends into nested structs and
// skips fields without a variable name.
func fieldsOf(spec any) []field {
	v := reflect.ValueOf(spec).Elem()
	var fields []field
	for i := range v.NumField() {
		ft, fv := v.Type().Field(i), v.Field(i)
		if !ft.IsExported() {
			continue
		}
		name := ft.Tag.Get("envconfig")
		if name == "" {
			if fv.Kind() == reflect.Struct {
				nested := fieldsOf(fv.Addr().Interface())
				override(nested, list(ft.Tag.Get(tagDefaults)))
				fields = append(fields, nested...)
			}
			continue
		}
		fields = append(fields, field{
			name: name, aliases: list(ft.Tag.Get(tagAlias)), def: ft.Tag.Get("default"),
			secret:  ft.Tag.Get(tagSecret) == "true" || fv.Type() == reflect.TypeFor[Secret](),
			choices: list(ft.Tag.Get(tagAllowed)), without: list(ft.Tag.Get(tagWithout)), tag: ft.Tag, value: fv,
		})
	}
	return fields
}

// allFields lists the leaves of several structs.
func allFields(specs []any) []field {
	var fields []field
	for _, spec := range specs {
		fields = append(fields, fieldsOf(spec)...)
	}
	return fields
}

// override replaces the defaults of the named fields.
func override(fields []field, defaults []string) {
	for _, entry := range defaults {
		name, def, _ := strings.Cut(entry, "=")
		for i := range fields {
			if fields[i].name == name {
				fields[i].def = def
			}
		}
	}
}

func list(s string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, ",")
}

func isText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// isString reports whether the field is a plain string, for which a blank value is kept instead of
// selecting the default.
func (f field) isString() bool {
	return f.value.Kind() == reflect.String && f.choices == nil && !isText(f.value.Type())
}

// source returns the variable that supplies the value, and whether it is set. Among aliases, the
// first non-blank one wins. A blank variable counts as unset, except for a plain string without
// aliases.
func (f field) source() (string, bool) {
	for _, name := range append([]string{f.name}, f.aliases...) {
		if _, set := os.LookupEnv(name); Given(name) || set && f.isString() && f.aliases == nil {
			return name, true
		}
	}
	return f.name, false
}

// conflict returns an error if both this variable and one that replaces it are set.
func (f field) conflict() error {
	name, _ := f.source()
	if i := slices.IndexFunc(f.without, Given); i >= 0 && Given(name) {
		return fmt.Errorf("%s and %s are both set: only one of them is allowed", name, f.without[i])
	}
	return nil
}

// load sets the field to its variable, or else to its default. An invalid value leaves the default too, so that
// validation does not report the same variable again.
func (f field) load() error {
	name, given := f.source()
	if !given {
		return f.setDefault()
	}
	// envconfig stops at its first error, and Load has to report all of them, so it gets a struct with only this field.
	holder := reflect.New(reflect.StructOf([]reflect.StructField{{
		Name: "Value", Type: reflect.TypeFor[field](), Tag: reflect.StructTag(fmt.Sprintf("envconfig:%q", name)),
	}}))
	holder.Elem().Field(0).Set(reflect.ValueOf(f))
	var invalid *envconfig.ParseError
	if err := envconfig.Process("", holder.Interface()); !errors.As(err, &invalid) {
		return err
	}
	shown := TrimCR(invalid.Value)
	if f.secret {
		shown = mask(invalid.Value)
	}
	return errors.Join(&ValueError{Name: name, Value: shown, Allowed: invalid.Err.Error()}, f.setDefault())
}

func (f field) setDefault() error {
	if f.value.SetZero(); f.def == "" {
		return nil
	}
	if err := f.Decode(f.def); err != nil {
		return fmt.Errorf("default of %w", &ValueError{Name: f.name, Value: f.def, Allowed: err.Error()})
	}
	return nil
}
