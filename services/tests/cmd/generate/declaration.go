package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const declarationPath = "services/internal/wire/queue_options.yaml"

type declaration struct {
	Options []option
	Section string `yaml:"-"` // the part of a file that is being generated
}

type option struct {
	Definition `yaml:"option"`
	// Flag is optional. It gives the option Also the same value, and switches the option Enables on.
	Flag *struct{ Name, Also, Enables, Usage string }
	// Form is optional, and has members of Option in the dashboard's catalog.ts.
	Form map[string]any
	Doc  struct {
		Section, Text string // the table in docs/reference/options.md, and the description in Markdown
		Range         string // replaces the text that follows from Definition
		DefaultNote   string `yaml:"defaultNote"`
	}
}

// Definition has the names and the values of an option.
type Definition struct {
	Name, Field string   // in the API and in the SDK
	Type        string   // integer, factor, boolean, text, enum or weights
	Words       []string // the values of an enum
	Unit        string   // seconds or milliseconds, for an integer that is a duration
	Default     any
	Negative    bool // integers below 0 are accepted
	ClampMin    *int `yaml:"clampMin"`
	ClampMax    *int `yaml:"clampMax"`
}

// kind has the names that the generated files use for a type with a unit.
type kind struct{ JSON, Wire, Go, Flag, Reader, Unit, FormUnit string }

// Python returns the type of a value that is not a time.
func (k kind) Python() string {
	return map[string]string{"integer": "int", "number": "float", "boolean": "bool", "string": "str", "object": "dict[str, int]"}[k.JSON]
}

var kinds = map[[2]string]kind{
	{"integer"}:                 {"integer", "OptionInteger", "int", "intOption", "", "", ""},
	{"integer", "seconds"}:      {"integer", "OptionInteger", "time.Duration", "secondsOption", "", "time.Second", "seconds"},
	{"integer", "milliseconds"}: {"integer", "OptionInteger", "time.Duration", "millisOption", "", "time.Millisecond", "ms"},
	{"factor"}:                  {"number", "OptionFactor", "float64", "factorOption", "readFactor", "", ""},
	{"boolean"}:                 {"boolean", "OptionBoolean", "bool", "boolOption", "readBool", "", ""},
	{"text"}:                    {"string", "OptionLabel", "string", "textOption", "readLabel", "", ""},
	{"weights"}:                 {"object", "OptionWeights", "map[string]int", "weightsOption", "readWeights", "", ""},
	{"enum"}:                    {"string", "", "string", "textOption", "", "", ""},
}

func readDeclaration() (d declaration, err error) {
	text, err := os.ReadFile(declarationPath)
	if err != nil {
		return d, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&d); err != nil {
		return d, fmt.Errorf("read %s: %w", declarationPath, err)
	}
	for _, o := range d.Options {
		if o.Kind() == (kind{}) || o.Default == nil || o.Field == "" || o.Doc.Text == "" {
			return d, fmt.Errorf("option %q needs a known type and unit, a default, a field and a text", o.Name)
		}
	}
	return d, nil
}

// WithoutLabels returns the options of a response's member "options". The labels stand beside it.
func (d declaration) WithoutLabels() []option {
	return slices.DeleteFunc(slices.Clone(d.Options), func(o option) bool { return o.Name == "namespace" || o.Name == "task" })
}

func (o option) Kind() kind { return kinds[[2]string{o.Type, o.Unit}] }

var markup = regexp.MustCompile("[`*]|" + `\[(.*?)\]\(.*?\)`)

// Sentences returns the text without Markdown.
func (o option) Sentences() string { return markup.ReplaceAllString(o.Doc.Text, "$1") }

// Description returns the sentences and the unit, for openapi.yaml and the SDKs.
func (o option) Description() string {
	if o.Unit != "" {
		return o.Sentences() + " In whole " + o.Unit + "."
	}
	return o.Sentences()
}

var capital = regexp.MustCompile(`[A-Z]`)

// SnakeName returns the option's name in Python.
func (o option) SnakeName() string { return strings.ToLower(capital.ReplaceAllString(o.Name, "_$0")) }

// FormEntry returns Form, with what follows from Definition for the members that it lacks.
func (o option) FormEntry() map[string]any {
	entry := map[string]any{"key": o.Name, "default": o.Default}
	if o.Unit != "" {
		entry["unit"] = o.Kind().FormUnit
	}
	if o.ClampMax != nil {
		entry["max"] = o.ClampMax
	}
	if o.Type == "factor" {
		entry["min"], entry["fractions"] = 1, true
	}
	maps.Copy(entry, o.Form)
	return entry
}
