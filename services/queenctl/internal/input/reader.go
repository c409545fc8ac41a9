package input

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"golang.org/x/text/encoding"
)

// Format is the layout of the records in a text.
type Format string

// The formats. Detect chooses one of the others by the start of the text.
const (
	Detect    Format = "auto"
	JSONLines Format = "jsonl"
	JSONArray Format = "array"
	CSV       Format = "csv"
)

// likelyLines is JSON Lines, unless the text starts with an array that spans lines, which would become one payload.
const likelyLines Format = "likely jsonl"

// likelyArray is Detect, except that a single line that is an array holds the records, whatever its items are.
const likelyArray Format = "likely array"

// ParseFormat returns the format with this name or a usual synonym.
func ParseFormat(name string) (Format, error) {
	switch strings.ToLower(name) {
	case "auto":
		return Detect, nil
	case "jsonl", "ndjson", "lines":
		return JSONLines, nil
	case "array", "json":
		return JSONArray, nil
	case "csv", "tsv":
		return CSV, nil
	}
	return "", fmt.Errorf("unknown format %q; use auto, jsonl, array or csv", name)
}

// FormatOf returns the format that a file name implies. Files named .json have either JSON format.
func FormatOf(file string) Format {
	switch strings.ToLower(filepath.Ext(file)) {
	case ".jsonl", ".ndjson":
		return likelyLines
	case ".json":
		return likelyArray
	case ".csv", ".tsv":
		return CSV
	}
	return Detect
}

// Options say how to read records. The zero value detects everything.
type Options struct {
	Format Format
	// Encoding is that of input without a byte order mark. The default is UTF-8.
	Encoding encoding.Encoding
	// Delimiter separates the fields of CSV. Zero detects a comma, a semicolon, a tab or a bar.
	Delimiter rune
	// JSONColumns names the columns of CSV whose fields are JSON. Other fields become strings.
	JSONColumns []string
	// MaxRecordBytes limits one record. The default is MaxBytes.
	MaxRecordBytes int
	// Warnf, if set, reports input that is valid but probably not meant as it is read.
	Warnf func(format string, args ...any)
}

// Record is one JSON value of the input. A row of CSV is an object.
type Record struct {
	// Line is where the record starts, counted from 1.
	Line int
	// Data has the bytes of the input, except that a value over several lines is compacted.
	Data json.RawMessage
}

// LineError is a fault in the input.
type LineError struct {
	Line int
	// Start is the first line of the record that has the fault, or zero.
	Start int
	// Skippable says that the fault is confined to one record, so that Next can be called again.
	Skippable bool
	Err       error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

func (e *LineError) Unwrap() error { return e.Err }

// Reader reads records one at a time, in memory that does not grow with the input.
type Reader struct {
	source  io.Reader
	options Options
	text    *lineReader
	next    func() (Record, error)
	// errDamaged is the error for a record that is not valid in its encoding.
	errDamaged error
}

// NewReader returns a reader of the records in r.
func NewReader(r io.Reader, options Options) *Reader {
	if options.Warnf == nil {
		options.Warnf = func(string, ...any) {}
	}
	return &Reader{source: r, options: options}
}

// Next returns the next record, io.EOF after the last one, or a [*LineError].
func (r *Reader) Next() (record Record, err error) {
	if r.next == nil {
		err = r.start()
	}
	if err == nil && r.text.damaged == 0 { // no record can be read under a damaged header
		record, err = r.next()
	}
	if err != nil && r.text.err != nil && !errors.Is(r.text.err, io.EOF) && r.text.text.Buffered() == 0 {
		err = r.text.err // a failed read would otherwise pass for input that is cut off
	}
	if _, located := errors.AsType[*LineError](err); err != nil && !located && !errors.Is(err, io.EOF) {
		err = &LineError{Line: max(r.text.line, 1), Err: err}
	}
	if r.text.damaged > 0 {
		return Record{}, r.damagedRecord(record, err)
	}
	return record, err
}

// damagedRecord returns the error for a record with invalid text, which is also the likely cause of err.
func (r *Reader) damagedRecord(record Record, err error) *LineError {
	damaged := &LineError{Line: r.text.damaged, Start: record.Line, Skippable: record.Data != nil, Err: r.errDamaged}
	if fault, ok := errors.AsType[*LineError](err); ok {
		damaged.Start, damaged.Skippable = cmp.Or(fault.Start, fault.Line), fault.Skippable
	}
	r.text.damaged = 0
	return damaged
}

// start chooses the format.
func (r *Reader) start() (err error) {
	var text io.Reader
	text, r.errDamaged = decode(r.source, r.options.Encoding)
	r.text = &lineReader{text: bufio.NewReaderSize(text, lookahead), last: '\n', limit: cmp.Or(r.options.MaxRecordBytes, MaxBytes)}
	if err := r.text.skipBlankLines(); err != nil {
		return err
	}
	if bytes.IndexByte(r.text.peekLine(), 0) >= 0 {
		return errNUL
	}
	format := r.format()
	switch {
	case format == CSV:
		var table *csvReader
		if table, err = newCSVReader(r.text, r.options, r.options.Format != CSV); err == nil {
			r.next = table.next
		}
	case r.options.onlyForCSV():
		err = errors.New("a delimiter and JSON columns apply only to CSV, and the input is read as JSON")
	case format == JSONArray:
		r.next, err = r.arrayItems()
	default:
		r.next = r.nextLine
	}
	return err
}

func (o Options) onlyForCSV() bool { return o.Delimiter != 0 || len(o.JSONColumns) > 0 }

// format returns the format of the options, or else chooses one by the first line, which is not blank.
func (r *Reader) format() Format {
	given, whole := r.options.Format, r.text.peekLine()
	line, complete := bytes.TrimSpace(whole), len(whole) < lookahead
	switch {
	case given == JSONLines || given == JSONArray || given == CSV:
		return given
	case given == likelyLines && line[0] == '[' && complete && !json.Valid(line):
		return JSONArray
	case given == likelyLines || line[0] == '{':
		return JSONLines
	case line[0] == '[':
		// An array with more text after it is the first of several payloads that are arrays.
		if given != likelyArray && complete && isListPayload(line) || json.Valid(line) && r.hasTextAfter(len(whole)) {
			return JSONLines
		}
		return JSONArray
	case r.options.onlyForCSV():
		return CSV
	case json.Valid(line) || line[0] == '"' && !complete || bytes.HasPrefix(line, []byte("//")):
		return JSONLines
	case bytes.ContainsAny(line, delimiters) || bytes.HasPrefix(line, []byte("sep=")):
		return CSV
	}
	return JSONLines
}

// isListPayload reports whether a line is a whole array of something other than objects, such as [1,2].
// Scripts send that as one payload, whereas an array of objects is a list of records.
func isListPayload(line []byte) bool {
	items := bytes.TrimSpace(line[1:])
	return bytes.HasSuffix(items, []byte("]")) && items[0] != '{' && items[0] != ']'
}

func (r *Reader) hasTextAfter(offset int) bool {
	for {
		buffered := r.text.peek(offset + 1)
		if len(buffered) <= offset || hasText(buffered[offset:]) {
			return len(buffered) > offset
		}
		offset = len(buffered)
	}
}
