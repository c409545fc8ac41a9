package input

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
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

// likelyLines is JSON Lines, unless the text starts with an array that spans lines.
const likelyLines Format = "likely jsonl"

// likelyArray is Detect, except that a single line that is an array holds the records, whatever its items are.
const likelyArray Format = "likely array"

// lookahead is how much of the text decides its format.
const lookahead = 1 << 20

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
	// Start is the first line of a JSON value that has the fault, or zero.
	Start int
	// Skippable says that the fault is confined to one record, so that Next can be called again.
	Skippable bool
	Err       error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

func (e *LineError) Unwrap() error { return e.Err }

// Reader reads records one at a time, in memory that does not grow with the input.
type Reader struct {
	text    *bufio.Reader
	options Options
	next    func() (Record, error)
}

// NewReader returns a reader of the records in r, which is decoded as by [Text].
func NewReader(r io.Reader, options Options) *Reader {
	if options.MaxRecordBytes == 0 {
		options.MaxRecordBytes = MaxBytes
	}
	return &Reader{text: bufio.NewReaderSize(&stickyReader{source: Text(r)}, lookahead), options: options}
}

// Next returns the next record, io.EOF after the last one, or a [*LineError].
func (r *Reader) Next() (Record, error) {
	if r.next == nil {
		if err := r.start(); err != nil {
			return Record{}, err
		}
	}
	return r.next()
}

// Buffered returns the size of the text that has been read ahead of the last record.
func (r *Reader) Buffered() int { return r.text.Buffered() }

// start chooses the format.
func (r *Reader) start() error {
	scanner := &jsonScanner{text: &lineReader{Reader: r.text, line: 1}, limit: r.options.MaxRecordBytes}
	if _, err := scanner.skipSpace(); err != nil {
		return scanner.readError(err)
	}
	format, detected := r.options.Format, false
	switch format {
	case "", Detect, likelyArray:
		format, detected = r.detect(), true
	case likelyLines:
		format = JSONLines
		if line := peekLine(r.text); line[0] == '[' && len(line) < lookahead && !json.Valid(line) {
			format = JSONArray
		}
	}
	if format != CSV && (r.options.Delimiter != 0 || len(r.options.JSONColumns) > 0) {
		return &LineError{Line: scanner.text.line, Err: errors.New("a delimiter and JSON columns apply only to CSV, and the input is read as JSON")}
	}
	switch format {
	case CSV:
		table, err := newCSVReader(scanner.text, scanner.indent, r.options, detected)
		if err != nil {
			return err
		}
		r.next = table.next
	case JSONArray:
		r.next = scanner.nextItem
	default:
		r.next = scanner.nextLine
	}
	return nil
}

// detect chooses the format by the first line, which is not blank.
func (r *Reader) detect() Format {
	if start, _ := r.text.Peek(1); start[0] == '{' {
		return JSONLines
	}
	line := peekLine(r.text)
	switch {
	case line[0] == '[':
		// An array with more text after it is the first of several payloads that are arrays.
		if r.options.Format != likelyArray && isListPayload(line) || json.Valid(line) && hasTextAfter(r.text, len(line)) {
			return JSONLines
		}
		return JSONArray
	case r.options.Delimiter != 0 || len(r.options.JSONColumns) > 0:
		return CSV
	case json.Valid(line) || line[0] == '"' && len(line) == lookahead || bytes.HasPrefix(line, []byte("//")):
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
	return len(line) < lookahead && bytes.HasSuffix(items, []byte("]")) && items[0] != '{' && items[0] != ']'
}

// peekLine returns the next line, or as much of it as fits the lookahead, without consuming it.
func peekLine(text *bufio.Reader) []byte {
	for searched := 0; ; {
		_, err := text.Peek(searched + 1)
		buffered, _ := text.Peek(text.Buffered())
		if end := bytes.IndexAny(buffered[searched:], "\r\n"); end >= 0 {
			return buffered[:searched+end]
		}
		if err != nil {
			return buffered
		}
		searched = len(buffered)
	}
}

func hasTextAfter(text *bufio.Reader, offset int) bool {
	for ; ; offset++ {
		buffered, err := text.Peek(offset + 1)
		if err != nil {
			return false
		}
		if !isSpace(buffered[offset]) {
			return true
		}
	}
}

func isSpace(b byte) bool { return b == ' ' || b == '\t' || isLineEnd(b) }

func tooLong(limit int) error { return fmt.Errorf("the record has more than %d bytes", limit) }

// IsEncoding reports whether err says that the text is not in the encoding that it was read in.
func IsEncoding(err error) bool { return errors.Is(err, errUTF8) || errors.Is(err, errUTF16) }
