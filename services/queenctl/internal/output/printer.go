// Package output prints the results of commands in the format that the user chose. It keeps
// numbers exact, and escapes the characters that a terminal would act on.
//
// A function that takes a value accepts anything that encoding/json can encode. Pass the broker's
// response as a json.RawMessage to print it without loss.
package output

import (
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/tidwall/gjson"
)

// Format is a value of the -o flag.
type Format string

// The formats. New reads "jsonl" as NDJSON.
const (
	Table    Format = "table"
	Wide     Format = "wide"
	JSON     Format = "json"
	NDJSON   Format = "ndjson"
	YAML     Format = "yaml"
	Raw      Format = "raw"
	JSONPath Format = "jsonpath"
)

// Options says how a Printer prints.
type Options struct {
	// Format is the text of the -o flag. Empty means a table on a terminal, and JSON elsewhere.
	Format string
	// Quiet drops confirmations, notes and progress. Data and warnings are still printed.
	Quiet     bool
	NoHeaders bool
	Color     bool
	// Terminal and ErrTerminal say whether standard output and standard error are terminals.
	Terminal, ErrTerminal bool
}

// Printer writes to standard output and standard error. It is safe for concurrent use.
type Printer struct {
	options Options
	format  Format
	path    []step

	mu             sync.Mutex // protects the writers and progressShown
	stdout, stderr io.Writer
	progressShown  bool
}

// New returns a printer, or an error if the format is unknown.
func New(stdout, stderr io.Writer, options Options) (*Printer, error) {
	p := &Printer{options: options, stdout: stdout, stderr: stderr}
	name, path, hasPath := strings.Cut(options.Format, "=")
	p.format = Format(strings.ToLower(name))
	switch {
	case options.Format == "" && options.Terminal:
		p.format = Table
	case options.Format == "":
		p.format = JSON
	case p.format == JSONPath:
		var err error
		p.path, err = parsePath(path)
		return p, err
	case p.format == "jsonl":
		p.format = NDJSON
	}
	switch p.format {
	case Table, Wide, JSON, NDJSON, YAML, Raw:
		if !hasPath {
			return p, nil
		}
	}
	return nil, fmt.Errorf("unknown format %q: use table, wide, json, ndjson, jsonl, yaml, raw or jsonpath=.a[0].b", options.Format)
}

// Format returns the format in effect.
func (p *Printer) Format() Format { return p.format }

// Tabular reports whether the format is table or wide, which are meant for people.
func (p *Printer) Tabular() bool { return p.format == Table || p.format == Wide }

// Structured reports whether the user asked with -o for a format that is meant for programs.
func (p *Printer) Structured() bool { return p.options.Format != "" && !p.Tabular() }

// Object prints one value. A table has a line for each field or, without fields, for each member
// at any depth.
func (p *Printer) Object(v any, fields ...Column) error {
	value, err := parse(v)
	if err != nil {
		return err
	}
	if p.Tabular() {
		return p.write(p.describe(value, fields))
	}
	return p.document(value)
}

// Rows prints a response that holds an array at path, or is an array if path is empty. A table and
// NDJSON have a line for each element. The other formats show the whole response.
func (p *Printer) Rows(v any, path string, columns ...Column) error {
	value, err := parse(v)
	if err != nil {
		return err
	}
	if !p.Tabular() && p.format != NDJSON {
		return p.document(value)
	}
	if path != "" {
		value = value.Get(path)
	}
	list := p.List(columns...)
	for _, row := range value.Array() {
		if err := list.add(row); err != nil {
			return err
		}
	}
	return list.Close()
}

// Line prints one value of a stream at once, as a line of JSON. Only -o yaml and -o jsonpath
// change that.
func (p *Printer) Line(v any) error {
	value, err := parse(v)
	if err != nil {
		return err
	}
	switch p.format {
	case JSONPath:
		return p.document(value)
	case YAML:
		text, err := yamlDocument(value)
		if err != nil {
			return err
		}
		return p.write(append([]byte("---\n"), text...))
	}
	return p.write(jsonLine(value))
}

// JSONLine prints v as a line of JSON, whatever the format is.
func (p *Printer) JSONLine(v any) error {
	value, err := parse(v)
	if err != nil {
		return err
	}
	return p.write(jsonLine(value))
}

// Result reports a change: as a line of text instead of a table, and as v in the other formats.
// With -q it prints only what -o asks for.
func (p *Printer) Result(v any, format string, args ...any) error {
	if p.Tabular() || p.options.Quiet {
		return p.Summary(v, format, args...)
	}
	return p.Object(v)
}

// Summary is Result for a line that scripts read, such as "queued=3". It prints the text in a pipe
// too, and v only if -o asks for it.
func (p *Printer) Summary(v any, format string, args ...any) error {
	switch {
	case p.Structured():
		return p.Object(v)
	case p.options.Quiet:
		return nil
	}
	return p.write([]byte(Escape(fmt.Sprintf(format, args...)) + "\n"))
}

// Printf prints text in every format. It escapes control characters other than line feeds and tabs.
func (p *Printer) Printf(format string, args ...any) error {
	return p.write([]byte(escapeLines(fmt.Sprintf(format, args...))))
}

// Notef prints a line on standard error, unless -q is set.
func (p *Printer) Notef(format string, args ...any) {
	if !p.options.Quiet {
		p.Logf(format, args...)
	}
}

// Warnf prints a line on standard error after the program's name, even with -q.
func (p *Printer) Warnf(format string, args ...any) { p.Logf("queenctl: "+format, args...) }

// Logf prints a line on standard error, even with -q.
func (p *Printer) Logf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clearProgress()
	_, _ = io.WriteString(p.stderr, Escape(fmt.Sprintf(format, args...))+"\n")
}

// document prints a whole value in a format other than a table.
func (p *Printer) document(v Value) error {
	var text []byte
	var err error
	switch p.format {
	case JSON:
		text, err = jsonIndented(v, "")
		text = append(text, '\n')
	case YAML:
		text, err = yamlDocument(v)
	case Raw:
		text = p.rawLine(v)
	case JSONPath:
		selected, ok := selectPath(v, p.path)
		if !ok {
			return fmt.Errorf("-o %s: %w", p.options.Format, ErrNoMatch)
		}
		for _, value := range selected {
			text = append(text, p.rawLine(value)...)
		}
	default:
		text = jsonLine(v)
	}
	if err != nil {
		return err
	}
	return p.write(text)
}

// rawLine returns a string without its quotes, and any other value as compact JSON.
func (p *Printer) rawLine(v Value) []byte {
	switch {
	case v.Type != gjson.String:
		return jsonLine(v)
	case p.options.Terminal:
		return []byte(escapeLines(v.Str) + "\n")
	}
	return []byte(v.Str + "\n")
}

func (p *Printer) write(text []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.options.Terminal {
		p.clearProgress()
	}
	if _, err := p.stdout.Write(text); err != nil {
		return fmt.Errorf("write the output: %w", err)
	}
	return nil
}
